"""Starts, steers and lists the runs of a workflow."""

import math
from typing import TYPE_CHECKING, Any, Generic, Literal, NotRequired, TypedDict, TypeVar, cast

from ._arguments import Duration, Id, Time, api_fields, seconds_of, text_of
from ._errors import HoltError
from ._io import TICK, blocking, now
from ._members import Members, path_of

if TYPE_CHECKING:
    from ._client import AsyncClient, Client  # noqa: F401

RunState = Literal["running", "waiting", "stuck", "done", "failed", "canceled"]


class RunCounts(TypedDict):
    name: str
    running: int
    waiting: int
    stuck: int
    failing: int


class RunSummary(TypedDict):
    id: str
    state: RunState
    tenant: NotRequired[str]
    started: float
    ended: NotRequired[float]
    error: NotRequired[str]
    canceled_by: NotRequired[str]


class RunStep(TypedDict):
    name: str
    kind: Literal["step", "txn", "sleep", "wait", "child", "job", "each", "deadline", "undo"]
    began: float
    ended: NotRequired[float]
    value: NotRequired[Any]
    error: NotRequired[str]
    due: NotRequired[float]
    signals: NotRequired[list[str]]
    signal: NotRequired[str]
    target: NotRequired[str]
    id: NotRequired[str]
    counts: NotRequired[dict[str, int]]
    attempts: NotRequired[int]
    last_error: NotRequired[str]


class AttemptedStep(TypedDict):
    name: str
    kind: str
    began: float
    attempts: int
    error: NotRequired[str]
    version: NotRequired[int]
    worker: NotRequired[str]


class RunPhase(TypedDict):
    state: str
    step: NotRequired[str]
    began: float
    ended: NotRequired[float]
    has_failed: NotRequired[bool]


class RunPage(TypedDict):
    runs: list[RunSummary]
    has_more: bool
    cursor: NotRequired[str]


class Run(RunSummary):
    held_by: NotRequired[dict[str, str]]
    key: NotRequired[str]
    priority: NotRequired[int]
    is_trimmed: NotRequired[bool]
    reruns: NotRequired[int]
    trace_id: NotRequired[str]
    workflow: str
    version: NotRequired[int]
    input: NotRequired[Any]
    result: NotRequired[Any]
    attempts: NotRequired[int]
    is_canceled: NotRequired[bool]
    parent: NotRequired[dict[str, str]]
    inbox: list[dict[str, Any]]
    steps: list[RunStep]
    attempted: NotRequired[list[AttemptedStep]]
    timeline: NotRequired[list[RunPhase]]


_Client = TypeVar("_Client", bound=Members)


class _Workflow(Generic[_Client]):
    def __init__(self, client: _Client, name: str) -> None:
        self.client, self.name = client, name
        self._path = path_of("workflow", name)

    async def _steer(self, verb: str, **fields: Any) -> int:
        count, after = 0, None
        while True:
            try:
                page = await self._ask("POST", verb, after=after, **fields)
            except HoltError as error:
                if count == 0:
                    raise
                raise HoltError("unknown", f"{count} runs were changed, and then: {error}; call again for the rest") from error
            count, after = count + page["count"], page.get("cursor")
            if not page["has_more"]:
                return count

    async def _ask(self, method: str, verb: str, **fields: Any) -> Any:
        """A cancel, retry or delete may be repeated, and works without an Idempotency-Key while the cluster's state is full."""
        fields = api_fields(fields)
        path = f"{self._path}/{verb}"
        if method == "POST" and verb in ("runs", "signal"):
            return await self.client._post_with_context(path, fields)
        return await self.client._request(method, path, fields, once=verb == "rerun")


