"""Jobs and workflows of a holt cluster, over its HTTP API. The manual is docs/use/languages.md; holt.mjs has the same names and behaviour.

Client sends requests, and repeats them at the next member. Queue puts jobs and waits for results. Worker holds leases, and runs a
handler in threads. Workflow starts and steers runs. Any thread may use these objects. Times are seconds.
"""

from __future__ import annotations

import atexit
import http.client
import inspect
import json
import logging
import math
import os
import random
import signal
import socket
import ssl
import sys
import threading
import time
import uuid
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from queue import SimpleQueue
from types import FrameType
from typing import Any, Literal, NamedTuple, NotRequired, TypedDict, cast
from urllib.parse import SplitResult, quote, urlencode, urlsplit

__all__ = [
    "Client", "HoltError", "Job", "Queue", "Run", "RunCounts", "RunState", "RunSummary", "RunStep", "Worker", "Workflow", "connect",
]

_PATIENCE = 2.0  # a member that is silent for so long is left; it doubles with each round through the members
_POLL = 1.0  # a long poll for jobs; a stop waits for its answer, which may hold leases
_SIGNAL_TICK = 0.25  # A signal that reaches another thread is handled only when the main thread wakes.
_TICK = 0.05  # between two looks at the leases
_WATCH_PAUSE = 0.2  # A job that has run so long is watched for a cancel; also the least time between two such polls.
_WATCH_WAIT = 5.0
_WATCH_MAX = 10000
_LEAVING = 10.0  # the most that a stop waits for the cluster, after `drain`
_ECHO = 0.5  # a signal that comes again so soon is the same one, sent to the process and to its group
_BATCH_MAX = 1000
_BATCH_BYTES = 512 * 1024

_log = logging.getLogger("holt")
_now = time.monotonic


class HoltError(Exception):
    """`code` is one of holt's error codes, or "failed" for a job or run; `status` is that of HTTP, or 0 if no member has refused it."""

    def __init__(self, code: str, message: str, status: int = 0) -> None:
        super().__init__(code, message, status)
        self.code, self.message, self.status = code, message, status

    def __str__(self) -> str:
        return self.message


def _encode(value: object) -> str:
    return json.dumps(value, separators=(",", ":"), allow_nan=False)


def _start(target: Callable[[], object]) -> None:
    threading.Thread(target=target, name="holt", daemon=True).start()


# --- Requests ---------------------------------------------------------------------------------------------------------


_GoesOn = Callable[[HoltError, bool], bool]


def _member(url: str) -> SplitResult:
    member = urlsplit(url.strip().rstrip("/"))
    if member.scheme not in ("http", "https") or not member.hostname:
        raise HoltError("invalid", f"'{url}' is not the URL of a member; write it as http://127.0.0.1:8080")
    return member


def _refusal(status: int, text: bytes) -> HoltError:
    try:
        answer = json.loads(text)
        code, message = answer.get("code"), answer["error"]
    except (ValueError, KeyError, AttributeError):
        code, message = None, f"the answer, with status {status}, is not one of holt's API"
    if status == 401:
        message += "; check the `token` of connect(), or HOLT_TOKEN"
    elif status == 413 and not code:
        code, message = "too_large", message + "; send less, or raise the member's max_body_bytes"
    elif status < 500 and status not in (408, 429) and not code:
        code, message = "invalid", message + "; check the URL, and that the member runs with --api"
    return HoltError(code or "unreachable", message, status)


def _is_transient(error: HoltError) -> bool:
    return error.code == "unreachable" or (error.status in (0, 500, 503, 504) and error.code not in ("tls", "wrong_version"))


