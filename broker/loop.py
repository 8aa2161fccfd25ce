"""The single event loop of a process. It runs all connections and components, one task at a time."""

import asyncio
import contextlib
import contextvars
import logging
import queue
import threading
from collections.abc import Callable
from concurrent.futures import Future
from functools import cache, partial
from typing import Final, TypeVar

_log = logging.getLogger(__name__)

T = TypeVar("T")

IDLE_S: Final = 2.0
"""How long a thread waits for more blocking work before it ends."""

_starting = threading.Lock()
_idle: list[queue.SimpleQueue[Callable[[], None]]] = []
"""The work queues of the idle threads."""


def loop() -> asyncio.AbstractEventLoop:
    """The event loop. It runs in its own thread, from the first call until the process ends."""
    with _starting:
        return _started_loop()


@cache
def _started_loop() -> asyncio.AbstractEventLoop:
    started = asyncio.new_event_loop()
    threading.Thread(target=_serve, args=(started,), name="loop", daemon=True).start()
    return started


def _serve(started: asyncio.AbstractEventLoop) -> None:
    while True:
        try:
            started.run_forever()
        except BaseException:  # noqa: BLE001 - logged
            # Continue after any exception. Otherwise the process would look alive but do nothing.
            _log.exception("the loop failed and goes on")


def _is_here() -> bool:
    return threading.current_thread().name == "loop"


def soon(work: Callable[..., object], *given: object) -> None:
    """Schedule `work` on the loop, after the pending work. Thread-safe. `work` must not block."""
    if _is_here():
        _started_loop().call_soon(work, *given)
    else:
        loop().call_soon_threadsafe(work, *given)


def on_loop(work: Callable[[], T], within_s: float | None = None) -> T:
    """Run `work` on the loop and pass on its result or exception. Thread-safe. Raises TimeoutError."""
    if _is_here():
        return work()

    done: Future[T] = Future()
    loop().call_soon_threadsafe(_settle, done, work)
    return done.result(within_s)


async def apart(work: Callable[[], T]) -> T:
    """Run blocking work in another thread and return its result."""
    done: Future[T] = Future()
    done.set_running_or_notify_cancel()
    in_thread(partial(_settle, done, work))
    return await asyncio.wrap_future(done)


def _settle(done: Future[T], work: Callable[[], T]) -> None:
    try:
        done.set_result(work())
    except BaseException as error:  # noqa: BLE001 - raised again where the result is taken
        done.set_exception(error)


def in_thread(work: Callable[[], None]) -> None:
    """Start blocking work at once, in an idle or new thread. The thread does not delay the process's exit."""
    try:
        jobs = _idle.pop()
    except IndexError:
        jobs = queue.SimpleQueue()
        threading.Thread(target=_work, args=(jobs,), name="apart", daemon=True).start()
    jobs.put(partial(contextvars.copy_context().run, work))


def _work(jobs: queue.SimpleQueue[Callable[[], None]]) -> None:
    while True:
        try:
            jobs.get(timeout=IDLE_S)()
            _idle.append(jobs)
        except queue.Empty:
            with contextlib.suppress(ValueError):  # a caller just took this queue, so work is about to arrive
                _idle.remove(jobs)
                return
