"""Stores in the cluster the options that a program declares for its queues."""

import logging
import math
import socket
from collections.abc import Mapping
from types import EllipsisType
from typing import TYPE_CHECKING, Any, Literal, TypedDict

from ._arguments import Duration, seconds_of
from ._errors import HoltError
from ._io import Io, now

if TYPE_CHECKING:
    from ._members import GoesOn, Members

_RETRY_PAUSE = 2.0  # Seconds until a declaration that was refused with `full` or `wrong_version` is sent again.
_SHARED_MAX = 10000  # The most declarations that a client caches, in case a program keeps opening new queues.

_log = logging.getLogger("holt")


class Backoff(TypedDict, total=False):
    min: Duration
    max: Duration


class TenantLimits(TypedDict, total=False):
    workers: int
    rate: float


class QueueOptions(TypedDict, total=False):
    visibility: Duration
    timeout: Duration
    attempts: int
    backoff: Duration | Backoff
    dead: str
    rate: float
    concurrency: int
    max_jobs: int
    remember: Duration
    keep: Duration
    per_tenant: TenantLimits


Change = Literal[False] | EllipsisType  # Instead of a value: False removes an option, and the default leaves it as it is.


def api_options(options: Mapping[str, Any]) -> dict[str, Any]:
    """The options that are given, with durations in seconds. The member checks the values."""
    given = {name: value for name, value in options.items() if value is not None}
    if isinstance(given.get("backoff"), Mapping):
        given["backoff"] = {end: seconds_of(value) for end, value in given["backoff"].items()}
    return {name: seconds_of(value) for name, value in given.items()}


def declaration_of(options: dict[str, Any]) -> dict[str, Any]:
    """The fields of a request to `declare`."""
    return {"options": options, "by": socket.gethostname()[:64]}


class Declaration:
    """The declared options of one queue, and when to send them next. It needs no lock, because sending them twice does no harm."""

    def __init__(self, queue: str, path: str, body: str) -> None:
        self._queue = queue
        self._path = path
        self._body = body
        self._due_at = 0.0
        self._has_warned = False

    def is_due(self) -> bool:
        """Whether `store` would send it now."""
        return now() >= self._due_at

    def renew(self) -> None:
        """Have the next `store` send it again."""
        self._due_at = 0.0

    async def store(self, client: "Members", io: Io, goes_on: "GoesOn | None" = None) -> None:
        """Return once the cluster has the options, or has refused them for a reason that must not stop the program.

        A producer may lack the permission, and workers must run while the state is full.
        """
        if not self.is_due():
            return
        try:
            await client._post_on(io, self._path + "/declare", self._body, _until_full(goes_on))
        except HoltError as error:
            if error.code not in ("denied", "full", "wrong_version"):
                raise
            self._due_at = math.inf if error.code == "denied" else now() + _RETRY_PAUSE
            if not self._has_warned:
                self._has_warned = True
                _log.warning("holt: queue '%s': its options are not stored: %s", self._queue, error)
        else:
            self._due_at = math.inf


def _until_full(goes_on: "GoesOn | None") -> "GoesOn":
    return lambda error, have_all_failed: error.code != "full" and (goes_on is None or goes_on(error, have_all_failed))


class Declarations:
    """Handles with the same options share a declaration, so a program may make a handle for each put."""

    def __init__(self) -> None:
        self._known: dict[tuple[str, str], Declaration] = {}

    def find(self, queue: str, path: str, body: str) -> Declaration:
        if len(self._known) >= _SHARED_MAX:
            self._known = {}
        return self._known.setdefault((path, body), Declaration(queue, path, body))
