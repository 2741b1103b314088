"""Joins the traces of a program that has set up an SDK of OpenTelemetry.

Such a program has imported OpenTelemetry's API, so the library takes it from `sys.modules` and imports nothing. It reads and writes
W3C Trace Context whatever the program's propagators are.
"""

import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Any, Literal

from ._errors import HoltError

Carrier = dict[str, str]  # A context as headers, or as fields of holt's API. It is empty outside a trace.

_TRACEPARENT = re.compile("00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})")
_TRACESTATE = re.compile("[ -~]{1,512}")
_STATUS_MESSAGE_MAX = 1000
# A failed job or run may have a database's message, which may quote values. holt names the database in front of it.
_DATABASE_MESSAGE = re.compile(
    r"(postgres \S*?:\d+/|postgres \S*?/.*?:\d+/|connection to server .*? failed: \S+: \w{5}|redis \S+:\d+|its store refused).+", re.DOTALL
)


class _Sdk:
    """The modules of the API, and the library's tracer."""

    def __init__(self, trace: Any, provider: Any) -> None:
        self.trace, self.provider = trace, provider
        self.context: Any = sys.modules["opentelemetry.context"]
        self.tracer = provider.get_tracer("holt")
        self.is_on = not isinstance(self.tracer, trace.NoOpTracer | trace.ProxyTracer)


_latest: _Sdk | None = None


def _sdk() -> _Sdk | None:
    """The program may set its SDK up at any time, also after it has started a worker."""
    global _latest
    trace = sys.modules.get("opentelemetry.trace")
    if trace is None:
        return None
    try:
        provider = trace.get_tracer_provider()
        if _latest is None or _latest.provider is not provider:
            _latest = _Sdk(trace, provider)
    except Exception:  # Another thread is still importing the API, or the provider that the environment names is missing.
        return None
    return _latest if _latest.is_on else None


def _carrier_of(span: Any) -> Carrier:
    context = span.get_span_context()
    if not context.is_valid:
        return {}
    carrier = {"traceparent": f"00-{context.trace_id:032x}-{context.span_id:016x}-{context.trace_flags:02x}"}
    if context.trace_state and _TRACESTATE.fullmatch(state := context.trace_state.to_header()):
        carrier["tracestate"] = state
    return carrier


def current_carrier() -> Carrier:
    sdk = _sdk()
    return _carrier_of(sdk.trace.get_current_span()) if sdk else {}


def common_carrier(carriers: Sequence[Carrier]) -> Carrier:
    """The first of the carriers if all belong to one trace, or else an empty one."""
    trace_ids = {carrier.get("traceparent", "")[3:35] for carrier in carriers}
    return carriers[0] if len(trace_ids) == 1 else {}


def _parse(sdk: _Sdk, carrier: Carrier) -> Any:
    """A context of the API that has nothing but the carrier's span."""
    trace, root = sdk.trace, sdk.context.Context()
    found = _TRACEPARENT.fullmatch(carrier.get("traceparent", ""))
    if not found:
        return root
    trace_id, span_id, flags = (int(digits, 16) for digits in found.groups())
    state = trace.TraceState.from_header([carrier.get("tracestate", "")])
    remote = trace.SpanContext(trace_id, span_id, is_remote=True, trace_flags=trace.TraceFlags(flags), trace_state=state)
    return trace.set_span_in_context(trace.NonRecordingSpan(remote), root)


def _describe_failure(why: object) -> tuple[str, str]:
    """The type and the message. What is neither an exception nor a text may be a payload, so it gets no message."""
    if isinstance(why, HoltError):
        return why.code, why.message
    if isinstance(why, BaseException):
        with suppress(Exception):  # Its method __str__ has raised.
            return type(why).__qualname__, str(why)
        return type(why).__qualname__, ""
    return "failed", why if isinstance(why, str) else ""


class JobSpan:
    """The put of a job, or one attempt at it. Any thread may end it."""

    def __init__(self, sdk: _Sdk, span: Any) -> None:
        self._sdk, self._span = sdk, span
        self._unended = [span]  # Of two threads, only one can take the item.
        self._failures: list[object] = []

    def carrier(self) -> Carrier:
        return _carrier_of(self._span)

    def identify(self, id: str) -> None:
        self._span.set_attribute("messaging.message.id", id)

    @contextmanager
    def as_current(self) -> Iterator[None]:
        """What the thread has in its context, such as the baggage of the worker's creator, stays outside."""
        context = self._sdk.context
        token = context.attach(self._sdk.trace.set_span_in_context(self._span, context.Context()))
        try:
            yield
        finally:
            context.detach(token)

    def fail(self, why: object) -> None:
        """The first failure counts."""
        self._failures.append(why)

    def end(self) -> None:
        """Later calls do nothing."""
        with suppress(Exception):  # A span processor of the program must not change the outcome of a job.
            span, trace = self._unended.pop(), self._sdk.trace
            if self._failures:
                kind, message = _describe_failure(self._failures[0])
                message = _DATABASE_MESSAGE.sub(r"\1…", message[:_STATUS_MESSAGE_MAX])
                message = message.encode(errors="replace").decode()  # OTLP takes only UTF-8.
                span.set_attribute("error.type", kind)
                span.set_status(trace.Status(trace.StatusCode.ERROR, message))
            span.end()


def _begin(operation: Literal["send", "process"], queue: str | bytes, parent: Carrier | None, more: dict[str, Any]) -> JobSpan | None:
    """Without `parent`, the span is a child of the current one."""
    sdk = _sdk()
    if not sdk:
        return None
    name = queue.decode(errors="replace") if isinstance(queue, bytes) else queue
    attributes: dict[str, str | int] = {
        "messaging.system": "holt",
        "messaging.operation.name": operation,
        "messaging.operation.type": operation,
        "messaging.destination.name": name,
    }
    attributes |= {key: value for key, value in more.items() if isinstance(value, str | int)}
    kind = sdk.trace.SpanKind.PRODUCER if operation == "send" else sdk.trace.SpanKind.CONSUMER
    context = None if parent is None else _parse(sdk, parent)
    try:
        span = sdk.tracer.start_span(f"{operation} {name}", context, kind, attributes)
    except Exception:  # A sampler or a span processor of the program must not stop the job. The parent's context is handed on.
        span = sdk.trace.NonRecordingSpan(sdk.trace.get_current_span(context).get_span_context())
    return JobSpan(sdk, span)


def begin_send(queue: str, tenant: str | None) -> JobSpan | None:
    """A child of the caller's span, or None without an SDK."""
    return _begin("send", queue, None, {"holt.tenant": tenant})


def begin_process(queue: str, parent: Carrier, id: str, attempt: int, tenant: str | None) -> JobSpan | None:
    """A child of the job's context, and never of the span in which the worker was started. None without an SDK."""
    return _begin("process", queue, parent, {"messaging.message.id": id, "holt.attempt": attempt, "holt.tenant": tenant})
