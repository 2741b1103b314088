"""The end of the process: SIGTERM, SIGINT, exit and fork.

- The signal handler only wakes a thread, which stops the workers and then sends the signal again.
- At that repeat, the handler calls the program's earlier handler, or exits if there is none.
- An event loop with a wake-up descriptor hears every signal. So its handler is called at once, and there is no repeat.
"""

import _thread
import atexit
import os
import signal
import sys
import threading
import time
from queue import SimpleQueue
from types import FrameType
from typing import Any, Literal, Protocol

from ._io import now
from ._threads import keep_spare, start

_NUMBERS = (signal.SIGTERM, signal.SIGINT)
_ECHO = 0.5  # A signal that comes again so soon is the same one, sent to the process and to its group.


class Stoppable(Protocol):
    def _stop(self) -> None: ...
    def close(self) -> None: ...


class _Process:
    def __init__(self) -> None:
        self.workers: dict[Stoppable, bool] = {}  # True if signals stop the worker.
        self.earlier: dict[int, Any] = {}
        self.phase: Literal["working", "draining", "drained"] = "working"
        self.number, self.signaled_at = 0, 0.0
        self.needs_repeat = self.has_thread = self.is_exiting = False
        self.inbox: SimpleQueue[int] = SimpleQueue()  # Its `put` is safe in a signal handler.


_process = _Process()
_forking = threading.local()


def _is_main_thread() -> bool:
    return threading.current_thread() is threading.main_thread()


def enlist(worker: Stoppable, signals: bool) -> None:
    keep_spare()
    _process.workers[worker] = signals
    if not signals:
        return
    if _process.phase != "working":
        worker._stop()
    if _is_main_thread():
        if not _process.has_thread:
            start(_drain_at_signals)
            _process.has_thread = True
        for number in _NUMBERS:
            if number not in _process.earlier or signal.getsignal(number) == signal.SIG_DFL:
                _install(number)


def _install(number: int) -> None:
    earlier = signal.getsignal(number)
    if earlier not in (None, _on_signal):  # None is a handler in C, which Python can neither call nor restore.
        _process.earlier[number] = earlier
        signal.signal(number, _on_signal)


def dismiss(worker: Stoppable) -> None:
    _process.workers.pop(worker, None)


def is_repeat_due() -> bool:
    """Whether the calling thread has yet to run the earlier handler, or to exit."""
    return _process.needs_repeat and _is_main_thread()


def release() -> None:
    """Give the signals back if no worker needs them. Only the main thread can."""
    is_needed = _process.phase != "working" or any(_process.workers.copy().values())
    if _is_main_thread() and not is_needed:
        _restore()


def _restore() -> None:
    for number in list(_process.earlier):
        if signal.getsignal(number) is _on_signal:
            signal.signal(number, _process.earlier.pop(number))


def _has_wakeup_descriptor() -> bool:
    descriptor = signal.set_wakeup_fd(-1)
    signal.set_wakeup_fd(descriptor)
    return descriptor != -1


def _on_signal(number: int, frame: FrameType | None) -> None:
    earlier = _process.earlier.get(number, signal.SIG_DFL)
    is_programs = callable(earlier) and earlier is not signal.default_int_handler
    if _process.phase == "drained":
        _process.phase, _process.needs_repeat = "working", False
        _restore()
        if is_programs:
            earlier(number, frame)
        elif not _process.is_exiting:
            sys.exit(0)
    elif _process.phase == "draining":
        if now() >= _process.signaled_at + _ECHO:
            _process.needs_repeat = False
            _pass_on(earlier if is_programs else signal.SIG_DFL, number, frame)
    elif any(_process.workers.copy().values()):
        _process.number, _process.signaled_at, _process.phase = number, now(), "draining"
        _process.needs_repeat = not (is_programs and _has_wakeup_descriptor())
        _process.inbox.put(number)
        if not _process.needs_repeat:
            earlier(number, frame)
    else:
        _restore()
        _pass_on(earlier, number, frame)


def _pass_on(handler: Any, number: int, frame: FrameType | None) -> None:
    if callable(handler):
        handler(number, frame)
    elif handler == signal.SIG_DFL:
        signal.signal(number, handler)
        signal.raise_signal(number)


def _drain_at_signals() -> None:
    while True:
        number = _process.inbox.get()
        _close([worker for worker, signals in _process.workers.copy().items() if signals])
        time.sleep(max(0, _process.signaled_at + _ECHO - now()))
        if _process.needs_repeat and not _process.is_exiting:
            _process.phase = "drained"
            _repeat(number)
            time.sleep(_ECHO)
            if signal.getsignal(number) is not _on_signal:  # A handler that was set meanwhile may have got the repeat.
                _process.phase, _process.needs_repeat = "working", False
        else:
            _process.phase = "working"


def _repeat(number: int) -> None:
    if sys.platform == "win32":
        _thread.interrupt_main(signal.Signals(number))
    else:
        main = threading.main_thread().ident
        assert main is not None
        signal.pthread_kill(main, number)


def _close(workers: list[Stoppable]) -> None:
    for worker in workers:
        worker._stop()
    for worker in workers:
        worker.close()


@atexit.register
def _at_exit() -> None:
    _process.is_exiting = True
    _close(list(_process.workers))
    if _process.needs_repeat:
        _process.phase = "drained"
        _on_signal(_process.number, None)


def _block() -> None:
    """A signal for a new child must wait until the child has its handlers back."""
    _forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, list(_process.earlier))


def _unblock() -> None:
    signal.pthread_sigmask(signal.SIG_SETMASK, _forking.mask)


def _reset_child() -> None:
    global _process
    _restore()
    _process = _Process()
    _unblock()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_block, after_in_parent=_unblock, after_in_child=_reset_child)
