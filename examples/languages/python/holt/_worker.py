"""Reserves jobs, keeps their leases, and reports their outcomes. Threads do this, so a blocked event loop loses no lease."""

import asyncio
import json
import logging
import math
import os
import re
import socket
import threading
import time
from collections.abc import AsyncGenerator, Generator
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any, Literal, NamedTuple

from . import _signals
from ._batches import BATCH_MAX, Batches
from ._declarations import Declaration
from ._errors import HoltError, is_transient
from ._handlers import Abandoned, Handler, Runner, describe, holds_unstarted
from ._io import ASYNCIO, BLOCKING, TICK, Io, now, run
from ._job import GIVE_BACK, Job, Step, failure, not_kept
from ._lost import LostHandlers
from ._members import SILENCE, Members, path_of
from ._threads import start, start_surely
from ._values import RefusedValue, encode, pack_field, unpack

_POLL = 1.0  # a long poll for jobs; a stop waits for its answer, which may hold leases
_RESERVE_SILENCE = SILENCE + _POLL  # An ack with a reserve waits as long as a long poll: the jobs of a missed answer spend an attempt.
_WATCH_PAUSE = 0.2  # A job that has run so long is watched for a cancel; also the least time between two such polls.
_WATCH_WAIT = 5.0
_WATCH_MAX = 10000
_LEAVING = 10.0  # the most that a stop waits for the cluster, after `drain`
_ARRIVING = re.compile(rb'\{"arriving":(\{[^{}]*\})')  # A large answer begins with its leases.

_log = logging.getLogger("holt")


class Options(NamedTuple):
    workers: int
    drain: float
    visibility: float | None
    timeout: float | None
    name: str | None
    signals: bool
    declaration: Declaration | None


class _ContactLost(Exception):
    """Aborts a reserve when all members have failed, so that the worker declares the queue's options again before it takes a job."""


class _Claim:
    """What a renewal needs to know of a lease."""

    def __init__(self, text: str, visibility: float) -> None:
        self.text, self.visibility = text, visibility
        self.renewed = now()
        self.renew_at = self.renewed + visibility / 3
        self.is_renewing = False
        self.lacks_room = False  # The full state has refused its outcome.


class _Lease(_Claim):
    def __init__(self, fields: dict[str, Any], visibility: float, timeout: float | None, has_result: bool) -> None:
        super().__init__(fields["lease"], visibility)
        self.job = Job(fields)
        self.timeout, self.has_result = timeout, has_result
        self.began = self.renewed
        self.due = self.renewed + (timeout or math.inf)
        self.reserved: tuple[dict[str, Any], float] | None = None  # The answer to the reserve of its ack, and when that was sent.


