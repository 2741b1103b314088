"""What the calls of a queue take and return."""

from typing import Any, Literal, NotRequired, Required, TypedDict

from ._arguments import Duration, Id, Time

JobState = Literal["ready", "leased", "delayed", "waiting", "dead"]


class NewJob(TypedDict, total=False):
    body: Required[Any]
    id: Id | None
    key: Id | None
    tenant: Id | None
    priority: int | None
    delay: Duration | None
    at: Time | None
    expires: Duration | None
    expires_at: Time | None
    remember: Duration | None


class Receipt(TypedDict):
    id: str
    is_duplicate: bool


class JobInfo(TypedDict):
    id: str
    number: int
    queue: str
    state: JobState
    body: Any
    priority: int
    attempts: int
    key: NotRequired[str]
    tenant: NotRequired[str]
    age: NotRequired[float]
    delay: NotRequired[float]
    at: NotRequired[float]
    expires_at: NotRequired[float]
    lease: NotRequired[float]
    holder: NotRequired[str]
    error: NotRequired[str]
    traceback: NotRequired[str]
    history: NotRequired[list[dict[str, Any]]]
    trace_id: NotRequired[str]


class JobPage(TypedDict):
    jobs: list[JobInfo]
    has_more: bool
    cursor: NotRequired[str]


class Timed(TypedDict):
    count: int
    seconds: float


class JobCounts(TypedDict):
    """Those of a tenant have only the required fields, `resumes_in` and `is_queue_paused`."""

    ready: int
    leased: int
    delayed: int
    waiting: int
    dead: int
    failing: int
    is_paused: bool
    name: NotRequired[str]
    failures: NotRequired[int]
    finished: NotRequired[int]
    waits: NotRequired[Timed]
    runs: NotRequired[Timed]
    oldest: NotRequired[float]
    unattended: NotRequired[float]
    idle_workers: NotRequired[int]
    max_jobs: NotRequired[int]
    refusals: NotRequired[int]
    last_error: NotRequired[str]
    resumes_in: NotRequired[float]
    paused_tenants: NotRequired[list[str]]
    paused_tenant_count: NotRequired[int]
    is_queue_paused: NotRequired[bool]


def empty_counts(name: str, is_of_tenant: bool) -> JobCounts:
    counts = JobCounts(ready=0, leased=0, delayed=0, waiting=0, dead=0, failing=0, is_paused=False)
    if not is_of_tenant:
        counts.update({"name": name, "failures": 0, "finished": 0, "oldest": 0, "unattended": 0})
        counts.update({"waits": Timed(count=0, seconds=0), "runs": Timed(count=0, seconds=0)})
    return counts
