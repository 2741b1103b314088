"""Puts jobs, waits for their results, inspects and steers them, and starts workers."""

import sys
from collections.abc import Iterable, Mapping
from functools import partial
from itertools import islice
from typing import TYPE_CHECKING, Any, Generic, Literal, NamedTuple, TypeVar, cast

from ._arguments import Duration, Id, Time, api_fields, check_names, seconds_of, text_of
from ._batches import BATCH_MAX
from ._declarations import Backoff, Change, Declaration, QueueOptions, TenantLimits, api_options, declaration_of
from ._errors import HoltError
from ._handlers import Handler
from ._io import ASYNCIO, BLOCKING, TICK, blocking, now, run
from ._job_info import JobCounts, JobInfo, JobPage, JobState, NewJob, Receipt, empty_counts
from ._members import GoesOn, Members, path_of
from ._traced_body import with_carrier
from ._tracing import Carrier, begin_send, common_carrier
from ._values import RefusedValue, encode, pack
from ._worker import AsyncWorker, Options, Worker

if TYPE_CHECKING:
    from ._client import AsyncClient, Client  # noqa: F401

_Client = TypeVar("_Client", bound=Members)


class _Put(NamedTuple):
    """A job as JSON text, and the trace context of its put."""

    text: str
    carrier: Carrier


class _Puts(NamedTuple):
    """The jobs of one `put` or `put_many`, and the declaration that must be stored before them."""

    jobs: list[_Put]
    declaration: Declaration | None


def _body_of(jobs: Iterable[str]) -> str:
    return '{"jobs":[' + ",".join(jobs) + "]}"