class Worker:
    """One thread reserves jobs for idle handlers, one renews leases, and one watches them. A lease is `_held` until it has an outcome."""

    def __init__(self, client: Members, queue: str, handler: Handler, options: Options, host: asyncio.Task[None] | None = None) -> None:
        if not callable(handler):
            raise HoltError("invalid", f"the handler is a function of a job, not {handler!r}")
        if not isinstance(options.workers, int) or options.workers < 1:
            raise HoltError("invalid", f"`workers` is a whole number above 0, not {options.workers!r}")
        self._client, self._name, self._path = client, queue, path_of("queue", queue)
        self._workers, self._drain, self._timeout = options.workers, options.drain, options.timeout
        self._pid = os.getpid()
        name = options.name or f"{socket.gethostname()[:48]}:{self._pid}"
        self._reserve = {"visibility": options.visibility, "worker": name}
        self._declaration = options.declaration
        self._outage_count = client._outage_count  # The client's count when the options were last declared.
        self._batches = Batches()
        self._runner = Runner(queue, handler, host)
        self._lock = threading.RLock()
        self._may_take = threading.Condition(self._lock)  # It wakes only `_take`.
        self._changed = threading.Condition(self._lock)  # guards the next eight
        self._reserver: _Lease | Literal["poll"] | None = None  # One reserve is in flight at a time: a long poll, or that of a job's ack.
        self._arriving: list[_Claim] = []  # of jobs that are being downloaded
        self._held: set[_Lease] = set()
        self._revoked: set[_Lease] = set()  # of canceled jobs whose handlers still run
        self._running = 0  # handlers
        self._lost = LostHandlers(options.workers, options.drain)
        self._reporting: set[_Lease] = set()  # whose outcomes the cluster has not confirmed
        self._cut_at = math.inf  # the end of `drain`, once the worker stops
        self._is_taking = True
        self._can_ack_reserve = True  # A member of 0.9.0 refuses that field.
        self._watch_at = 0.0  # the earliest time of the next poll for cancels
        self._is_cut_off = False  # a warning has said that no member answers
        self._has_dropped_result = False  # A warning has said that a result was not kept.
        self._ended = threading.Event()
        self._error: Exception | None = None
        _signals.enlist(self, options.signals)
        start(self._take)
        start(self._keep)

    def close(self) -> None:
        """Take no more jobs, give the handlers `drain` seconds, and give the other jobs back without spending an attempt."""
        if self._pid == os.getpid():  # A forked child has none of the threads.
            self._stop()
            self._ended.wait()
            _signals.release()

    def wait(self) -> None:
        """Wait until the worker has stopped. Raises the error that has stopped it, such as a refused token or hung handlers."""
        run(self._wait(BLOCKING))

    async def _wait(self, io: Io) -> None:
        """It wakes at each tick, because Python handles a signal that reaches another thread only when the main thread wakes."""
        if self._pid != os.getpid():
            raise HoltError("invalid", "this worker runs in the parent process; call work() after the fork")
        while not self._ended.is_set() or _signals.is_repeat_due():
            await io.sleep(TICK)
        _signals.release()
        if self._error:
            raise self._error

    def _stop(self) -> None:
        with self._changed:
            self._cut_at = min(self._cut_at, now() + self._drain)
            self._notify()

    def _notify(self) -> None:
        self._changed.notify_all()
        if self._is_stopping() or self._is_poll_due():
            self._may_take.notify()

    def _is_stopping(self) -> bool:
        return self._cut_at < math.inf

    def _warn(self, text: str, error: BaseException | None = None) -> None:
        _log.warning("holt: queue '%s': %s", self._name, text, exc_info=error)

    def _room(self) -> int:
        return min(self._workers - self._running, 2 * self._workers - self._running - len(self._reporting), BATCH_MAX)

    def _is_poll_due(self) -> bool:
        return self._reserver is None and self._room() > 0

    def _plan_reserve(self, lease: _Lease) -> None:
        """An ack that waits for no other outcome takes the next reserve along, which saves a request for each job."""
        if not self._can_ack_reserve or self._reserver or self._reporting:
            return
        if lease.visibility / 4 < _RESERVE_SILENCE:  # The ack of a short lease must try the next member sooner.
            return
        if self._declaration and (self._declaration.is_due() or self._outage_count != self._client._outage_count):
            return
        self._reserver = lease

    def _ack_and_reserve(self, lease: _Lease, fields: str) -> dict[str, Any] | None:
        """It makes one attempt, so that only `_take` deals with an outage. If it returns None, the ack is sent alone."""
        with self._changed:
            count = 0 if self._is_stopping() else self._room()
        if count > 0:
            body = "{" + fields + ',"reserve":' + encode(self._reserve | {"count": count}) + "}"
            asked = now()
            try:
                answer: dict[str, Any] = self._client._post(
                    self._path + "/ack", body, silence=_RESERVE_SILENCE, goes_on=lambda *_: False, preview=self._preview
                )
                lease.reserved = (answer, asked)
                return answer
            except HoltError as error:
                if error.code == "fenced":
                    raise
                if "no field 'reserve'" in error.message:
                    self._can_ack_reserve = False
        with self._changed:
            self._end_reserve(lease)
            self._notify()
        return None

    def _end_reserve(self, lease: _Lease) -> None:
        """The jobs begin only once the ack has left `_reporting`, so that their own acks can reserve too."""
        if self._reserver is lease:
            self._reserver = None
            self._arriving = []
            if lease.reserved:
                self._admit(*lease.reserved)

    def _take(self) -> None:
        while True:
            with self._changed:
                if self._reserver == "poll":
                    self._reserver = None
                self._may_take.wait_for(lambda: self._is_stopping() or self._is_poll_due())
                if self._is_stopping():
                    self._is_taking = False
                    return
                self._reserver = "poll"
                fields = self._reserve | {"count": self._room(), "wait": _POLL}
            try:
                self._declare()
                asked = now()
                answer = self._client._post(self._path + "/reserve", fields, goes_on=self._goes_on, preview=self._preview)
                self._is_cut_off, self._arriving = False, []
                if answer["jobs"]:
                    with self._changed:
                        self._reserver = None
                        self._admit(answer, min(now(), asked + _POLL))
                else:
                    time.sleep(0.01)  # a member that stops or reloads ends each poll at once
            except _ContactLost:
                continue
            except Exception as error:
                self._arriving = []
                if self._is_stopping():
                    continue
                self._warn(f"no job is taken: {error}")
                if not (isinstance(error, HoltError) and (is_transient(error) or error.code == "codec")):  # one job's body
                    self._error = error
                    self._stop()

    def _declare(self) -> None:
        """A member without a data directory forgets the queue's options at a restart, so they are sent again after each outage."""
        if self._declaration:
            if self._outage_count != self._client._outage_count:
                self._declaration.renew()
            run(self._declaration.store(self._client, BLOCKING, self._goes_on))
            self._outage_count = self._client._outage_count

    def _preview(self, beginning: bytearray) -> bool:
        found = _ARRIVING.match(beginning)
        if found:
            arriving = json.loads(found[1])
            with self._changed:
                self._arriving = [_Claim(text, arriving["visibility"]) for text in arriving["leases"]]
                self._changed.notify_all()
        return found is not None

    def _goes_on(self, error: HoltError, have_all_failed: bool) -> bool:
        self._arriving = []
        if have_all_failed and not self._is_cut_off:
            self._is_cut_off = True
            self._warn(f"the worker keeps trying: {error}")
            if self._declaration:
                raise _ContactLost
        return not self._is_stopping()

    def _admit(self, answer: dict[str, Any], leased: float) -> None:
        """On a slow link, the time `leased` lies long before the end of the answer."""
        with self._changed:
            for fields in answer["jobs"]:
                outcome = GIVE_BACK if self._is_stopping() else None
                try:
                    unpack(fields, self._client._text_keys)
                except HoltError as error:
                    outcome = failure("fail", f"Python cannot read its body: {error}")
                lease = _Lease(fields, answer["visibility"], self._timeout or answer.get("timeout"), "keeps_results" in answer)
                lease.renew_at = leased + lease.visibility / 3
                self._held.add(lease)
                if outcome:
                    self._end(lease, outcome)
                else:
                    self._running += 1
                    self._runner.submit(lease.job, partial(self._finish, lease))
            self._notify()

    def _finish(self, lease: _Lease, result: Any, error: BaseException | None) -> None:
        outcome = self._judge(lease, result, error)
        if lease.job._span:
            lease.job._span.end()
        with self._changed:
            if isinstance(error, Abandoned) and not lease.job.signal.is_set():  # The handler's loop has ended.
                self._stop()
            self._running -= 1
            self._lost.discard(lease.job)
            self._let_go(lease)
            if lease in self._held and outcome.verb == "ack":
                self._plan_reserve(lease)
            self._end(lease, outcome)
            self._notify()

    def _judge(self, lease: _Lease, result: Any, error: BaseException | None) -> Step:
        job = lease.job
        if isinstance(error, Abandoned):
            job._fail_span(HoltError("canceled", f"job {job.id} was taken from its handler"))
            return GIVE_BACK
        if error is not None:
            job._fail_span(error)
            if not job.signal.is_set():
                self._warn(f"job {job.id} has failed", error)
            if isinstance(error, HoltError) and error.full_queue and error.status == 503:  # A full queue costs no attempt.
                return job._outcome or Step("snooze", '"seconds":1')
            return job._outcome or failure("nack", describe(error), error)
        if job._outcome:
            return job._outcome
        if isinstance(result, Generator | AsyncGenerator):
            return self._fail(job, "the handler has returned a generator, whose code has not run; use `return` in place of `yield`")
        if isinstance(result, map):
            return self._fail(job, "the handler has returned a `map`, whose function has not run; use a list")
        try:
            field, form = pack_field("results", result, self._client._text_keys, self._client._default)
            return Step("ack", result=encode(form), result_field=field)  # The queue may have got `keep` meanwhile.
        except Exception as refusal:
            if holds_unstarted(result):
                return self._fail(job, "the handler has returned coroutines that have not run; await them, as with asyncio.gather")
            why = refusal.message if isinstance(refusal, RefusedValue) else describe(refusal)
            return self._without_result(lease, why.removeprefix("`results` cannot be sent: "))  # The program knows no such field.

    def _without_result(self, lease: _Lease, why: str) -> Step:
        """The job is done, because a failure would repeat or undo its work. Those who ask for its result are told why there is none."""
        with self._changed:
            if lease.has_result and not (self._has_dropped_result or lease.job.signal.is_set()):
                self._has_dropped_result = True
                self._warn(f"job {lease.job.id} is done, but the result was not kept: {why}")
        return not_kept(why)

    def _fail(self, job: Job, why: str) -> Step:
        self._warn(f"job {job.id} has failed: {why}")
        job._fail_span(why)
        return failure("fail", why)

    def _keep(self) -> None:
        pause = threading.Condition(self._lock)  # Nothing notifies it, so this thread does not wake for each job.
        with self._changed:
            while (self._is_taking or self._held or self._revoked or self._reporting) and now() < self._cut_at + _LEAVING:
                if self._runner.has_lost_tasks():
                    self._cut_at = min(self._cut_at, now())
                    self._notify()
                self._runner.grow()
                for claim in [*self._arriving, *self._reporting]:
                    self._renew(claim)
                for lease in list(self._held):
                    self._tend(lease)
                self._tend_lost()
                if now() >= self._cut_at:
                    for lease in list(self._revoked):
                        self._let_go(lease)
                self._changed.wait_for(lambda: self._held or self._arriving or self._reporting or self._lost or self._is_stopping())
                pause.wait(TICK)
            if self._reporting:
                self._warn(f"the cluster has not confirmed the end of {len(self._reporting)} jobs; they come again when their leases end")
        self._runner.close()
        _signals.dismiss(self)
        self._ended.set()

    def _tend(self, lease: _Lease) -> None:
        at = now()
        if at >= self._cut_at:
            self._cancel(lease, GIVE_BACK, "is given back, because the worker stops")
        elif at >= lease.due:
            why = f"did not end within {lease.timeout:g} s (option 'timeout')"
            self._cancel(lease, failure("nack", "it " + why), why)
        elif at >= lease.renewed + lease.visibility:
            self._cancel(lease, GIVE_BACK, "has a lease that was not renewed in time; another worker may have the job, or it was canceled")
        elif at >= lease.renew_at and not lease.is_renewing:
            self._renew(lease)
        elif at >= max(self._watch_at, lease.began + _WATCH_PAUSE):
            self._watch_at = math.inf
            with suppress(RuntimeError):  # Without a thread, renewals find the cancels.
                start(partial(self._watch, {each.text: each for each in list(self._held)[:_WATCH_MAX]}))

    def _tend_lost(self) -> None:
        """Python cannot end a thread, so only a new process gets the places of hung handlers back."""
        if self._is_stopping():
            return
        if self._lost.is_stalled(now()):
            why = f"the worker has stopped, because {self._lost.describe()}; restart the process, and give the handler's calls a timeout"
            self._warn(why + self._lost_stacks())
            self._error = HoltError("timeout", f"queue '{self._name}': {why}")
            self._cut_at = now()
            self._notify()
        elif self._lost.take_warning(now()):
            self._warn(self._lost.describe() + self._lost_stacks())

    def _lost_stacks(self) -> str:
        return "".join(f"\nThe handler of job {job.id} is at:\n{self._runner.stack_of(job).rstrip()}" for job in self._lost.oldest())

    def _watch(self, leases: dict[str, _Lease]) -> None:
        """One long poll. The cancel of any running job ends it, so a job that begins meanwhile needs no poll of its own."""
        path, fields = self._path + "/watch", {"leases": list(leases), "wait": _WATCH_WAIT}
        lost, pause = [], _WATCH_PAUSE
        try:
            lost = self._client._post(path, fields, goes_on=lambda *_: False)["lost"]
        except HoltError as error:
            if not is_transient(error):  # The token may lack the permission. The next renewal finds the cancel.
                pause = _WATCH_WAIT
        with self._changed:
            self._watch_at = now() + pause
            for text in lost:
                self._revoke(leases[text])

    def _revoke(self, lease: _Lease) -> None:
        """The cluster has ended the lease. If its time is over too, `_tend` deals with it."""
        if lease in self._held and now() < lease.renewed + lease.visibility:
            self._revoked.add(lease)
            self._cancel(lease, None, "was canceled while it ran, or its lease ran out and it will run again")

    def _let_go(self, lease: _Lease) -> None:
        """A handler or `drain` has ended. For a canceled job the cluster refuses this step, and frees its key."""
        if lease in self._revoked:
            self._revoked.remove(lease)
            self._report(lease, GIVE_BACK)

    def _renew(self, lease: _Claim) -> None:
        at = now()
        if at >= lease.renew_at and not lease.is_renewing:
            lease.is_renewing = True
            self._submit(lease, Step("extend", f'"visibility":{lease.visibility}')).add_done_callback(partial(self._renewed, lease, at))

    def _renewed(self, lease: _Claim, asked: float, answer: Future[Any]) -> None:
        with self._changed:
            lease.is_renewing = False
            if answer.exception():
                return
            if answer.result():
                lease.renewed, lease.renew_at = asked, asked + lease.visibility / 3
            else:
                lease.renew_at = math.inf
                if isinstance(lease, _Lease):
                    self._revoke(lease)

    def _cancel(self, lease: _Lease, outcome: Step | None, why: str) -> None:
        if lease in self._held:
            self._warn(f"job {lease.job.id} {why}")
            if span := lease.job._span:  # The handler may never return. An export must not hold up the renewals.
                span.fail(HoltError("canceled", f"job {lease.job.id} {why}"))
                start_surely(span.end)
            self._lost.add(lease.job, lease.timeout, now())
            self._runner.cancel(lease.job)
            self._end(lease, outcome)

    def _end(self, lease: _Lease, outcome: Step | None) -> None:
        if lease in self._held:
            self._held.remove(lease)
            if outcome:
                self._report(lease, outcome)

    def _report(self, lease: _Lease, outcome: Step) -> None:
        self._reporting.add(lease)
        self._submit(lease, outcome).add_done_callback(partial(self._reported, lease, outcome))

    def _reported(self, lease: _Lease, outcome: Step, answer: Future[Any]) -> None:
        error = answer.exception()
        with self._changed:
            self._reporting.remove(lease)
            self._end_reserve(lease)
            if isinstance(error, HoltError) and is_transient(error) and not self._ended.is_set():
                if error.code == "full" and not lease.lacks_room:
                    lease.lacks_room = True
                    self._warn(f"job {lease.job.id} waits with its result: {error}")
                self._report(lease, outcome)
            elif isinstance(error, HoltError) and error.status == 413 and outcome.traceback:
                self._report(lease, outcome._replace(traceback=""))  # The traceback has made the request too large.
            elif isinstance(error, HoltError) and error.status in (400, 413) and outcome.has_result():
                self._report(lease, self._without_result(lease, f"the member has refused it: {error}"))
            elif error:
                self._warn(f"job {lease.job.id} may run again: {error}")
            elif not (answer.result() or lease.job.signal.is_set()):
                self._warn(f"job {lease.job.id} was canceled, or may run again: its lease had ended before the {outcome.verb}")
            self._notify()

    def _submit(self, lease: _Claim, step: Step) -> Future[Any]:
        """The answer says whether the lease still held. A repeat does no harm, so these requests need no Idempotency-Key.

        A result that waits for room gets requests of its own, so that it blocks no other outcome.
        """
        is_alone = lease.lacks_room and step.verb == "ack"

        def goes_on(error: HoltError, _have_all_failed: bool) -> bool:
            return is_alone or step.verb != "ack" or error.code != "full"

        def send(items: list[tuple[str, str]], _goes_on: object) -> list[bool]:
            leases, results = [text for text, _ in items], [result for _, result in items]
            fields = ['"leases":' + encode(leases), step.fields]
            if step.traceback:
                fields.append('"traceback":' + step.traceback)
            if any(result != "null" for result in results):
                fields.append(f'"{step.result_field}":[' + ",".join(results) + "]")
            joined = ",".join(filter(None, fields))
            silence = min(SILENCE, lease.visibility / 4)
            try:
                answer = None
                reserver = self._reserver
                if step.verb == "ack" and isinstance(reserver, _Lease) and reserver.text == leases[0]:
                    answer = self._ack_and_reserve(reserver, joined)
                if answer is None:
                    answer = self._client._post(f"{self._path}/{step.verb}", "{" + joined + "}", silence=silence, goes_on=goes_on)
                lost = set(answer["lost"])
            except HoltError as error:
                if error.code != "fenced":
                    raise
                lost = set(leases)
            return [text not in lost for text in leases]

        key = lease.text if is_alone else step.verb + step.fields + step.result_field + step.traceback
        return self._batches.add(key, (lease.text, step.result), len(step.result), send, Future())


class AsyncWorker:
    """A worker whose handlers are tasks of the loop that has started it."""

    def __init__(self, client: Members, queue: str, handler: Handler, options: Options) -> None:
        try:
            loop = asyncio.get_running_loop()
        except RuntimeError:
            raise HoltError("invalid", "work() of an AsyncClient needs a running loop; call it in a coroutine, or use connect()") from None
        host = asyncio.Task(self._accompany(), loop=loop)  # The loop's factory might start it at once, before there is a worker.
        try:
            self._worker = Worker(client, queue, handler, options, host)
        except BaseException:
            host.cancel()
            raise
        host.add_done_callback(lambda _: self._worker._stop())

    async def close(self) -> None:
        """Like Worker.close."""
        self._worker._stop()
        await self._accompany()

    async def wait(self) -> None:
        """Like Worker.wait. Canceling the wait does not stop the worker."""
        await self._worker._wait(ASYNCIO)

    async def _accompany(self) -> None:
        while not self._worker._ended.is_set():
            await asyncio.sleep(TICK)
        _signals.release()