class Client:
    """The members of one cluster. It connects when it is first used."""

    def __init__(
        self, urls: str | Sequence[str] = (), *, token: str | None = None, ca: str | None = None, timeout: float = 30
    ) -> None:
        """The defaults are HOLT_URL (URLs with commas between), HOLT_TOKEN and HOLT_CA (a PEM file). `timeout` limits each request."""
        urls = urls or os.getenv("HOLT_URL") or "http://127.0.0.1:8080"
        token = token or os.getenv("HOLT_TOKEN")
        self.timeout = timeout
        self._members = [_member(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
        self._current = 0
        self._headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token.strip()}"} if token else {})
        has_tls = any(member.scheme == "https" for member in self._members)
        self._tls = ssl.create_default_context(cafile=ca or os.getenv("HOLT_CA")) if has_tls else None
        self._idle: dict[tuple[int, SplitResult], deque[http.client.HTTPConnection]] = {}  # by process, because of fork

    def queue(self, name: str) -> Queue:
        return Queue(self, name)

    def workflow(self, name: str) -> Workflow:
        return Workflow(self, name)

    def workflows(self) -> list[RunCounts]:
        """The open runs of each workflow that the token may read."""
        return list(self.request("GET", "/workflows")["workflows"])

    def request(
        self, method: str, path: str, fields: Mapping[str, Any] | str | None = None, *, once: bool = True, patience: float = _PATIENCE,
        goes_on: _GoesOn | None = None,
    ) -> Any:
        """Any operation of the API, by its path below /v1; `fields` may be JSON text.

        The request goes from member to member until one answers. `once` gives a write an Idempotency-Key. Each member has
        `patience` seconds, besides the `wait` or `timeout` among the fields. `goes_on` is asked before each repeat, with the error
        so far and whether all members have failed.
        """
        given = fields if isinstance(fields, Mapping) else {}
        wait = (given.get("wait") or 0) + (given.get("timeout") or 0)
        headers, body = dict(self._headers), None
        if method in ("POST", "PUT", "PATCH"):
            body = (fields if isinstance(fields, str) else _encode(dict(given))).encode()
        elif given:
            path += "?" + urlencode({k: v if isinstance(v, str) else _encode(v) for k, v in given.items() if v is not None})
        if once and method != "GET":
            headers["Idempotency-Key"] = str(uuid.uuid4())
            headers["Idempotency-TTL"] = str(math.ceil(min(3600, max(300, 2 * (self.timeout + wait)))))
        return self._insist(partial(self._exchange, method, path, body, headers), wait, patience, goes_on)

    def close(self) -> None:
        """Close the idle connections."""
        for idle in list(self._idle.values()):
            self._discard(idle)

    def _insist(self, exchange: Callable[[SplitResult, float], Any], wait: float, patience: float, goes_on: _GoesOn | None) -> Any:
        deadline, count = _now() + wait + self.timeout, len(self._members)
        errors: dict[int, HoltError] = {}
        index, tries, may_have_run = self._current, 0, False
        while True:
            try:
                return exchange(self._members[index], max(_TICK, min(wait + patience, deadline - _now())))
            except HoltError as error:
                if error.code != "tls" and not _is_transient(error):
                    raise
                errors[index], may_have_run = error, may_have_run or error.code == "unknown" or error.status in (500, 502, 504)
            if self._current == index:
                self._current = (index + 1) % count
            is_untrusted = sum(each.code == "tls" for each in errors.values()) == count
            reasons = "; ".join(f"{self._members[i].geturl()}: {each}" for i, each in errors.items())
            if may_have_run:
                failure = HoltError("unknown", f"no member has confirmed the request, which may have been done ({reasons})")
            else:
                failure = HoltError(errors[index].code, f"no member has taken the request ({reasons})")
            if is_untrusted or _now() >= deadline or (goes_on and not goes_on(failure, len(errors) == count)):
                raise failure
            index, tries = self._current, tries + 1
            if tries % count == 0:
                patience *= 2
                time.sleep(min(1, _TICK * tries) * random.uniform(0.5, 1))

    def _exchange(self, method: str, path: str, body: bytes | None, headers: dict[str, str], member: SplitResult, seconds: float) -> Any:
        idle = self._idle.setdefault((os.getpid(), member), deque())
        try:
            connection = idle.pop()
        except IndexError:
            connection = self._dial(member, seconds)
        try:
            connection.sock.settimeout(seconds)
            with suppress(BrokenPipeError, ConnectionResetError):  # a member refuses a large body before its end
                connection.request(method, f"{member.path}/v1{path}", body, headers)
            response = connection.getresponse()
            text = response.read()
        except (OSError, http.client.HTTPException) as error:
            connection.close()
            self._discard(idle)
            raise HoltError("unknown", str(error)) from None
        if connection.sock:
            idle.append(connection)
        if response.status == 200:
            with suppress(ValueError):
                return json.loads(text)
        raise _refusal(response.status, text)

    def _dial(self, member: SplitResult, seconds: float) -> http.client.HTTPConnection:
        connection = (
            http.client.HTTPSConnection(member.netloc, timeout=seconds, context=self._tls)
            if member.scheme == "https"
            else http.client.HTTPConnection(member.netloc, timeout=seconds)
        )
        try:
            connection.connect()
        except ssl.SSLCertVerificationError as error:
            raise HoltError("tls", f"{error.verify_message}; give connect() the authority's file as `ca`, or set HOLT_CA") from None
        except OSError as error:
            raise HoltError("unreachable", f"{error}; check the URL, and that the member runs with --http and --api") from None
        return connection

    @staticmethod
    def _discard(idle: deque[http.client.HTTPConnection]) -> None:
        with suppress(IndexError):
            while True:
                idle.pop().close()


connect = Client


class _Call(NamedTuple):
    item: Any
    size: int
    future: Future[Any]


class _Batches:
    """Calls of one key share requests: one request is under way, and the calls that come meanwhile form the next, in their order."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._waiting: dict[tuple[int, str], deque[_Call]] = {}  # by process, because of fork

    def add(self, key: str, item: Any, size: int, send: Callable[[list[Any]], list[Any]]) -> Future[Any]:
        """`send` takes items, and returns an answer for each."""
        call, place = _Call(item, size, Future()), (os.getpid(), key)
        with self._lock:
            is_first = place not in self._waiting
            self._waiting.setdefault(place, deque()).append(call)
        if is_first:
            _start(partial(self._drain, place, send))
        return call.future

    def _drain(self, place: tuple[int, str], send: Callable[[list[Any]], list[Any]]) -> None:
        while True:
            with self._lock:
                waiting = self._waiting[place]
                if not waiting:
                    del self._waiting[place]
                    return
                calls = [waiting.popleft()]
                size = calls[0].size
                while waiting and len(calls) < _BATCH_MAX and (size := size + waiting[0].size) <= _BATCH_BYTES:
                    calls.append(waiting.popleft())
            self._send(calls, send)

    def _send(self, calls: list[_Call], send: Callable[[list[Any]], list[Any]]) -> None:
        try:
            answers = send([call.item for call in calls])
        except Exception as error:
            if len(calls) > 1 and isinstance(error, HoltError) and (error.status in (400, 413) or error.code == "wrong_version"):
                self._send(calls[: len(calls) // 2], send)  # nothing has changed: find the call that is at fault
                self._send(calls[len(calls) // 2 :], send)
            else:
                for call in calls:
                    call.future.set_exception(error)
        else:
            for call, answer in zip(calls, answers, strict=True):
                call.future.set_result(answer)


# --- Queues -----------------------------------------------------------------------------------------------------------


class Queue:
    def __init__(self, client: Client, name: str) -> None:
        self.client, self.name = client, name
        self._path = "/queues/" + quote(name, safe="")
        self._batches = _Batches()

    def put(
        self,
        body: Any,
        *,
        id: str | None = None,
        key: str | None = None,
        tenant: str | None = None,
        priority: int | None = None,
        delay: float | None = None,
        at: float | None = None,
    ) -> str:
        """Put a job, and return its id once the cluster has the job. An `id` that the queue has, or remembers, is not put again."""
        fields = {"body": body, "id": id, "key": key, "tenant": tenant, "priority": priority, "delay": delay, "at": at}
        text = _encode({name: value for name, value in fields.items() if value is not None})
        return str(self._batches.add("put", text, len(text), self._put).result())

    def result(self, id: str, *, wait: float = 0) -> Any:
        """What the job's handler has returned. Raises "failed" for a dead or canceled job, "timeout" after `wait`, or "not_found"."""
        deadline = _now() + wait
        while True:
            fields = {"ids": [id], "wait": max(0, min(_POLL, deadline - _now()))}
            results = self.client.request("POST", self._path + "/results", fields, once=False)["results"]
            if not results:  # the member stops or reloads
                time.sleep(_TICK)
                continue
            found, job = results[0], f"job '{id}' of queue '{self.name}'"
            if found["state"] == "done" and "error" in found:
                raise HoltError("not_kept", f"{job} is done, but {found['error']}")
            if found["state"] == "done":
                return found.get("result")
            if found["state"] == "failed":
                raise HoltError("failed", f"{job} has failed: {found.get('error')}")
            if found["state"] == "unknown":
                why = "the queue keeps no results: it has no option `keep`"
                if keep := found.get("keep"):
                    why = f"none with this id has ended in the last {keep:.10g} s"
                raise HoltError("not_found", f"there is no {job}, and {why}")
            if _now() >= deadline:
                raise HoltError("timeout", f"{job} has not ended within {wait:g} s; give a longer `wait`, and check that a worker runs")

    def work(
        self,
        handler: Callable[[Job], Any],
        *,
        workers: int = 1,
        drain: float = 5,
        visibility: float | None = None,
        timeout: float | None = None,
        name: str | None = None,
    ) -> Worker:
        """Run `handler` for each job, `workers` at a time. It returns the job's result; if it raises, the job is tried again.

        A stop gives handlers `drain` seconds. `visibility` and `timeout` replace the queue's options. `name` shows as a job's holder.
        """
        if not callable(handler) or inspect.iscoroutinefunction(handler):
            raise HoltError("invalid", "the handler is a plain function of a job; for a coroutine, call asyncio.run() inside one")
        if not isinstance(workers, int) or workers < 1:
            raise HoltError("invalid", f"`workers` is a whole number above 0, not {workers!r}")
        return Worker(self, handler, workers, drain, visibility, timeout, name or f"{socket.gethostname()[:48]}:{os.getpid()}")

    def _put(self, jobs: list[str]) -> list[Any]:
        return list(self.client.request("POST", self._path + "/jobs", '{"jobs":[' + ",".join(jobs) + "]}")["ids"])


# --- Workflows --------------------------------------------------------------------------------------------------------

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


class RunStep(TypedDict):
    name: str
    kind: Literal["step", "txn", "sleep", "wait", "child", "job", "each", "undo"]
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


class RunPage(TypedDict):
    runs: list[RunSummary]
    has_more: bool
    cursor: NotRequired[str]


class Run(RunSummary):
    held_by: NotRequired[dict[str, str]]
    key: NotRequired[str]
    priority: NotRequired[int]
    is_trimmed: NotRequired[bool]
    workflow: str
    version: NotRequired[int]
    input: NotRequired[Any]
    result: NotRequired[Any]
    attempts: NotRequired[int]
    is_canceled: NotRequired[bool]
    parent: NotRequired[dict[str, str]]
    inbox: list[dict[str, Any]]
    steps: list[RunStep]


class Workflow:
    """The runs of a workflow, whose function is written in Lua. A call for an unknown run raises "not_found", except `get`."""

    def __init__(self, client: Client, name: str) -> None:
        self.client, self.name = client, name
        self._path = "/workflows/" + quote(name, safe="")

    def start(
        self,
        id: str,
        input: Any = None,
        *,
        key: str | None = None,
        tenant: str | None = None,
        priority: int | None = None,
        delay: float | None = None,
        at: float | None = None,
    ) -> bool:
        """Start a run. False: a run with this id is open or kept."""
        return bool(self._ask("POST", "runs", run=id, input=input, key=key, tenant=tenant, priority=priority, delay=delay, at=at)["is_new"])

    def signal(self, id: str, name: str, value: Any = None, *, signal_id: str | None = None) -> bool:
        """Put a signal into the inbox of a run, unless one of its last 100 signals had this `signal_id`. False: the run has ended."""
        return bool(self._ask("POST", "signal", run=id, signal=name, value=value, signal_id=signal_id)["is_open"])

    def cancel(self, id: str, *, reason: str | None = None, force: bool = False) -> bool:
        """Have a run undo its steps and end; with `force` it ends at once. False: it has ended before."""
        return bool(self._ask("POST", "cancel", run=id, reason=reason, force=force)["is_open"])

    def cancel_all(self, *, tenant: str | None = None, state: str | None = None, reason: str | None = None, force: bool = False) -> int:
        """Cancel the open runs of a tenant, or in a state; the state "open" selects all. Returns how many."""
        return self._steer("cancel_page", tenant=tenant, state=state, reason=reason, force=force)

    def retry_all(self, *, tenant: str | None = None, state: Literal["stuck", "failing"] = "stuck", skip: str | None = None) -> int:
        """Let the stuck or failing runs go on now; with `skip`, those that have this record, which the code lacks. Returns how many."""
        return self._steer("retry_page", tenant=tenant, state=state, skip=skip)

    def retry(self, id: str | None = None, *, skip: str | None = None) -> int:
        """Let a stuck run go on; without an id, all of them. Returns how many. Raises "not_found" for a run that is not stuck."""
        if id is None and skip is not None:
            return self.retry_all(skip=skip)
        return int((self._ask("POST", "retry_all") if id is None else self._ask("POST", "retry", run=id, skip=skip))["count"])

    def result(self, id: str, *, wait: float = 0) -> Any:
        """What the run has returned. Raises "failed", "canceled", "stuck", or "timeout" after `wait`."""
        deadline, run = _now() + wait, f"run '{id}' of workflow '{self.name}'"
        while True:
            found = self._ask("GET", "result", run=id, wait=round(max(0, min(_POLL, deadline - _now())), 3))
            if found["state"] == "done":
                return found.get("result")
            if words := {"failed": "has failed", "canceled": "was canceled", "stuck": "is stuck"}.get(found["state"]):
                raise HoltError(found["state"], f"{run} {words}: {found.get('error')}")
            if _now() >= deadline:
                raise HoltError("timeout", f"{run} has not ended within {wait:g} s; give a longer `wait`, and see with `get` why it waits")
            time.sleep(_TICK)  # a member that stops or reloads ends each poll at once

    def get(self, id: str) -> Run | None:
        """A run with its steps, or None."""
        try:
            return cast(Run, self._ask("GET", "run", run=id))
        except HoltError as error:
            if error.code != "not_found":
                raise
            return None

    def runs(self, *, state: RunState | Literal["failing"] | None = None, tenant: str | None = None, count: int = 100) -> list[RunSummary]:
        """The first `count` open runs, or those of one state and tenant."""
        runs: list[RunSummary] = []
        after = None
        while True:
            page = self.page(state=state, tenant=tenant, after=after, count=min(count - len(runs), 1000))
            runs += page["runs"]
            after = page.get("cursor")
            if len(runs) >= count or not (page["has_more"] and after):
                return runs

    def page(
        self, *, state: RunState | Literal["failing"] | None = None, tenant: str | None = None, after: str | None = None, count: int = 100
    ) -> RunPage:
        """At most 1,000 runs of the same list. Give its `cursor` as `after` for the next page."""
        return cast(RunPage, self._ask("GET", "runs", state=state, tenant=tenant, after=after, count=count))

    def _steer(self, verb: str, **fields: Any) -> int:
        count, after = 0, None
        while True:
            try:
                page = self._ask("POST", verb, after=after, **fields)
            except HoltError as error:
                if count == 0:
                    raise
                raise HoltError("unknown", f"{count} runs were changed, and then: {error}; call again for the rest") from error
            count, after = count + page["count"], page.get("cursor")
            if not page["has_more"]:
                return count

    def _ask(self, method: str, verb: str, **fields: Any) -> Any:
        """A cancel or retry may be repeated, and works without an Idempotency-Key while the cluster's state is full."""
        return self.client.request(method, f"{self._path}/{verb}", fields, once=verb in ("runs", "signal"))


# --- Workers ----------------------------------------------------------------------------------------------------------


class _Step(NamedTuple):
    """An operation on a lease. `fields` is JSON text without its braces, and `result` is JSON text."""

    verb: str
    fields: str = ""
    result: str = "null"


def _failure(verb: str, why: object) -> _Step:
    return _Step(verb, '"error":' + _encode(str(why)[:4000].replace("\0", " ").encode(errors="replace").decode()))


_GIVE_BACK = _Step("snooze", '"seconds":0')


class Job:
    """What a handler gets. `signal` is set when the job has been taken from the handler, whose outcome then means nothing."""

    def __init__(self, fields: dict[str, Any]) -> None:
        self.id: str = fields["id"]
        self.body: Any = fields["body"]
        self.key: str | None = fields.get("key")
        self.tenant: str | None = fields.get("tenant")
        self.attempts: int = fields["attempts"]
        self.fence: int = fields["fence"]
        self.idempotency_key: str = fields.get("idempotency_key", self.id)
        self.error: str | None = fields.get("error")
        self.signal = threading.Event()
        self._outcome: _Step | None = None

    def snooze(self, seconds: float) -> None:
        """When the handler has ended, the job waits so long and comes again. No attempt is spent."""
        if not isinstance(seconds, (int, float)) or not 0 <= seconds <= 365 * 86400:
            raise HoltError("invalid", f"snooze takes seconds from 0 to a year, not {seconds!r}")
        self._outcome = _Step("snooze", f'"seconds":{seconds}')

    def fail(self, why: object) -> None:
        """When the handler has ended, the job becomes a dead letter, whatever attempts it has left."""
        self._outcome = _failure("fail", why)


class _Lease:
    def __init__(self, fields: dict[str, Any], visibility: float, timeout: float | None, has_result: bool) -> None:
        self.text: str = fields["lease"]
        self.job = Job(fields)
        self.visibility, self.timeout, self.has_result = visibility, timeout, has_result
        self.began = self.renewed = _now()
        self.due = self.renewed + (timeout or math.inf)
        self.is_renewing = False


class Worker:
    """One thread reserves jobs for idle handlers, one renews leases, and one watches them. A lease is `_held` until it has an outcome."""

    def __init__(
        self, queue: Queue, handler: Callable[[Job], Any], workers: int, drain: float, visibility: float | None, timeout: float | None,
        name: str,
    ) -> None:
        self._queue, self._handler, self._workers, self._drain, self._timeout = queue, handler, workers, drain, timeout
        self._reserve = {"wait": _POLL, "visibility": visibility, "worker": name}
        self._batches = _Batches()
        self._inbox: SimpleQueue[_Lease | None] = SimpleQueue()
        self._changed = threading.Condition()  # guards the next five
        self._held: set[_Lease] = set()
        self._revoked: set[_Lease] = set()  # of canceled jobs whose handlers still run
        self._running = 0  # handlers
        self._reporting = 0  # outcomes that the cluster has not confirmed
        self._cut_at = math.inf  # the end of `drain`, once the worker stops
        self._is_taking = True
        self._watch_at = 0.0  # the earliest time of the next poll for cancels
        self._is_cut_off = False  # a warning has said that no member answers
        self._ended = threading.Event()
        self._error: Exception | None = None
        _enlist(self)
        for target in [self._run] * workers + [self._take, self._keep]:
            _start(target)

    def close(self) -> None:
        """Take no more jobs, give the handlers `drain` seconds, and give the other jobs back without spending an attempt."""
        self._stop()
        self._ended.wait()

    def wait(self) -> None:
        """Wait until the worker has stopped. Raises the error that has stopped it, such as a refused token."""
        while not self._ended.wait(_SIGNAL_TICK):
            pass
        if self._error:
            raise self._error

    def _stop(self) -> None:
        with self._changed:
            self._cut_at = min(self._cut_at, _now() + self._drain)
            self._changed.notify_all()

    def _is_stopping(self) -> bool:
        return self._cut_at < math.inf

    def _warn(self, text: str, error: BaseException | None = None) -> None:
        _log.warning("holt: queue '%s': %s", self._queue.name, text, exc_info=error)

    def _room(self) -> int:
        return min(self._workers - self._running, 2 * self._workers - self._running - self._reporting, _BATCH_MAX)

    def _take(self) -> None:
        while True:
            with self._changed:
                self._changed.wait_for(lambda: self._is_stopping() or self._room() > 0)
                if self._is_stopping():
                    self._is_taking = False
                    return
                fields = self._reserve | {"count": self._room()}
            try:
                answer = self._queue.client.request("POST", self._queue._path + "/reserve", fields, once=False, goes_on=self._goes_on)
                self._is_cut_off = False
                if answer["jobs"]:
                    self._admit(answer)
                else:
                    time.sleep(0.01)  # a member that stops or reloads ends each poll at once
            except Exception as error:
                if self._is_stopping():
                    continue
                self._warn(f"no job is taken: {error}")
                if not (isinstance(error, HoltError) and (_is_transient(error) or error.code == "codec")):  # one job's body
                    self._error = error
                    self._stop()

    def _goes_on(self, error: HoltError, have_all_failed: bool) -> bool:
        if have_all_failed and not self._is_cut_off:
            self._is_cut_off = True
            self._warn(f"the worker keeps trying: {error}")
        return not self._is_stopping()

    def _admit(self, answer: dict[str, Any]) -> None:
        with self._changed:
            for fields in answer["jobs"]:
                lease = _Lease(fields, answer["visibility"], self._timeout or answer.get("timeout"), "keeps_results" in answer)
                self._held.add(lease)
                if self._is_stopping():
                    self._end(lease, _GIVE_BACK)
                else:
                    self._running += 1
                    self._inbox.put(lease)
            self._changed.notify_all()

    def _run(self) -> None:
        while lease := self._inbox.get():
            outcome = _GIVE_BACK if lease.job.signal.is_set() else self._call(lease)
            with self._changed:
                self._running -= 1
                self._let_go(lease)
                self._end(lease, outcome)
                self._changed.notify_all()

    def _call(self, lease: _Lease) -> _Step:
        job = lease.job
        try:
            result = self._handler(job)
        except BaseException as error:  # also sys.exit(), which would end only this thread
            if not job.signal.is_set():
                self._warn(f"job {job.id} has failed", error)
            return job._outcome or _failure("nack", f"{type(error).__name__}: {error}")
        try:
            return job._outcome or _Step("ack", result=_encode(result))  # The queue may have got `keep` meanwhile.
        except Exception as error:
            return _failure("fail", f"its result is no JSON value: {error}") if lease.has_result else _Step("ack", result="null")

    def _keep(self) -> None:
        with self._changed:
            while (self._is_taking or self._held or self._revoked or self._reporting) and _now() < self._cut_at + _LEAVING:
                for lease in list(self._held):
                    self._tend(lease)
                if _now() >= self._cut_at:
                    for lease in list(self._revoked):
                        self._let_go(lease)
                self._changed.wait_for(lambda: self._held or self._is_stopping())
                self._changed.wait_for(lambda: False, _TICK)
            if self._reporting:
                self._warn(f"the cluster has not confirmed the end of {self._reporting} jobs; they come again when their leases end")
        for _ in range(self._workers):
            self._inbox.put(None)
        _workers.discard(self)
        self._ended.set()

    def _tend(self, lease: _Lease) -> None:
        now = _now()
        if now >= self._cut_at:
            self._cancel(lease, _GIVE_BACK, "is given back, because the worker stops")
        elif now >= lease.due:
            why = f"did not end within {lease.timeout:g} s (option 'timeout')"
            self._cancel(lease, _failure("nack", "it " + why), why)
        elif now >= lease.renewed + lease.visibility:
            self._cancel(lease, _GIVE_BACK, "has a lease that was not renewed in time; another worker may have the job")
        elif now >= lease.renewed + lease.visibility / 3 and not lease.is_renewing:
            lease.is_renewing = True
            self._submit(lease, _Step("extend", f'"visibility":{lease.visibility}')).add_done_callback(partial(self._renewed, lease, now))
        elif now >= max(self._watch_at, lease.began + _WATCH_PAUSE):
            self._watch_at = math.inf
            _start(partial(self._watch, {each.text: each for each in list(self._held)[:_WATCH_MAX]}))

    def _watch(self, leases: dict[str, _Lease]) -> None:
        """One long poll. The cancel of any running job ends it, so a job that begins meanwhile needs no poll of its own."""
        path, fields = self._queue._path + "/watch", {"leases": list(leases), "wait": _WATCH_WAIT}
        lost, pause = [], _WATCH_PAUSE
        try:
            lost = self._queue.client.request("POST", path, fields, once=False, goes_on=lambda *_: False)["lost"]
        except HoltError as error:
            if not _is_transient(error):  # An older member lacks the route. The next renewal finds the cancel.
                pause = _WATCH_WAIT
        with self._changed:
            self._watch_at = _now() + pause
            for text in lost:
                self._revoke(leases[text])

    def _revoke(self, lease: _Lease) -> None:
        """The cluster has ended the lease. If its time is over too, `_tend` deals with it."""
        if lease in self._held and _now() < lease.renewed + lease.visibility:
            self._revoked.add(lease)
            self._cancel(lease, None, "was canceled while it ran")

    def _let_go(self, lease: _Lease) -> None:
        """A handler or `drain` has ended. For a canceled job the cluster refuses this step, and frees its key."""
        if lease in self._revoked:
            self._revoked.remove(lease)
            self._report(lease, _GIVE_BACK)

    def _renewed(self, lease: _Lease, asked: float, answer: Future[Any]) -> None:
        with self._changed:
            lease.is_renewing = False
            if answer.exception():
                return
            if answer.result():
                lease.renewed = asked
            else:
                self._revoke(lease)

    def _cancel(self, lease: _Lease, outcome: _Step | None, why: str) -> None:
        if lease in self._held:
            self._warn(f"job {lease.job.id} {why}")
            lease.job.signal.set()
            self._end(lease, outcome)

    def _end(self, lease: _Lease, outcome: _Step | None) -> None:
        if lease in self._held:
            self._held.remove(lease)
            if outcome:
                self._report(lease, outcome)

    def _report(self, lease: _Lease, outcome: _Step) -> None:
        self._reporting += 1
        self._submit(lease, outcome).add_done_callback(partial(self._reported, lease, outcome))

    def _reported(self, lease: _Lease, outcome: _Step, answer: Future[Any]) -> None:
        error = answer.exception()
        with self._changed:
            if isinstance(error, HoltError) and _is_transient(error) and not self._ended.is_set():
                self._report(lease, outcome)
            elif isinstance(error, HoltError) and error.status in (400, 413) and outcome.result != "null":
                refused = _failure("fail", f"its result was refused: {error}")
                self._report(lease, refused if lease.has_result else _Step("ack", result="null"))
            elif error or not (answer.result() or lease.job.signal.is_set()):
                self._warn(f"job {lease.job.id} may run again: {error or 'its lease had ended before the ' + outcome.verb}")
            self._reporting -= 1
            self._changed.notify_all()

    def _submit(self, lease: _Lease, step: _Step) -> Future[Any]:
        """The answer says whether the lease still held. A repeat does no harm, so these requests need no Idempotency-Key."""

        def send(items: list[tuple[str, str]]) -> list[bool]:
            leases, results = [text for text, _ in items], [result for _, result in items]
            fields = ['"leases":' + _encode(leases), step.fields]
            if any(result != "null" for result in results):
                fields.append('"results":[' + ",".join(results) + "]")
            path, body = f"{self._queue._path}/{step.verb}", "{" + ",".join(filter(None, fields)) + "}"
            patience = min(_PATIENCE, lease.visibility / 4)
            try:
                lost = set(self._queue.client.request("POST", path, body, once=False, patience=patience)["lost"])
            except HoltError as error:
                if error.code != "fenced":
                    raise
                lost = set(leases)
            return [text not in lost for text in leases]

        return self._batches.add(step.verb + step.fields, (lease.text, step.result), len(step.result), send)


# --- The end of the process -------------------------------------------------------------------------------------------

_workers: set[Worker] = set()
_earlier_handlers: dict[int, Any] = {}


def _enlist(worker: Worker) -> None:
    _workers.add(worker)
    if threading.current_thread() is threading.main_thread() and not _earlier_handlers:
        for number in (signal.SIGTERM, signal.SIGINT):
            _earlier_handlers[number] = signal.signal(number, _on_signal)


def _on_signal(number: int, frame: FrameType | None) -> None:
    """Stop all workers, and then exit, or call the program's own handler. A second signal does not wait."""
    earlier = _earlier_handlers[number]
    signal.signal(number, lambda *_: None)
    for worker in list(_workers):
        worker._stop()
    time.sleep(_ECHO)
    while _earlier_handlers:
        signal.signal(*_earlier_handlers.popitem())
    _close_all()
    if callable(earlier) and earlier is not signal.default_int_handler:
        earlier(number, frame)
    else:
        sys.exit(0)


@atexit.register
def _close_all() -> None:
    workers = list(_workers)
    for worker in workers:
        worker._stop()
    for worker in workers:
        worker.close()


if sys.platform != "win32":
    os.register_at_fork(after_in_child=_workers.clear)  # a child has none of their threads
