"""The handlers that still run after they have lost their jobs. Each holds one of the places of `workers` until it ends."""

import math
from typing import NamedTuple

from ._job import Job

_WARNING_PERIOD = 60.0
_NAMES_MAX = 10


class _Loss(NamedTuple):
    at: float
    timeout: float


class LostHandlers:
    def __init__(self, workers: int, drain: float) -> None:
        self._workers = workers
        self._drain = drain
        self._losses: dict[Job, _Loss] = {}  # The oldest comes first.
        self._warned_at = -math.inf

    def __len__(self) -> int:
        return len(self._losses)

    def add(self, job: Job, timeout: float | None, at: float) -> None:
        self._losses[job] = _Loss(at, timeout or math.inf)

    def discard(self, job: Job) -> None:
        self._losses.pop(job, None)

    def oldest(self) -> list[Job]:
        """The jobs that a message names."""
        return list(self._losses)[:_NAMES_MAX]

    def is_stalled(self, at: float) -> bool:
        """Whether they have held all places for a further `timeout` plus `drain`. Without a `timeout`, a handler may take any time."""
        if len(self._losses) < self._workers:
            return False
        return all(at >= loss.at + loss.timeout + self._drain for loss in self._losses.values())

    def take_warning(self, at: float) -> bool:
        """Whether a warning is due. A handler that ends within a minute of its loss causes none."""
        first = next(iter(self._losses.values()), None)
        if not first or at < max(first.at, self._warned_at) + _WARNING_PERIOD:
            return False
        self._warned_at = at
        return True

    def describe(self) -> str:
        names = ", ".join(f"job {job.id}" for job in self.oldest())
        if len(self._losses) > _NAMES_MAX:
            names += ", ..."
        return f"{len(self._losses)} of {self._workers} `workers` are held by handlers that have lost their jobs and do not end ({names})"
