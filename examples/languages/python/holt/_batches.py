"""Joins calls that come together into one request."""

import math
import os
import threading
from collections import defaultdict, deque
from collections.abc import Callable
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from functools import partial
from time import monotonic
from typing import Any, NamedTuple

from ._errors import HoltError, is_transient
from ._threads import start_surely

BATCH_MAX = 1000
_BATCH_BYTES = 512 * 1024

_Send = Callable[[list[Any], Callable[..., bool]], list[Any]]


def _may_accept_part(error: HoltError) -> bool:
    """Whether a part of the refused request may succeed."""
    return error.status in (400, 413) or error.code == "wrong_version" or error.full_queue is not None


class _Call(NamedTuple):
    item: Any
    size: int
    future: Future[Any]
    since: float
    timeout: float


class _Stall(NamedTuple):
    """A request has given up after its time-out."""

    at: float
    error: HoltError

    def fail_overdue(self, calls: list[_Call]) -> None:
        code = "unreachable" if self.error.code == "unknown" else self.error.code
        for call in calls:
            if self.at - call.since >= call.timeout:
                with suppress(InvalidStateError):  # The call was canceled.
                    call.future.set_exception(HoltError(code, f"nothing was sent, because an earlier request has timed out: {self.error}"))


class _State:
    def __init__(self) -> None:
        self.inbox: deque[tuple[str, _Call]] = deque()
        self.lock = threading.Lock()  # It guards changes of the next two.
        self.waiting: defaultdict[str, deque[_Call]] = defaultdict(deque)
        self.claimed: set[str] = set()  # A thread sends the calls of these keys.

    def sort_inbox(self) -> None:
        while self.inbox:
            key, call = self.inbox.popleft()
            self.waiting[key].append(call)


class Batches:
    """Calls of one key share requests: one request is under way, and the calls that come meanwhile form the next, in their order."""

    def __init__(self) -> None:
        self._states: dict[int, _State] = {}  # By process, because of fork.

    def add(self, key: str, item: Any, size: int, send: _Send, future: Future[Any], timeout: float = math.inf) -> Future[Any]:
        """`send` takes items and a function that tells whether a caller still waits. It returns an answer for each item.

        When a request gives up after `timeout`, the unsent calls that have waited that long fail too.

        A signal handler may raise or add a call at any place of this method. So it takes no lock, and the thread claims the key.
        """
        state = self._states.get(os.getpid()) or self._states.setdefault(os.getpid(), _State())
        state.inbox.append((key, _Call(item, size, future, monotonic(), timeout)))
        if key not in state.claimed:
            start_surely(partial(self._drain, state, key, send))
        return future

    def _drain(self, state: _State, key: str, send: _Send) -> None:
        has_claim = False
        stall: _Stall | None = None
        while True:
            with state.lock:
                if key in state.claimed and not has_claim:
                    return
                state.claimed.discard(key)  # A call that misses the next step starts a thread of its own.
                state.sort_inbox()
                waiting = state.waiting[key]
                if not waiting:
                    del state.waiting[key]
                    return
                state.claimed.add(key)
                has_claim = True
                calls = [waiting.popleft()]
                size = calls[0].size
                while waiting and len(calls) < BATCH_MAX and (size := size + waiting[0].size) <= _BATCH_BYTES:
                    calls.append(waiting.popleft())
            stall = self._send(calls, send, stall)

    def _send(self, calls: list[_Call], send: _Send, stall: _Stall | None) -> _Stall | None:
        """Takes and returns the latest stall of the key."""
        if stall:
            stall.fail_overdue(calls)
        calls = [call for call in calls if not call.future.done()]
        if not calls:
            return stall
        deadline = monotonic() + calls[0].timeout
        try:
            answers = send([call.item for call in calls], lambda *_: not all(call.future.cancelled() for call in calls))
        except Exception as error:
            if len(calls) > 1 and isinstance(error, HoltError) and _may_accept_part(error):
                stall = self._send(calls[: len(calls) // 2], send, stall)  # nothing has changed: find the call that is at fault
                stall = self._send(calls[len(calls) // 2 :], send, stall)
            else:
                if isinstance(error, HoltError) and is_transient(error) and monotonic() >= deadline:
                    stall = _Stall(monotonic(), error)
                for call in calls:
                    with suppress(InvalidStateError):  # The call was canceled.
                        call.future.set_exception(error)
        else:
            for call, answer in zip(calls, answers, strict=True):
                with suppress(InvalidStateError):
                    call.future.set_result(answer)
        return stall
