"""Runs a handler of any kind: it is called in a thread, and an awaitable that it returns becomes a task of an event loop."""

import asyncio
import inspect
import sys
import threading
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import nullcontext, suppress
from functools import partial
from queue import SimpleQueue
from types import FrameType
from typing import Any

from ._job import Job
from ._threads import shared_loop, start
from ._tracing import begin_process

Handler = Callable[[Job], Any]
Done = Callable[[Any, BaseException | None], None]


class Abandoned(Exception):
    """The handler has no outcome, because its job was lost or its loop has ended."""


def _is_pending(result: object) -> bool:
    return inspect.isawaitable(result) or isinstance(result, Future)


def _items_in(result: object, kinds: tuple[type[Any], ...]) -> Iterator[object]:
    """What a collection of these kinds holds, at any depth."""
    seen: set[int] = set()
    unvisited: list[Any] = [result]
    while unvisited:
        item = unvisited.pop()
        if not issubclass(type(item), kinds):
            yield item
        elif id(item) not in seen:
            seen.add(id(item))
            unvisited.extend(item.values() if isinstance(item, dict) else item)


def _is_started(item: object) -> bool:
    """Whether it is a task or a future, and the handler has not canceled it."""
    return isinstance(item, asyncio.Future | Future) and not item.cancelled()


def _holds_started(result: object) -> bool:
    return isinstance(result, list | tuple) and any(map(_is_started, _items_in(result, (list, tuple))))


def holds_unstarted(result: object) -> bool:
    """Whether a result is a collection with a coroutine that has not begun."""
    items = _items_in(result, (list, tuple, set, dict))
    return any(inspect.iscoroutine(item) and inspect.getcoroutinestate(item) == inspect.CORO_CREATED for item in items)


async def _settle(result: Any, parents: tuple[object, ...] = ()) -> Any:
    """Await a result, and the tasks and futures in a list. A failure waits for the others, so that no attempt overlaps them."""
    while _is_pending(result):
        result = await (asyncio.wrap_future(result) if isinstance(result, Future) else result)
    if any(result is parent for parent in parents) or not _holds_started(result):
        return result
    items = list(result)
    places = [i for i, item in enumerate(items) if _is_started(item) or _holds_started(item)]
    values = await asyncio.gather(*(_settle(items[i], (*parents, result)) for i in places), return_exceptions=True)
    for i, value in zip(places, values, strict=True):
        if isinstance(value, BaseException):
            raise value
        items[i] = value
    return items


def describe(error: BaseException) -> str:
    try:
        return f"{type(error).__name__}: {error}"
    except Exception:
        return type(error).__name__


def _frames_of(coroutine: object) -> Iterator[tuple[FrameType, int]]:
    """Task.get_stack has only the outermost frame of a coroutine that waits."""
    while frame := getattr(coroutine, "cr_frame", None):
        yield frame, frame.f_lineno
        coroutine = getattr(coroutine, "cr_await", None)


class Runner:
    def __init__(self, queue: str, handler: Handler, host: asyncio.Task[None] | None) -> None:
        """`host` is a task of the program's loop, which is canceled when that loop ends. Without it, the library's loop is used."""
        self._queue, self._handler, self._host = queue, handler, host
        self._inbox: SimpleQueue[tuple[Job, Done] | None] = SimpleQueue()
        self._lock = threading.Lock()  # It guards the two counts.
        self._thread_count = self._call_count = 0
        self._loop: asyncio.AbstractEventLoop | None = None  # It is set at the first awaitable.
        self._tasks: dict[Job, asyncio.Task[Any]] = {}
        self._threads: dict[Job, int] = {}  # The thread of each call in progress.

    def submit(self, job: Job, done: Done) -> None:
        """`done` gets the result or the error, in another thread."""
        with self._lock:
            self._call_count += 1
        self._inbox.put((job, done))
        if not self._loop and not (self._thread_count and inspect.iscoroutinefunction(self._handler)):
            self.grow()

    def grow(self) -> None:
        """Add a thread if a call waits for one. Handlers that return awaitables seldom need it, so theirs are added only at a tick."""
        if self._call_count > self._thread_count:
            with suppress(RuntimeError):  # The system has no thread now. The next tick tries again.
                start(self._serve)
                with self._lock:
                    self._thread_count += 1

    def cancel(self, job: Job) -> None:
        job.signal.set()
        if task := self._tasks.get(job):
            with suppress(RuntimeError):  # The loop is closed.
                task.get_loop().call_soon_threadsafe(task.cancel)

    def stack_of(self, job: Job) -> str:
        """Where the handler of a job is now."""
        if task := self._tasks.get(job):
            return "".join(traceback.StackSummary.extract(_frames_of(task.get_coro())).format())
        frame = sys._current_frames().get(self._threads.get(job, 0))
        return "".join(traceback.format_stack(frame)) if frame else ""

    def close(self) -> None:
        for _ in range(self._thread_count):
            self._inbox.put(None)

    def has_lost_tasks(self) -> bool:
        """Whether the loop of the handlers is closed, so that their tasks can never end."""
        return self._loop is not None and self._loop.is_closed()

    def _has_host_ended(self) -> bool:
        if not self._host:
            return False
        return self._host.cancelling() > 0 or self._host.get_loop().is_closed()

    def _serve(self) -> None:
        """The job's span is still current when an awaitable is handed over, so its task inherits the span."""
        while item := self._inbox.get():
            job, done = item
            job._span = begin_process(self._queue, job._carrier, job.id, job.attempts, job.tenant)
            with job._span.as_current() if job._span else nullcontext():
                self._threads[job] = threading.get_ident()
                finish = self._call(job, done)
                del self._threads[job]
                with self._lock:
                    self._call_count -= 1
                finish()

    def _call(self, job: Job, done: Done) -> Callable[[], None]:
        if job.signal.is_set():
            return partial(done, None, Abandoned())
        try:
            result = self._handler(job)
        except BaseException as error:  # This includes sys.exit(), which would end only this thread.
            return partial(done, None, error)
        if _is_pending(result) or _holds_started(result):
            return partial(self._hand_over, job, result, done)
        return partial(done, result, None)

    def _hand_over(self, job: Job, pending: Any, done: Done) -> None:
        try:
            self._loop = self._host.get_loop() if self._host else shared_loop()
            self._loop.call_soon_threadsafe(self._begin, job, pending, done)
        except RuntimeError:  # The loop is closed.
            self._abandon(pending, done)

    def _begin(self, job: Job, pending: Any, done: Done) -> None:
        task = self._tasks[job] = asyncio.create_task(self._await(job, pending))
        task.add_done_callback(partial(self._ended, job, pending, done))
        if job.signal.is_set() or self._has_host_ended():
            task.cancel()

    async def _await(self, job: Job, result: Any) -> tuple[Any, BaseException | None]:
        try:
            result = await _settle(result)
        except BaseException as error:
            if isinstance(error, asyncio.CancelledError) and self._has_host_ended():
                raise
            is_exit = isinstance(error, SystemExit) and job.signal.is_set()  # The exit after a stop may be raised in any task.
            if self._host and (is_exit or isinstance(error, KeyboardInterrupt)):
                raise
            return None, error
        return result, None

    def _ended(self, job: Job, pending: Any, done: Done, task: asyncio.Task[Any]) -> None:
        del self._tasks[job]
        if task.cancelled() or task.exception():
            self._abandon(pending, done)
        else:
            done(*task.result())

    @staticmethod
    def _abandon(pending: Any, done: Done) -> None:
        if inspect.iscoroutine(pending):
            pending.close()
        done(None, Abandoned())
