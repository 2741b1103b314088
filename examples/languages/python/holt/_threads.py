"""The library's threads. None of them keeps a process alive."""

import asyncio
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import Empty, SimpleQueue
from typing import NamedTuple

Task = Callable[[], object]
_Inbox = SimpleQueue[Task | None]  # None ends the thread.

_REST = 1.0  # Seconds for which a thread of `start_surely` rests, that is, waits for another task.
_JOIN_MAX = 1.0  # Seconds for which a fork waits for the end of a resting thread.


class _Resting(NamedTuple):
    thread: threading.Thread
    inbox: _Inbox


_loops: dict[int, asyncio.AbstractEventLoop] = {}  # By process, because of fork.
_spares: dict[int, SimpleQueue[Task]] = {}
_resting: dict[int, list[_Resting]] = {}


def start(target: Task) -> None:
    threading.Thread(target=target, name="holt", daemon=True).start()


def _run_forever(loop: asyncio.AbstractEventLoop) -> None:
    while True:
        with suppress(SystemExit, KeyboardInterrupt):  # A task raises these through its loop. Whoever awaits the task gets them too.
            loop.run_forever()


def shared_loop() -> asyncio.AbstractEventLoop:
    if os.getpid() not in _loops:
        loop = asyncio.new_event_loop()
        if _loops.setdefault(os.getpid(), loop) is loop:
            start(lambda: _run_forever(loop))
        else:
            loop.close()
    return _loops[os.getpid()]


def keep_spare() -> None:
    """Python 3.12 starts no thread during its exit, when workers still report their jobs. So one is started in advance."""
    inbox: SimpleQueue[Task] = SimpleQueue()

    def serve() -> None:
        while True:
            inbox.get()()

    if _spares.setdefault(os.getpid(), inbox) is inbox:
        start(serve)


def _serve_and_rest(inbox: _Inbox, resting: list[_Resting]) -> None:
    own = _Resting(threading.current_thread(), inbox)
    task = inbox.get()
    while task is not None:
        task()
        del task  # It would keep its client alive.
        resting.append(own)
        try:
            task = inbox.get(timeout=_REST)
        except Empty:
            with suppress(ValueError):  # A caller has just taken this inbox, and its task follows.
                resting.remove(own)
                return
            task = inbox.get()


def _end_resting() -> None:
    """Python 3.12 warns of a fork in a process with several threads, so the resting threads end before a fork."""
    resting = _resting.get(os.getpid(), [])
    with suppress(IndexError):
        while True:
            thread, inbox = resting.pop()
            inbox.put(None)
            thread.join(_JOIN_MAX)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_end_resting)


def start_surely(target: Task) -> None:
    """Run `target` in a resting thread or a new one. If none can be started, the spare thread runs it, or else the caller.

    It takes no lock, so a signal handler may call it at any time.
    """
    resting = _resting.setdefault(os.getpid(), [])
    with suppress(IndexError):
        resting.pop().inbox.put(target)
        return
    inbox: _Inbox = SimpleQueue()
    inbox.put(target)
    try:
        start(lambda: _serve_and_rest(inbox, resting))
    except RuntimeError:
        if spare := _spares.get(os.getpid()):
            spare.put(target)
        else:
            target()
