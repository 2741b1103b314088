"""Sends a request from member to member, until one answers."""

import json
import math
import os
import random
import re
import ssl
import string
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, quote, urlencode

from ._arguments import Duration, seconds_of
from ._batches import Batches
from ._declarations import Declarations
from ._errors import HoltError, is_transient, refusal
from ._failures import Failures, is_unconnected
from ._hosts import Host, reason
from ._http import Address, Preview
from ._io import BLOCKING, TICK, Io, now, run
from ._polls import Polls
from ._traced_body import TracedBody, with_carrier
from ._tracing import Carrier, current_carrier
from ._values import Default, RefusedValue, encode, pack, unpack

SILENCE = 2.0  # A member that is silent for so long is left. The time doubles with each round through the members.
_WAIT_MAX = 20.0  # The API's limit for a long poll, and for the time-out of a call.
_SLOW_BYTES_PER_SECOND = 64 * 1024  # Buffers hide the progress of an upload, so it gets the time that it needs on such a link.
_METHODS_WITH_BODY = ("POST", "PUT", "PATCH")
_CONDITIONS = {"PUT": ("If-Match", "If-None-Match"), "DELETE": ("If-Match",)}  # The headers that a write of a map's entry takes.

GoesOn = Callable[[HoltError, bool], bool]
Fields = Mapping[str, Any] | str | None


class _Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    body: bytes
    wait: float  # How long a healthy member may be silent.
    preview: Preview | None = None
    traced: TracedBody | None = None  # It takes the place of `body`.


def path_of(kind: str, name: str) -> str:
    """The path of a "queue", a "workflow", a "map" or an "emitter"."""
    if not isinstance(name, str | bytes):
        raise RefusedValue("invalid", f"the name of {'an' if kind == 'emitter' else 'a'} {kind} is a text, not {name!r}")
    return f"/{kind}s/{quote(name, safe='')}"


def _split_conditions(method: str, path: str, fields: Fields) -> tuple[dict[str, str], Fields]:
    """Move the conditions of a map's write from its fields to headers. Other operations would ignore the header, but refuse the field."""
    if not isinstance(fields, Mapping) or not path.startswith("/maps/"):
        return {}, fields
    headers, rest = {}, dict(fields)
    for header in _CONDITIONS.get(method, ()):
        given = [rest.pop(name, None) for name in (header, header.lower().replace("-", "_"))]
        tags = [str(tag) for tag in given if tag is not None]
        if len(tags) > 1 or not all(re.fullmatch("[!-~]+", tag) for tag in tags):
            raise RefusedValue("invalid", f"`{header}` takes one ETag, not {' and '.join(map(repr, tags))}")
        if tags:
            headers[header] = tags[0]
    return headers, rest


def _runs_handlers(path: str) -> bool:
    """Whether the operation waits for handlers at other nodes."""
    return path.startswith("/calls/") or (path.startswith("/emitters/") and path.endswith("/publish"))


def _duration(path: str, fields: Fields) -> float:
    """The time that an operation may take at its member."""
    if isinstance(fields, str) and any(name in fields for name in ('"wait"', '"timeout"', '"holders"', '"majority"')):
        with suppress(ValueError):
            fields = json.loads(fields)
    given: dict[str, Any] = dict(parse_qsl(path.partition("?")[2])) if "?" in path else {}
    if isinstance(fields, Mapping):
        given.update(fields)
    for name in ("wait", "timeout"):
        if name in given:
            with suppress(TypeError, ValueError):  # The member reports a wrong field.
                return min(_WAIT_MAX, max(0, float(given[name])))
    return _WAIT_MAX if _runs_handlers(path) or given.get("holders") or given.get("majority") else 0


