"""Puts jobs, waits for their results, and starts workers."""

from collections.abc import Iterable
from functools import partial
from typing import TYPE_CHECKING, Any, Generic, NamedTuple, TypeVar

from ._errors import HoltError
from ._handlers import Handler
from ._io import ASYNCIO, TICK, blocking, now
from ._members import GoesOn, Members, path_of
from ._traced_body import with_carrier
from ._tracing import Carrier, begin_send, common_carrier
from ._values import encode, pack
from ._worker import AsyncWorker, Options, Worker

if TYPE_CHECKING:
    from ._client import AsyncClient, Client  # noqa: F401

_Client = TypeVar("_Client", bound=Members)


class _Put(NamedTuple):
    """A job as JSON text, and the trace context of its put."""

    text: str
    carrier: Carrier


def _body_of(jobs: Iterable[str]) -> str:
    return '{"jobs":[' + ",".join(jobs) + "]}"


class _Queue(Generic[_Client]):
    def __init__(self, client: _Client, name: str) -> None:
        self.client, self.name = client, name
        self._path = path_of("queue", name)

    async def _enqueue(self, job: _Put) -> str:
        size = len(job.text) + sum(map(len, job.carrier.values()))
        add = partial(self.client._batches.add, self._path, job, size, self._put, timeout=self.client.timeout)
        return str(await self.client._io.result(add))

    def _put(self, jobs: list[_Put], goes_on: GoesOn) -> list[Any]:
        """Each job has the context of its own put. The request joins a trace only if all its jobs belong to that trace."""
        carriers = [job.carrier for job in jobs]
        body = _body_of(job.text for job in jobs)
        traced_body = _body_of(with_carrier(*job) for job in jobs) if any(carriers) else None
        path, carrier = self._path + "/jobs", common_carrier(carriers)
        return list(self.client._post(path, body, once=True, goes_on=goes_on, carrier=carrier, traced_body=traced_body)["ids"])

    async def _results(self, ids: list[str], deadline: float) -> list[Any]:
        return list((await self.client._poll("POST", self._path + "/results", {"ids": ids}, deadline))["results"])

    async def _outcomes(self, id: str, deadline: float) -> tuple[list[Any], int]:
        """The answer of a long poll, and the place of this job in it."""
        if self.client._io is ASYNCIO and isinstance(id, str):
            try:
                return await self.client._polls.join(self._path, id, deadline, self._results)
            except HoltError as error:
                is_of_one_job = error.status in (400, 413) or error.code in ("invalid", "codec")
                if not is_of_one_job:  # Otherwise it may be the error of another job, so this one asks alone.
                    raise
        return await self._results([id], deadline), 0


class AsyncQueue(_Queue["AsyncClient"]):
    async def put(
        self,
        body: Any,
        *,
        id: str | None = None,
        key: str | None = None,
        tenant: str | None = None,
        priority: int | None = None,
        delay: float | None = None,
        at: float | None = None,
        expires: float | None = None,
        expires_at: float | None = None,
    ) -> str:
        """Put a job, and return its id once the cluster has the job. An `id` that the queue has, or remembers, is not put again."""
        fields = {"body": body, "id": id, "key": key, "tenant": tenant, "priority": priority, "delay": delay, "at": at}
        fields |= {"expires": expires, "expires_at": expires_at}
        given = {name: value for name, value in fields.items() if value is not None}
        text = encode(pack(given, self.client._text_keys, self.client._default))
        span = begin_send(self.name, tenant)
        if not span:
            return await self._enqueue(_Put(text, {}))
        try:
            id = await self._enqueue(_Put(text, span.carrier()))
            span.identify(id)
            return id
        except BaseException as error:
            span.fail(error)
            raise
        finally:
            span.end()

    async def result(self, id: str, *, wait: float = 0) -> Any:
        """What the job's handler has returned. Raises "failed" for a job that has failed, "timeout" after `wait`, or "not_found"."""
        deadline = now() + wait
        while True:
            results, place = await self._outcomes(id, deadline)
            if not results:  # the member stops or reloads
                await self.client._io.sleep(TICK)
                continue
            found, job = results[place], f"job '{id}' of queue '{self.name}'"
            if found["state"] == "done" and "error" in found:
                raise HoltError("not_kept", f"{job} is done, but {found['error']}")
            if found["state"] == "done":
                return found.get("result")
            if found["state"] == "failed":
                error = HoltError("failed", f"{job} has failed: {found.get('error')}")
                error.reason = found.get("reason")
                error.may_have_run = found.get("may_have_run") is True
                raise error
            if found["state"] == "unknown":
                why = "the queue keeps no results: it has no option `keep`"
                if keep := found.get("keep"):
                    why = f"none with this id has ended in the last {keep:.10g} s"
                raise HoltError("not_found", f"there is no {job}, and {why}")
            # Once another job has ended, "pending" may mean that the answer had no more room.
            if now() >= deadline and all(each["state"] == "pending" for each in results):
                raise HoltError("timeout", f"{job} has not ended within {wait:g} s; give a longer `wait`, and check that a worker runs")

    def work(
        self, handler: Handler, *, workers: int = 1, drain: float = 5, visibility: float | None = None, timeout: float | None = None,
        name: str | None = None, signals: bool = True,
    ) -> AsyncWorker:
        """Like Queue.work, but what the handler awaits runs on the calling loop. The worker stops with that loop."""
        return AsyncWorker(self.client, self.name, handler, Options(workers, drain, visibility, timeout, name, signals))


class Queue(_Queue["Client"]):
    put = blocking(AsyncQueue.put)
    result = blocking(AsyncQueue.result)

    def work(
        self, handler: Handler, *, workers: int = 1, drain: float = 5, visibility: float | None = None, timeout: float | None = None,
        name: str | None = None, signals: bool = True,
    ) -> Worker:
        """Run `handler` for each job, `workers` at a time. It returns the job's result; if it raises, the job is tried again.

        A stop gives handlers `drain` seconds. `visibility` and `timeout` replace the queue's options. `name` shows as a job's holder.
        `signals=False` leaves SIGTERM and SIGINT to the program.
        """
        return Worker(self.client, self.name, handler, Options(workers, drain, visibility, timeout, name, signals))
