"""Joins the waits for results that begin in one turn of an event loop into one long poll, so that they share a connection."""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

from ._batches import BATCH_MAX

_ID_CHARACTERS_MAX = 100_000  # Those of all ids in one request.

_Send = Callable[[list[str], float], Awaitable[list[Any]]]


class _Poll:
    def __init__(self, send: _Send, deadline: float) -> None:
        self.ids: list[str] = []
        self.size = self.waiter_count = 0
        self.deadline = deadline
        self.is_sent = False
        self.task = asyncio.create_task(self._run(send))

    def is_open(self) -> bool:
        has_room = len(self.ids) < BATCH_MAX and self.size < _ID_CHARACTERS_MAX
        return has_room and not (self.is_sent or self.task.cancelling())

    async def _run(self, send: _Send) -> list[Any]:
        await asyncio.sleep(0)  # The other tasks of this turn join meanwhile.
        self.is_sent = True
        return await send(self.ids, self.deadline)


class Polls:
    def __init__(self) -> None:
        self._latest: dict[tuple[asyncio.AbstractEventLoop, str], _Poll] = {}

    async def join(self, path: str, id: str, deadline: float, send: _Send) -> tuple[list[Any], int]:
        """The answer of `send`, and the place of `id` in it.

        The poll has the earliest deadline of its callers. It is canceled when all of them are.
        """
        key = (asyncio.get_running_loop(), path)
        poll = self._latest.get(key)
        if not poll or not poll.is_open():
            poll = self._latest[key] = _Poll(send, deadline)
        place = len(poll.ids)
        poll.ids.append(id)
        poll.size += len(id)
        poll.deadline = min(poll.deadline, deadline)
        poll.waiter_count += 1
        try:
            return await asyncio.shield(poll.task), place
        finally:
            poll.waiter_count -= 1
            if poll.waiter_count == 0:
                with suppress(RuntimeError):  # The loop is closed.
                    poll.task.cancel()
                if self._latest.get(key) is poll:
                    del self._latest[key]