class Members:
    """The part that both kinds of client share."""

    _io: Io

    def __init__(
        self, urls: str | Sequence[str] = (), *, token: str | None = None, ca: str | None = None, timeout: Duration = 30,
        text_keys: bool = False, default: Default | None = None,
    ) -> None:
        """The defaults are HOLT_URL (URLs with commas between), HOLT_TOKEN and HOLT_CA (a PEM file). `timeout` limits each request.

        With `text_keys`, keys that are numbers or booleans are sent and received as texts. `default` converts an object that cannot be
        sent, as that of json.dumps does.
        """
        if not isinstance(text_keys, bool):
            raise HoltError("invalid", f"`text_keys` is True or False, not {text_keys!r}")
        if default is not None and not callable(default):
            raise HoltError("invalid", f"`default` is a function, such as str, not {default!r}")
        urls = urls or os.getenv("HOLT_URL") or "http://127.0.0.1:8080"
        token = token or os.getenv("HOLT_TOKEN")
        if token and not token.strip().isprintable():
            raise HoltError("invalid", "the token has a control character; give the secret alone, on one line")
        self.timeout = seconds_of(timeout)
        self._text_keys = text_keys
        self._default = default
        self._hosts = [Host(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
        self._current = 0
        self._headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token.strip()}"} if token else {})
        has_tls = any(host.url.scheme == "https" for host in self._hosts)
        self._tls = ssl.create_default_context(cafile=ca or os.getenv("HOLT_CA")) if has_tls else None
        self._batches = Batches()
        self._polls = Polls()
        self._declarations = Declarations()
        self._outage_count = 0  # The attempts that got no answer from a member.

    def _prepare(self, method: str, path: str, fields: Fields, once: bool) -> _Request:
        conditions, fields = _split_conditions(method, path, fields)
        headers, body, wait = self._headers | conditions, b"", _duration(path, fields)
        if method in _METHODS_WITH_BODY:
            body = (fields if isinstance(fields, str) else encode(pack(fields or {}, self._text_keys, self._default))).encode()
        elif fields and isinstance(fields, Mapping):
            query = {name: item if isinstance(item, str | bytes) else encode(item) for name, item in fields.items() if item is not None}
            path += ("&" if "?" in path else "?") + urlencode(query)
        if once and method != "GET":
            headers["Idempotency-Key"] = os.urandom(16).hex()
            headers["Idempotency-TTL"] = str(math.ceil(min(3600, max(300, 2 * (self.timeout + wait)))))
        return _Request(method, path, headers, body, wait + len(body) / _SLOW_BYTES_PER_SECOND)

    def _join_trace(self, request: _Request, carrier: Carrier, traced_body: str | None = None) -> _Request:
        """`carrier` goes into the headers. `traced_body` is the body with the fields of a trace."""
        request = request._replace(headers=request.headers | carrier)
        if traced_body is None:
            return request
        return request._replace(traced=TracedBody(traced_body.encode(), request.body))

    async def _request(
        self, method: str, path: str, fields: Fields = None, *, once: bool = True, patience: float = SILENCE, goes_on: GoesOn | None = None
    ) -> Any:
        """Any operation of the API, by its path below /v1; `fields` may be JSON text.

        The request goes from member to member until one answers. `once` gives a write an Idempotency-Key. A member may be silent for
        `patience` seconds, beyond the time that the operation may take. `goes_on` is asked before each repeat, with the error
        so far and whether all members have failed.
        """
        request = self._join_trace(self._prepare(method, path, fields, once), current_carrier())
        return unpack(await self._insist(self._io, lambda: request, patience, goes_on), self._text_keys)

    async def _post_with_context(self, path: str, fields: dict[str, Any]) -> Any:
        """A write whose fields have the caller's trace context too, for the cluster to store."""
        request = self._prepare("POST", path, fields, True)
        if carrier := current_carrier():
            request = self._join_trace(request, carrier, with_carrier(request.body.decode(), carrier))
        return unpack(await self._insist(self._io, lambda: request, SILENCE, None), self._text_keys)

    async def _poll(self, method: str, path: str, fields: dict[str, Any], deadline: float) -> Any:
        """One long poll, which belongs to no trace. A repeat at another member waits only for the rest of the time."""

        def prepare() -> _Request:
            wait = math.ceil(1000 * max(0, min(_WAIT_MAX, deadline - now()))) / 1000
            return self._prepare(method, path, fields | {"wait": wait}, False)

        return unpack(await self._insist(self._io, prepare, SILENCE, None), self._text_keys)

    def _post(
        self, path: str, fields: Fields, *, once: bool = False, silence: float = SILENCE, goes_on: GoesOn | None = None,
        preview: Preview | None = None, carrier: Carrier | None = None, traced_body: str | None = None,
    ) -> Any:
        """A request from one of the library's threads, whose own trace context it ignores. The caller unpacks the answer."""
        request = self._prepare("POST", path, fields, once)._replace(preview=preview)
        request = self._join_trace(request, carrier or {}, traced_body)
        return run(self._insist(BLOCKING, lambda: request, silence, goes_on))

    async def _post_on(self, io: Io, path: str, fields: Fields, goes_on: GoesOn) -> None:
        """A write that may be repeated and belongs to no trace, from the caller or from one of the library's threads."""
        request = self._prepare("POST", path, fields, False)
        await self._insist(io, lambda: request, SILENCE, goes_on)

    async def _close(self) -> None:
        """Close the idle connections."""
        for host in self._hosts:
            host.close_idle()

    async def _insist(self, io: Io, prepare: Callable[[], _Request], silence: float, goes_on: GoesOn | None) -> Any:
        """A round visits each host, and a visit tries each address of the host."""
        request, count = prepare(), len(self._hosts)
        deadline = now() + self.timeout
        latest = deadline + request.wait
        failures = Failures()
        visited: set[int] = set()
        tried: set[Address] = set()  # In this visit.
        index, visits = self._current, 0
        while True:
            host, address, began = self._hosts[index], None, now()
            try:
                address = await host.choose(io, tried)
                post = partial(self._exchange, io, request, host, address, max(TICK, min(silence, deadline - began)))
                return await (request.traced.send(post) if request.traced else post(request.body))
            except HoltError as error:
                if error.code != "tls" and not is_transient(error):
                    raise
                is_final = error.code == "timeout" or error.may_have_run  # A repeat would get the same answer.
                if is_final and request.path.startswith("/calls/"):
                    raise
                last = error
            failures.add(host, address, last)
            if last.status == 0 or last.code == "unreachable":
                self._outage_count += 1
            if last.full_queue and not failures.may_have_run:  # All members have the same queue.
                raise last
            deadline = min(latest, deadline + now() - began)  # The time that the operation may take does not count.
            if address:
                host.leave(address)
                tried.add(address)
            has_more = not tried.issuperset(host.addresses)
            if has_more and is_unconnected(last):  # As with the two addresses of localhost, this is part of one attempt to connect.
                continue
            if not has_more:
                visited.add(index)
                if self._current == index:
                    self._current = (index + 1) % count
            have_all_failed = len(visited) == count
            if have_all_failed and all(map(failures.is_untrusted, self._hosts)):
                raise failures.distrust()
            failure = failures.summary(last)
            if now() >= deadline or (goes_on and not goes_on(failure, have_all_failed)):
                raise failure
            if not has_more:
                index, visits, tried = self._current, visits + 1, set()
                if visits % count == 0:
                    silence *= 2
                    await io.sleep(min(1, TICK * visits) * random.uniform(0.5, 1))
            request = prepare()

    async def _exchange(self, io: Io, request: _Request, host: Host, address: Address, silence: float, body: bytes) -> Any:
        target = quote(f"{host.url.path}/v1{request.path}", safe=string.punctuation)
        name = host.url.netloc if host.url.netloc.isascii() else host.url.netloc.encode("idna").decode()
        lines = [f"{quote(request.method)} {target} HTTP/1.1", f"Host: {name}", "Accept-Encoding: identity"]
        lines += [f"{name}: {value}" for name, value in request.headers.items()]
        if request.method in _METHODS_WITH_BODY:
            lines.append(f"Content-Length: {len(body)}")
        head = "\r\n".join([*lines, "", ""]).encode()
        connection = await host.take(io, address, self._tls, silence)
        try:
            status, text = await connection.exchange(head + body, request.wait + silence, request.preview)
        except BaseException as error:  # After a cancel, closing ends the long poll at the member too.
            connection.close()
            if not isinstance(error, OSError):
                raise
            host.close_idle(address)
            raise HoltError("unknown", reason(error)) from None
        host.release(io, address, connection)
        if status == 200:
            with suppress(ValueError):
                return json.loads(text)
        raise refusal(status, text)