class _Queue(Generic[_Client]):
    def __init__(
        self,
        client: _Client,
        /,
        name: str,
        *,
        visibility: Duration | None = None,
        timeout: Duration | None = None,
        attempts: int | None = None,
        backoff: Duration | Backoff | None = None,
        dead: str | None = None,
        rate: float | None = None,
        concurrency: int | None = None,
        max_jobs: int | None = None,
        remember: Duration | None = None,
        keep: Duration | None = None,
        per_tenant: TenantLimits | None = None,
    ) -> None:
        """The first `put` or `work` stores those of the options that have changed in the program."""
        options: dict[str, Any] = {
            "visibility": visibility, "timeout": timeout, "attempts": attempts, "backoff": backoff, "dead": dead, "rate": rate,
            "concurrency": concurrency, "max_jobs": max_jobs, "remember": remember, "keep": keep, "per_tenant": per_tenant,
        }
        self.client, self.name = client, name
        self._path = path_of("queue", name)
        self._declaration: Declaration | None = None
        if declared := api_options(options):
            self._declaration = client._declarations.find(name, self._path, encode(pack(declaration_of(declared), False, None)))

    async def _enqueue(self, jobs: list[dict[str, Any]], *, is_alone: bool) -> list[Receipt]:
        """Hand jobs to the batcher, which keeps a queue's puts in order. A call that `is_alone` shares its request with no other."""
        texts = [encode(pack(job, self.client._text_keys, self.client._default)) for job in jobs]
        spans = [begin_send(self.name, job.get("tenant")) for job in jobs]
        try:
            puts = [_Put(text, span.carrier() if span else {}) for text, span in zip(texts, spans, strict=True)]
            size = sys.maxsize if is_alone else sum(len(put.text) + sum(map(len, put.carrier.values())) for put in puts)
            add = partial(self.client._batches.add, self._path, _Puts(puts, self._declaration), size, self._put)
            receipts: list[Receipt] = await self.client._io.result(partial(add, timeout=self.client.timeout))
            for span, receipt in zip(spans, receipts, strict=True):
                if span:
                    span.identify(receipt["id"])
            return receipts
        except BaseException as error:
            for span in filter(None, spans):
                span.fail(error)
            raise
        finally:
            for span in filter(None, spans):
                span.end()

    def _put(self, calls: list[_Puts], goes_on: GoesOn) -> list[list[Receipt]]:
        """Each job has the context of its own put. The request joins a trace only if all its jobs belong to that trace."""
        for declaration in dict.fromkeys(call.declaration for call in calls):
            if declaration:
                run(declaration.store(self.client, BLOCKING, goes_on))
        jobs = [job for call in calls for job in call.jobs]
        carriers = [job.carrier for job in jobs]
        body = _body_of(job.text for job in jobs)
        traced_body = _body_of(with_carrier(*job) for job in jobs) if any(carriers) else None
        path, carrier = self._path + "/jobs", common_carrier(carriers)
        answer = self.client._post(path, body, once=True, goes_on=goes_on, carrier=carrier, traced_body=traced_body)
        receipts = (Receipt(id=id, is_duplicate=is_duplicate) for id, is_duplicate in zip(answer["ids"], answer["duplicates"], strict=True))
        return [list(islice(receipts, len(call.jobs))) for call in calls]

    async def _ask(self, method: str, verb: str, goes_on: GoesOn | None = None, **fields: Any) -> Any:
        """The answer, or None if the queue or the job does not exist. Without an Idempotency-Key it works while the state is full."""
        try:
            return await self.client._request(method, f"{self._path}/{verb}", api_fields(fields), once=False, goes_on=goes_on)
        except HoltError as error:
            if error.code != "not_found":
                raise
            return None

    async def _steer(self, verb: str, id: Id) -> bool:
        """Whether the job was changed. If an attempt's answer was lost, a repeat that finds nothing to do cannot tell."""
        id, is_in_doubt = text_of("id", id), False

        def note_doubt(error: HoltError, _have_all_failed: bool) -> bool:
            nonlocal is_in_doubt
            is_in_doubt = error.code == "unknown"
            return True

        is_changed = await self._ask("POST", verb, note_doubt, job=id) is not None
        if is_in_doubt and not is_changed:
            why = "an answer was lost, and the repeat has found nothing to do"
            raise HoltError("unknown", f"the {verb} of job '{id}' of queue '{self.name}' may have been done: {why}")
        return is_changed

    async def _declare(self) -> None:
        if self._declaration:
            await self._declaration.store(self.client, self.client._io)

    async def _change_settings(self, method: str, verb: str, **fields: Any) -> None:
        """The API changes only a queue that exists. A declaration without options creates it."""
        fields = api_fields(fields)
        change = partial(self.client._request, method, f"{self._path}/{verb}", fields, once=False)
        await self._declare()
        try:
            await change()
        except HoltError as error:
            if error.code != "not_found":
                raise
            await self.client._request("POST", self._path + "/declare", declaration_of({}), once=False)
            await change()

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
        id: Id | None = None,
        key: Id | None = None,
        tenant: Id | None = None,
        priority: int | None = None,
        delay: Duration | None = None,
        at: Time | None = None,
        expires: Duration | None = None,
        expires_at: Time | None = None,
        remember: Duration | None = None,
    ) -> str:
        """Put a job, and return its id once the cluster has the job. An `id` that the queue has, or remembers, is not put again."""
        fields = {"body": body, "id": id, "key": key, "tenant": tenant, "priority": priority, "delay": delay, "at": at}
        fields |= {"expires": expires, "expires_at": expires_at, "remember": remember}
        [receipt] = await self._enqueue([api_fields(fields)], is_alone=False)
        return receipt["id"]

    async def put_many(self, jobs: Iterable[NewJob]) -> list[Receipt]:
        """Put up to 1,000 jobs, all or none. Each has `body`, and the options of `put`. Its receipt says whether it was a duplicate."""
        given = list(jobs)
        if len(given) > BATCH_MAX:
            raise RefusedValue("invalid", f"put_many takes at most {BATCH_MAX} jobs, not {len(given)}; call it for each part")
        for job in given:
            if not isinstance(job, Mapping) or "body" not in job:
                raise RefusedValue("invalid", 'put_many takes a list of jobs such as {"body": ..., "id": ...}')
            check_names(job, NewJob.__annotations__)
        return await self._enqueue([api_fields(job) for job in given], is_alone=True) if given else []

    async def result(self, id: Id, *, wait: Duration = 0) -> Any:
        """What the job's handler has returned. Raises "failed" for a job that has failed, "timeout" after `wait`, or "not_found"."""
        id, wait = text_of("id", id), seconds_of(wait)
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
                error = HoltError("failed", f"{job} has failed: {found.get('error', 'no reason was given')}")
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

    async def counts(self, *, tenant: Id | None = None) -> JobCounts:
        """How many jobs are in each state, of the whole queue or of one tenant."""
        counts = await self._ask("GET", "counts" if tenant is None else "tenant", tenant=tenant)
        return cast(JobCounts, counts or empty_counts(self.name, tenant is not None))

    async def get(self, id: Id) -> JobInfo | None:
        """A job in any state, or its dead letter. None: there is no such job, or it is done."""
        return cast(JobInfo | None, await self._ask("GET", "job", job=text_of("id", id)))

    async def page(
        self,
        *,
        state: JobState | Literal["failing"] | None = None,
        tenant: Id | None = None,
        prefix: str | None = None,
        after: str | None = None,
        limit: int = 100,
    ) -> JobPage:
        """At most 1,000 jobs; dead ones only if `state` asks for them. Give its `cursor` as `after` for the next page."""
        page = await self._ask("GET", "jobs", state=state, tenant=tenant, prefix=prefix, after=after, count=limit)
        return cast(JobPage, page or JobPage(jobs=[], has_more=False))

    async def cancel(self, id: Id) -> bool:
        """Remove a job in any state, or its dead letter. False: there is no such job."""
        return await self._steer("cancel", id)

    async def promote(self, id: Id) -> bool:
        """End the delay or backoff of a job. False: there is no such job, or it has no delay."""
        return await self._steer("promote", id)

    async def retry(self, id: Id) -> int:
        """Put one dead letter back. Returns 1, or 0 if there is no such letter."""
        return int(await self._steer("retry", id))

    async def retry_all(self) -> int:
        """Put back the dead letters that came from this queue, or that it holds. Returns how many."""
        answer = await self._ask("POST", "retry_all")
        return int(answer["count"]) if answer else 0

    async def pause(self, *, seconds: Duration | None = None, tenant: Id | None = None) -> None:
        """Stop all workers from taking jobs, or those of one tenant, for `seconds` or until `resume`."""
        await self._change_settings("POST", "pause" if tenant is None else "tenant/pause", seconds=seconds, tenant=tenant)

    async def resume(self, *, tenant: Id | None = None) -> None:
        """End the pause of the queue, or that of one tenant."""
        await self._ask("POST", "resume" if tenant is None else "tenant/resume", tenant=tenant)

    async def options(self) -> QueueOptions:
        """The options that are stored with the queue. Durations are seconds."""
        await self._declare()
        answer = await self._ask("GET", "options")
        return cast(QueueOptions, answer["options"] if answer else {})

    async def configure(
        self,
        *,
        visibility: Duration | Change = ...,
        timeout: Duration | Change = ...,
        attempts: int | Change = ...,
        backoff: Duration | Backoff | Change = ...,
        dead: str | Change = ...,
        rate: float | Change = ...,
        concurrency: int | Change = ...,
        max_jobs: int | Change = ...,
        remember: Duration | Change = ...,
        keep: Duration | Change = ...,
        per_tenant: TenantLimits | Change = ...,
    ) -> None:
        """Change stored options, as an operator does. False removes an option, and those that are not named stay."""
        named: dict[str, Any] = {
            "visibility": visibility, "timeout": timeout, "attempts": attempts, "backoff": backoff, "dead": dead, "rate": rate,
            "concurrency": concurrency, "max_jobs": max_jobs, "remember": remember, "keep": keep, "per_tenant": per_tenant,
        }
        changes = {name: value for name, value in named.items() if value is not ...}
        for name, value in changes.items():
            if value is None:
                raise RefusedValue("invalid", f"`{name}` is None; False removes an option")
        await self._change_settings("PATCH", "options", options=api_options(changes))

    def work(
        self, handler: Handler, *, workers: int = 1, drain: Duration = 5, visibility: Duration | None = None,
        timeout: Duration | None = None, name: str | None = None, signals: bool = True,
    ) -> AsyncWorker:
        """Like Queue.work, but what the handler awaits runs on the calling loop. The worker stops with that loop."""
        options = Options(workers, seconds_of(drain), seconds_of(visibility), seconds_of(timeout), name, signals, self._declaration)
        return AsyncWorker(self.client, self.name, handler, options)


