"""Users of an nginx on this machine. They come at their own pace, however slow the answers are."""

import asyncio
import contextlib
import math
import os
import signal
import threading
import time

TIMEOUT_S = 10.0
LONGEST_S = 300.0
SLOT_S = 0.25
REQUEST = b"GET /page HTTP/1.0\r\nAccept-Encoding: gzip\r\n\r\n"


class Users:
    """A context manager. `rate(seconds since the start)` gives the requests a second."""

    def __init__(self, port, rate):
        self.port, self.rate = port, rate
        self.answers = []
        """When each request was due, and how long it took from then; seconds."""
        self._ended = threading.Event()
        self._thread = threading.Thread(target=lambda: asyncio.run(self._come()))

    def __enter__(self):
        self.began = time.monotonic()
        self._thread.start()
        return self

    def __exit__(self, *_):
        self._ended.set()
        self._thread.join()

    async def _come(self):
        due, requests = 0.0, set()
        while due < LONGEST_S and not self._ended.is_set():
            await asyncio.sleep(self.began + due - time.monotonic())
            requests.add(request := asyncio.create_task(self._request(due)))
            request.add_done_callback(requests.discard)
            due += 1 / self.rate(due)
        for request in requests:
            request.cancel()
        await asyncio.gather(*requests, return_exceptions=True)

    async def _request(self, due):
        took = math.inf
        try:
            with contextlib.suppress(OSError):  # a time-out is one, too
                async with asyncio.timeout(TIMEOUT_S):
                    if await self._is_answered():
                        took = time.monotonic() - self.began - due
        finally:
            self.answers.append((due, took))

    async def _is_answered(self):
        reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
        with contextlib.closing(writer):
            writer.write(REQUEST)
            return (await reader.read()).startswith(b"HTTP/1.1 200")

    def waits_ms(self):
        """The longest wait by the slot in which a request was due. No answer counts as the time-out."""
        by_wait = sorted(self.answers, key=lambda answer: answer[1])
        return {int(due / SLOT_S): round(1000 * min(took, TIMEOUT_S), 1) for due, took in by_wait}

    def lately(self, count=10):
        """The median of the last answers, seconds."""
        return (
            sorted(took for _, took in self.answers[-count:])[count // 2]
            if len(self.answers) >= count
            else math.inf
        )


class PipedUsers(Users):
    """Users of a client program, which prints one line for each request that it reads, in the same order."""

    def __init__(self, command, request, rate):
        super().__init__(None, rate)
        self._command, self._new_request = command, request

    async def _come(self):
        pipe = asyncio.subprocess.PIPE
        self._client = await asyncio.create_subprocess_exec(
            *self._command, stdin=pipe, stdout=pipe, start_new_session=True
        )
        self._turn = asyncio.Lock()
        try:
            await super()._come()
        finally:
            os.killpg(self._client.pid, signal.SIGKILL)
            await self._client.communicate()

    async def _is_answered(self):
        self._client.stdin.write(self._new_request())
        return await asyncio.shield(self._next_line())  # after a time-out, the line is still this request's

    async def _next_line(self):
        async with self._turn:
            return bool(await self._client.stdout.readline())
