"""A container that takes memory or CPU on order. The orders are the functions of `PROGRAM`."""

from concurrent.futures import ThreadPoolExecutor

from tests.bench.compare.orders import PROGRAM
from tests.bench.compare.peak_programs import PYTHON, Piped
from tests.bench.drive.contenders import ONE_LABEL


class Worker(Piped):
    """It has started when this returns. It has one label, unless `labels` says otherwise."""

    def __init__(self, podman, name, *, labels=ONE_LABEL, **how):
        super().__init__(
            podman, name, PYTHON, "-S", "/srv/main.py", files={"main.py": PROGRAM}, labels=labels, **how
        )
        assert not self.do("rest").killed, f"{name} did not start"


def start_all(stack, start, names):
    """Start containers side by side. Returns them by name."""
    with ThreadPoolExecutor(4) as pool:
        return dict(zip(names, map(stack.enter_context, pool.map(start, names)), strict=True))