class AsyncWorkflow(_Workflow["AsyncClient"]):
    """The runs of a workflow, whose function is written in Lua. A call for an unknown run raises "not_found", except `get`."""

    async def start(
        self,
        id: Id,
        input: Any = None,
        *,
        key: Id | None = None,
        tenant: Id | None = None,
        priority: int | None = None,
        delay: Duration | None = None,
        at: Time | None = None,
        key_seed: str | None = None,
    ) -> bool:
        """Start a run, whose idempotency keys derive from `key_seed` if it is given. False: a run with this id is open or kept."""
        answer = await self._ask(
            "POST", "runs", run=id, input=input, key=key, tenant=tenant, priority=priority, delay=delay, at=at, key_seed=key_seed
        )
        return bool(answer["is_new"])

    async def signal(self, id: Id, name: str, value: Any = None, *, signal_id: Id | None = None) -> bool:
        """Put a signal into the inbox of a run, unless one of its last 100 signals had this `signal_id`. False: the run has ended."""
        return bool((await self._ask("POST", "signal", run=id, signal=name, value=value, signal_id=signal_id))["is_open"])

    async def cancel(self, id: Id, *, reason: str | None = None, force: bool = False) -> bool:
        """Have a run undo its steps and end; with `force` it ends at once. False: it has ended before."""
        return bool((await self._ask("POST", "cancel", run=id, reason=reason, force=force))["is_open"])

    async def cancel_all(
        self, *, tenant: Id | None = None, state: str | None = None, reason: str | None = None, force: bool = False
    ) -> int:
        """Cancel the open runs of a tenant, or in a state; the state "open" selects all. Returns how many."""
        return await self._steer("cancel_page", tenant=tenant, state=state, reason=reason, force=force)

    async def retry_all(self, *, tenant: Id | None = None, state: Literal["stuck", "failing"] = "stuck", skip: str | None = None) -> int:
        """Let the stuck or failing runs go on now; with `skip`, those that have this record, which the code lacks. Returns how many."""
        return await self._steer("retry_page", tenant=tenant, state=state, skip=skip)

    async def retry(self, id: Id | None = None, *, skip: str | None = None) -> int:
        """Let a stuck run go on; without an id, all of them. Returns how many. Raises "not_found" for a run that is not stuck."""
        if id is None and skip is not None:
            return await self._steer("retry_page", state="stuck", skip=skip)
        return int((await self._ask("POST", "retry_all") if id is None else await self._ask("POST", "retry", run=id, skip=skip))["count"])

    async def rerun(self, id: Id) -> bool:
        """Run an ended run again, with its input and with new idempotency keys. False: it is open."""
        return bool((await self._ask("POST", "rerun", run=id))["is_new"])

    async def delete(self, id: Id) -> bool:
        """Delete an ended run, its children and what its jobs have left. False: none was kept. Raises "locked" while any is open."""
        return bool((await self._ask("POST", "delete", run=id))["was_kept"])

    async def result(self, id: Id, *, wait: Duration = 0) -> Any:
        """What the run has returned. Raises "failed", "canceled", "stuck", or "timeout" after `wait`."""
        id, wait = text_of("id", id), seconds_of(wait)
        deadline, run = now() + wait, f"run '{id}' of workflow '{self.name}'"
        while True:
            found = await self.client._poll("GET", self._path + "/result", {"run": id}, deadline)
            if found["state"] == "done":
                return found.get("result")
            if words := {"failed": "has failed", "canceled": "was canceled", "stuck": "is stuck"}.get(found["state"]):
                raise HoltError(found["state"], f"{run} {words}: {found.get('error')}")
            if now() >= deadline:
                raise HoltError("timeout", f"{run} has not ended within {wait:g} s; give a longer `wait`, and see with `get` why it waits")
            await self.client._io.sleep(TICK)  # a member that stops or reloads ends each poll at once

    async def get(self, id: Id) -> Run | None:
        """A run with its steps, or None."""
        try:
            return cast(Run, await self._ask("GET", "run", run=id))
        except HoltError as error:
            if error.code != "not_found":
                raise
            return None

    async def runs(
        self,
        *,
        state: RunState | Literal["failing", "ended"] | None = None,
        tenant: Id | None = None,
        prefix: str | None = None,
        since: Time | None = None,
        before: Time | None = None,
        count: int | None = None,
    ) -> list[RunSummary]:
        """All open runs, or those of one state and tenant; at most `count`. `prefix` selects by id, `since` and `before` by the end."""
        limit = math.inf if count is None else count
        selection = {"state": state, "tenant": tenant, "prefix": prefix, "since": since, "before": before}
        runs: list[RunSummary] = []
        after = None
        while True:
            page = await self._ask("GET", "runs", after=after, count=min(limit - len(runs), 1000), **selection)
            runs += page["runs"]
            after = page.get("cursor")
            if len(runs) >= limit or not (page["has_more"] and after):
                return runs

    async def page(
        self,
        *,
        state: RunState | Literal["failing", "ended"] | None = None,
        tenant: Id | None = None,
        prefix: str | None = None,
        since: Time | None = None,
        before: Time | None = None,
        after: str | None = None,
        count: int = 100,
    ) -> RunPage:
        """At most 1,000 runs of the same list. Give its `cursor` as `after` for the next page."""
        selection = {"state": state, "tenant": tenant, "prefix": prefix, "since": since, "before": before}
        return cast(RunPage, await self._ask("GET", "runs", after=after, count=count, **selection))


class Workflow(_Workflow["Client"]):
    """The blocking form of AsyncWorkflow."""

    start = blocking(AsyncWorkflow.start)
    signal = blocking(AsyncWorkflow.signal)
    cancel = blocking(AsyncWorkflow.cancel)
    cancel_all = blocking(AsyncWorkflow.cancel_all)
    retry_all = blocking(AsyncWorkflow.retry_all)
    retry = blocking(AsyncWorkflow.retry)
    rerun = blocking(AsyncWorkflow.rerun)
    delete = blocking(AsyncWorkflow.delete)
    result = blocking(AsyncWorkflow.result)
    get = blocking(AsyncWorkflow.get)
    runs = blocking(AsyncWorkflow.runs)
    page = blocking(AsyncWorkflow.page)
