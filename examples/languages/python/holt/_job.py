"""A job, and the outcomes that it can have."""

import threading
import traceback
from contextlib import suppress
from typing import Any, NamedTuple, NoReturn

from ._arguments import Duration, seconds_of
from ._errors import HoltError
from ._tracing import Carrier, JobSpan
from ._values import encode

_TRACEBACK_MAX = 16000  # Bytes that a member keeps.
_PART_MAX = 2000  # Characters of one frame or message.


class Step(NamedTuple):
    """An operation on a lease. `fields` is JSON text without its braces, and `result` and `traceback` are JSON text."""

    verb: str
    fields: str = ""
    result: str = "null"
    result_field: str = "results"
    traceback: str = ""

    def has_result(self) -> bool:
        return self.result != "null" and self.result_field != "not_kept"


def _encode_text(text: str) -> str:
    return encode(text.replace("\0", " ").encode(errors="replace").decode())


def _traceback_of(error: BaseException) -> str:
    """A text that is too long loses its middle: it begins with the first cause, and ends with the error itself."""
    parts = [part if len(part) <= _PART_MAX else part[:_PART_MAX] + "...\n" for part in traceback.format_exception(error)]
    whole, half = "".join(parts).encode(errors="replace"), _TRACEBACK_MAX // 2 - 10
    if len(whole) > _TRACEBACK_MAX:
        whole = whole[:half] + b"\n...\n" + whole[-half:]
    return whole.decode(errors="ignore").rstrip()


def failure(verb: str, why: object, error: object = None) -> Step:
    """If `error` is an exception, the step has its traceback."""
    step = Step(verb, '"error":' + _encode_text(str(why)[:4000]))
    if isinstance(error, BaseException):
        with suppress(Exception):  # An attribute of the exception has raised.
            return step._replace(traceback=_encode_text(_traceback_of(error)))
    return step


def not_kept(why: str) -> Step:
    """The ack of a job whose result cannot be sent."""
    return Step("ack", result=_encode_text(why[:_PART_MAX]), result_field="not_kept")


def _checked_delay(name: str, delay: Duration) -> float:
    seconds = seconds_of(delay)
    if isinstance(seconds, bool) or not isinstance(seconds, int | float) or not 0 <= seconds <= 365 * 86400:
        raise HoltError("invalid", f"{name} takes seconds from 0 to a year, not {delay!r}")
    return float(seconds)


GIVE_BACK = Step("snooze", '"seconds":0')


class Job:
    """What a handler gets. `signal` is set when the job has been taken from the handler, whose outcome then means nothing."""

    def __init__(self, fields: dict[str, Any]) -> None:
        self.id: str = fields["id"]
        self.body: Any = fields["body"]
        self.key: str | None = fields.get("key")
        self.tenant: str | None = fields.get("tenant")
        self.attempts: int = fields["attempts"]
        self.fence: int = fields["fence"]
        self.unique_key: str = fields["unique_key"]
        self.error: str | None = fields.get("error")
        self.signal = threading.Event()
        self._outcome: Step | None = None
        self._carrier: Carrier = {name: fields[name] for name in ("traceparent", "tracestate") if name in fields}
        self._span: JobSpan | None = None

    @property
    def idempotency_key(self) -> NoReturn:
        """It raises, so that no request goes out without a key. An AttributeError would let `getattr` return its default."""
        raise HoltError("invalid", "a job has no idempotency_key; give job.unique_key to other systems, or use job.id within one queue")

    def snooze(self, seconds: Duration) -> None:
        """When the handler has ended, the job waits so long and comes again. No attempt is spent."""
        seconds = _checked_delay("snooze", seconds)
        self._outcome = Step("snooze", f'"seconds":{seconds}')

    def nack(self, *, error: object = None, delay: Duration | None = None) -> None:
        """When the handler has ended, this attempt has failed. The next one, if any is left, comes after `delay` or the queue's backoff."""
        step = Step("nack") if error is None else failure("nack", error, error)
        if delay is not None:
            seconds = _checked_delay("`delay`", delay)
            step = step._replace(fields=",".join(filter(None, [step.fields, f'"delay":{seconds}'])))
        self._outcome = step
        self._fail_span("its handler has called nack" if error is None else error)

    def fail(self, why: object) -> None:
        """When the handler has ended, the job becomes a dead letter, whatever attempts it has left."""
        self._outcome = failure("fail", why, why)
        self._fail_span(why)

    def _fail_span(self, why: object) -> None:
        if self._span:
            self._span.fail(why)
