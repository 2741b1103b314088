"""The two kinds of client."""

from collections.abc import Callable
from typing import Any, Concatenate, Self

from ._emitter import AsyncEmitter, Emitter
from ._io import ASYNCIO, BLOCKING, P, T, blocking
from ._job_info import JobCounts
from ._map import AsyncMap, Map
from ._members import Members
from ._queue import AsyncQueue, Queue
from ._workflow import AsyncWorkflow, RunCounts, Workflow


def _opener(handle: Callable[Concatenate[Any, P], T]) -> Callable[Concatenate[Any, P], T]:
    """A method of a client that makes a handle, and has the parameters of its class."""

    def open_handle(self: Any, /, *args: P.args, **options: P.kwargs) -> T:
        return handle(self, *args, **options)

    return open_handle


class AsyncClient(Members):
    """The members of one cluster, for asyncio. It connects when it is first used, and belongs to no particular loop."""

    _io = ASYNCIO
    request = Members._request
    close = Members._close
    queue = _opener(AsyncQueue)

    def workflow(self, name: str) -> AsyncWorkflow:
        return AsyncWorkflow(self, name)

    def map(self, name: str) -> AsyncMap:
        return AsyncMap(self, name)

    def emitter(self, name: str) -> AsyncEmitter:
        return AsyncEmitter(self, name)

    async def queues(self) -> list[JobCounts]:
        """The counts of each queue that the token may read."""
        return list((await self._request("GET", "/queues"))["queues"])

    async def workflows(self) -> list[RunCounts]:
        """The open runs of each workflow that the token may read."""
        return list((await self._request("GET", "/workflows"))["workflows"])

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Client(Members):
    """The members of one cluster. It connects when it is first used, and any thread may use it."""

    _io = BLOCKING
    request = blocking(Members._request)
    close = blocking(Members._close)
    queues = blocking(AsyncClient.queues)
    workflows = blocking(AsyncClient.workflows)
    queue = _opener(Queue)

    def workflow(self, name: str) -> Workflow:
        return Workflow(self, name)

    def map(self, name: str) -> Map:
        return Map(self, name)

    def emitter(self, name: str) -> Emitter:
        return Emitter(self, name)
