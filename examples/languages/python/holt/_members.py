"""Sends a request from member to member, until one answers."""

import json
import math
import os
import random
import ssl
import string
import uuid
from collections import deque
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple
from urllib.parse import SplitResult, parse_qsl, quote, urlencode, urlsplit

from ._batches import Batches
from ._errors import HoltError, is_transient, refusal
from ._http import Connection, Preview, dial
from ._io import BLOCKING, TICK, Io, now, run
from ._values import encode, pack, unpack

SILENCE = 2.0  # A member that is silent for so long is left. The time doubles with each round through the members.
_WAIT_MAX = 20.0  # The API's limit for a long poll, and for the time-out of a call.
_SLOW_BYTES_PER_SECOND = 64 * 1024  # Buffers hide the progress of an upload, so it gets the time that it needs on such a link.

GoesOn = Callable[[HoltError, bool], bool]
Fields = Mapping[str, Any] | str | None


class _Request(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    body: bytes
    wait: float  # How long a healthy member may be silent.
    preview: Preview | None = None


def _member(url: str) -> SplitResult:
    member = urlsplit(url.strip().rstrip("/"))
    if member.scheme not in ("http", "https") or not member.hostname:
        raise HoltError("invalid", f"'{url}' is not the URL of a member; write it as http://127.0.0.1:8080")
    return member


def _duration(path: str, fields: Fields) -> float:
    """The time that an operation may take at its member."""
    if isinstance(fields, str) and any(name in fields for name in ('"wait"', '"timeout"', '"holders"', '"majority"')):
        with suppress(ValueError):
            fields = json.loads(fields)
    given = dict(parse_qsl(path.partition("?")[2])) | dict(fields if isinstance(fields, Mapping) else {})
    for name in ("wait", "timeout"):
        with suppress(KeyError, TypeError, ValueError):  # The member reports a wrong field.
            return min(_WAIT_MAX, max(0, float(given[name])))
    return _WAIT_MAX if path.startswith("/calls/") or given.get("holders") or given.get("majority") else 0


def _reason(error: OSError) -> str:
    return str(error) or "timed out"


class Members:
    """The part that both kinds of client share."""

    _io: Io

    def __init__(
        self, urls: str | Sequence[str] = (), *, token: str | None = None, ca: str | None = None, timeout: float = 30,
        text_keys: bool = False,
    ) -> None:
        """The defaults are HOLT_URL (URLs with commas between), HOLT_TOKEN and HOLT_CA (a PEM file). `timeout` limits each request.

        With `text_keys`, keys that are numbers or booleans are sent and received as texts.
        """
        if not isinstance(text_keys, bool):
            raise HoltError("invalid", f"`text_keys` is True or False, not {text_keys!r}")
        urls = urls or os.getenv("HOLT_URL") or "http://127.0.0.1:8080"
        token = token or os.getenv("HOLT_TOKEN")
        if token and not token.strip().isprintable():
            raise HoltError("invalid", "the token has a control character; give the secret alone, on one line")
        self.timeout = timeout
        self._text_keys = text_keys
        self._members = [_member(url) for url in (urls.split(",") if isinstance(urls, str) else urls)]
        self._current = 0
        self._headers = {"Content-Type": "application/json"} | ({"Authorization": f"Bearer {token.strip()}"} if token else {})
        has_tls = any(member.scheme == "https" for member in self._members)
        self._tls = ssl.create_default_context(cafile=ca or os.getenv("HOLT_CA")) if has_tls else None
        self._idle: dict[tuple[Io, SplitResult], deque[Connection]] = {}
        self._batches = Batches()

    def _prepare(self, method: str, path: str, fields: Fields, once: bool) -> _Request:
        headers, body, wait = dict(self._headers), b"", _duration(path, fields)
        if method in ("POST", "PUT", "PATCH"):
            body = (fields if isinstance(fields, str) else encode(pack(fields or {}, self._text_keys))).encode()
            headers["Content-Length"] = str(len(body))
        elif fields and isinstance(fields, Mapping):
            query = {name: item if isinstance(item, str | bytes) else encode(item) for name, item in fields.items() if item is not None}
            path += ("&" if "?" in path else "?") + urlencode(query)
        if once and method != "GET":
            headers["Idempotency-Key"] = str(uuid.uuid4())
            headers["Idempotency-TTL"] = str(math.ceil(min(3600, max(300, 2 * (self.timeout + wait)))))
        return _Request(method, path, headers, body, wait + len(body) / _SLOW_BYTES_PER_SECOND)

    async def _request(
        self, method: str, path: str, fields: Fields = None, *, once: bool = True, patience: float = SILENCE, goes_on: GoesOn | None = None
    ) -> Any:
        """Any operation of the API, by its path below /v1; `fields` may be JSON text.

        The request goes from member to member until one answers. `once` gives a write an Idempotency-Key. A member may be silent for
        `patience` seconds, beyond the time that the operation may take. `goes_on` is asked before each repeat, with the error
        so far and whether all members have failed.
        """
        request = self._prepare(method, path, fields, once)
        return unpack(await self._insist(self._io, lambda: request, patience, goes_on), self._text_keys)

    async def _poll(self, method: str, path: str, fields: dict[str, Any], deadline: float) -> Any:
        """One long poll. A repeat at another member waits only for the rest of the time."""

        def prepare() -> _Request:
            wait = math.ceil(1000 * max(0, min(_WAIT_MAX, deadline - now()))) / 1000
            return self._prepare(method, path, fields | {"wait": wait}, False)

        return unpack(await self._insist(self._io, prepare, SILENCE, None), self._text_keys)

    def _post(
        self, path: str, fields: Fields, *, once: bool = False, silence: float = SILENCE, goes_on: GoesOn | None = None,
        preview: Preview | None = None,
    ) -> Any:
        """A request from one of the library's threads. The caller unpacks the answer."""
        request = self._prepare("POST", path, fields, once)._replace(preview=preview)
        return run(self._insist(BLOCKING, lambda: request, silence, goes_on))

    async def _close(self) -> None:
        """Close the idle connections."""
        for idle in list(self._idle.values()):
            self._discard(idle)

    async def _insist(self, io: Io, prepare: Callable[[], _Request], silence: float, goes_on: GoesOn | None) -> Any:
        request, count = prepare(), len(self._members)
        deadline = now() + self.timeout
        latest = deadline + request.wait
        errors: dict[int, HoltError] = {}
        index, tries, may_have_run = self._current, 0, False
        while True:
            began = now()
            try:
                return await self._exchange(io, request, self._members[index], max(TICK, min(silence, deadline - began)))
            except HoltError as error:
                if error.code != "tls" and not is_transient(error):
                    raise
                is_final = error.code == "timeout" or error.may_have_run  # A repeat would get the same answer.
                if is_final and request.path.startswith("/calls/"):
                    raise
                errors[index], may_have_run = error, may_have_run or error.code == "unknown" or error.status in (500, 502, 504)
            deadline = min(latest, deadline + now() - began)  # The time that the operation may take does not count.
            if self._current == index:
                self._current = (index + 1) % count
            is_untrusted = sum(each.code == "tls" for each in errors.values()) == count
            reasons = "; ".join(f"{self._members[i].geturl()}: {each}" for i, each in errors.items())
            if may_have_run:
                failure = HoltError("unknown", f"no member has confirmed the request, which may have been done ({reasons})")
            else:
                refusals = (each for each in (errors[index], *errors.values()) if each.status and each.code != "unreachable")
                failure = HoltError(next(refusals, errors[index]).code, f"no member has taken the request ({reasons})")
            if is_untrusted or now() >= deadline or (goes_on and not goes_on(failure, len(errors) == count)):
                raise failure
            index, tries = self._current, tries + 1
            if tries % count == 0:
                silence *= 2
                await io.sleep(min(1, TICK * tries) * random.uniform(0.5, 1))
            request = prepare()

    async def _exchange(self, io: Io, request: _Request, member: SplitResult, silence: float) -> Any:
        target = quote(f"{member.path}/v1{request.path}", safe=string.punctuation)
        host = member.netloc if member.netloc.isascii() else member.netloc.encode("idna").decode()
        lines = [f"{quote(request.method)} {target} HTTP/1.1", f"Host: {host}", "Accept-Encoding: identity"]
        lines += [f"{name}: {value}" for name, value in request.headers.items()]
        head = "\r\n".join([*lines, "", ""]).encode()
        idle = self._idle.setdefault((io, member), deque())
        connection = self._reuse(idle) or await self._dial(io, member, silence)
        try:
            status, text = await connection.exchange(head + request.body, request.wait + silence, request.preview)
        except BaseException as error:  # After a cancel, closing ends the long poll at the member too.
            connection.close()
            if not isinstance(error, OSError):
                raise
            self._discard(idle)
            raise HoltError("unknown", _reason(error)) from None
        idle.append(connection)
        if status == 200:
            with suppress(ValueError):
                return json.loads(text)
        raise refusal(status, text)

    async def _dial(self, io: Io, member: SplitResult, seconds: float) -> Connection:
        assert member.hostname
        context, port = (self._tls, 443) if member.scheme == "https" else (None, 80)
        try:
            return await dial(io, member.hostname, member.port or port, context, seconds)
        except ssl.SSLCertVerificationError as error:
            raise HoltError("tls", f"{error.verify_message}; give connect() the authority's file as `ca`, or set HOLT_CA") from None
        except OSError as error:
            raise HoltError("unreachable", f"{_reason(error)}; check the URL, and that the member runs with --http and --api") from None

    @staticmethod
    def _reuse(idle: deque[Connection]) -> Connection | None:
        with suppress(IndexError):
            while not (connection := idle.pop()).is_reusable():
                connection.close()
            return connection
        return None

    @staticmethod
    def _discard(idle: deque[Connection]) -> None:
        with suppress(IndexError):
            while True:
                idle.pop().close()
