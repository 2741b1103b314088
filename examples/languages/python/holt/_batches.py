"""Joins calls that come together into one request."""

import os
import threading
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from ._errors import HoltError
from ._threads import start_surely

BATCH_MAX = 1000
_BATCH_BYTES = 512 * 1024

_Send = Callable[[list[Any], Callable[..., bool]], list[Any]]


class _Call(NamedTuple):
    item: Any
    size: int
    future: Future[Any]


class Batches:
    """Calls of one key share requests: one request is under way, and the calls that come meanwhile form the next, in their order."""

    def __init__(self) -> None:
        self._locks: dict[int, threading.Lock] = {}
        self._waiting: dict[tuple[int, str], deque[_Call]] = {}  # Both are by process, because of fork.

    def add(self, key: str, item: Any, size: int, send: _Send) -> Future[Any]:
        """`send` takes items and a function that tells whether a caller still waits. It returns an answer for each item."""
        call, place = _Call(item, size, Future()), (os.getpid(), key)
        with self._locks.setdefault(os.getpid(), threading.Lock()):
            is_first = place not in self._waiting
            self._waiting.setdefault(place, deque()).append(call)
        if is_first:
            start_surely(partial(self._drain, place, send))
        return call.future

    def _drain(self, place: tuple[int, str], send: _Send) -> None:
        while True:
            with self._locks.setdefault(os.getpid(), threading.Lock()):
                waiting = self._waiting[place]
                if not waiting:
                    del self._waiting[place]
                    return
                calls = [waiting.popleft()]
                size = calls[0].size
                while waiting and len(calls) < BATCH_MAX and (size := size + waiting[0].size) <= _BATCH_BYTES:
                    calls.append(waiting.popleft())
            self._send(calls, send)

    def _send(self, calls: list[_Call], send: _Send) -> None:
        calls = [call for call in calls if not call.future.cancelled()]
        if not calls:
            return
        try:
            answers = send([call.item for call in calls], lambda *_: not all(call.future.cancelled() for call in calls))
        except Exception as error:
            if len(calls) > 1 and isinstance(error, HoltError) and (error.status in (400, 413) or error.code == "wrong_version"):
                self._send(calls[: len(calls) // 2], send)  # nothing has changed: find the call that is at fault
                self._send(calls[len(calls) // 2 :], send)
            else:
                for call in calls:
                    with suppress(InvalidStateError):  # The call was canceled.
                        call.future.set_exception(error)
        else:
            for call, answer in zip(calls, answers, strict=True):
                with suppress(InvalidStateError):
                    call.future.set_result(answer)