class Queue(_Queue["Client"]):
    put = blocking(AsyncQueue.put)
    put_many = blocking(AsyncQueue.put_many)
    result = blocking(AsyncQueue.result)
    counts = blocking(AsyncQueue.counts)
    get = blocking(AsyncQueue.get)
    page = blocking(AsyncQueue.page)
    cancel = blocking(AsyncQueue.cancel)
    promote = blocking(AsyncQueue.promote)
    retry = blocking(AsyncQueue.retry)
    retry_all = blocking(AsyncQueue.retry_all)
    pause = blocking(AsyncQueue.pause)
    resume = blocking(AsyncQueue.resume)
    options = blocking(AsyncQueue.options)
    configure = blocking(AsyncQueue.configure)

    def work(
        self, handler: Handler, *, workers: int = 1, drain: Duration = 5, visibility: Duration | None = None,
        timeout: Duration | None = None, name: str | None = None, signals: bool = True,
    ) -> Worker:
        """Run `handler` for each job, `workers` at a time. It returns the job's result; if it raises, the job is tried again.

        A stop gives handlers `drain` seconds. `visibility` and `timeout` replace the queue's options. `name` shows as a job's holder.
        `signals=False` leaves SIGTERM and SIGINT to the program.
        """
        options = Options(workers, seconds_of(drain), seconds_of(visibility), seconds_of(timeout), name, signals, self._declaration)
        return Worker(self.client, self.name, handler, options)
