"""The highest sum of memory limits in a run. The emulated board uses this too."""

import threading
import time

LOOK_S = 0.01


class LimitSum:
    """A context manager that follows the sum of the containers' memory limits in the kernel's files."""

    def __init__(self, boxes):
        self.highest_mib, self.highest_at, self.highest_limits = 0, time.monotonic(), []
        self._boxes, self._ended = boxes, threading.Event()
        self._thread = threading.Thread(target=self._follow)

    def __enter__(self):
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._thread.join()

    def _follow(self):
        while not self._ended.wait(LOOK_S):
            limits = list(map(_limit_mib, self._boxes))
            # One limit may fall and another rise while they are read, so a new record must be read twice.
            if sum(limits) > self.highest_mib and limits == list(map(_limit_mib, self._boxes)):
                self.highest_mib, self.highest_at, self.highest_limits = sum(limits), time.monotonic(), limits


def _limit_mib(box):
    try:
        return box.memory / 2**20
    except OSError:
        return 0
