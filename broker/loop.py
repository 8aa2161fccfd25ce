"""The one loop of a process: it serves all connections and components, one thing after the other."""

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

_beginning = threading.Lock()
_idle: list[queue.SimpleQueue[Callable[[], None]]] = []
"""Where such threads wait."""


def loop() -> asyncio.AbstractEventLoop:
    """It has a thread of its own, from the first call until the process ends."""
    with _beginning:
        return _begun()


@cache
def _begun() -> asyncio.AbstractEventLoop:
    begun = asyncio.new_event_loop()
    threading.Thread(target=_serve, args=(begun,), name="loop", daemon=True).start()
    return begun


def _serve(begun: asyncio.AbstractEventLoop) -> None:
    while True:
        try:
            begun.run_forever()
        except BaseException:  # noqa: BLE001 - logged
            # Whatever tried to end this thread: a process that looks alive and does nothing is worse.
            _log.exception("the loop failed and goes on")


def _is_here() -> bool:
    return threading.current_thread().name == "loop"


def soon(work: Callable[..., object], *given: object) -> None:
    """Let the loop do this after what it has to do already; from any thread. It must not block."""
    if _is_here():
        _begun().call_soon(work, *given)
    else:
        loop().call_soon_threadsafe(work, *given)


def on_loop(work: Callable[[], T], within_s: float | None = None) -> T:
    """What `work` returns, or raises, when the loop does it; from any thread. Raises TimeoutError."""
    if _is_here():
        return work()

    async def do() -> T:
        return work()

    return asyncio.run_coroutine_threadsafe(do(), loop()).result(within_s)


async def apart(work: Callable[[], T]) -> T:
    """What blocking work returns, done in another thread."""
    done: Future[T] = Future()
    done.set_running_or_notify_cancel()

    def do() -> None:
        try:
            done.set_result(work())
        except BaseException as error:  # noqa: BLE001 - raised again where it is awaited
            done.set_exception(error)

    in_thread(do)
    return await asyncio.wrap_future(done)


def in_thread(work: Callable[[], None]) -> None:
    """Begin blocking work at once, in an idle thread or a new one. It does not keep the process from ending."""
    try:
        tray = _idle.pop()
    except IndexError:
        tray = queue.SimpleQueue()
        threading.Thread(target=_work, args=(tray,), name="apart", daemon=True).start()
    tray.put(partial(contextvars.copy_context().run, work))


def _work(tray: queue.SimpleQueue[Callable[[], None]]) -> None:
    while True:
        try:
            tray.get(timeout=IDLE_S)()
            _idle.append(tray)
        except queue.Empty:
            with contextlib.suppress(ValueError):  # it was just taken, so work is about to come
                _idle.remove(tray)
                return
