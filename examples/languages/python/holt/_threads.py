"""The library's threads. None of them keeps a process alive."""

import asyncio
import os
import threading
from collections.abc import Callable
from contextlib import suppress
from queue import SimpleQueue

Task = Callable[[], object]

_loops: dict[int, asyncio.AbstractEventLoop] = {}  # By process, because of fork.
_spares: dict[int, SimpleQueue[Task]] = {}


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


def start_surely(target: Task) -> None:
    """If no thread can be started, the spare thread runs `target`, or else the caller."""
    try:
        start(target)
    except RuntimeError:
        if spare := _spares.get(os.getpid()):
            spare.put(target)
        else:
            target()
