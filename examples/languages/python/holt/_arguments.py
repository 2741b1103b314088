"""The ids and times that applications have, in the forms that the API takes."""

from collections.abc import Awaitable, Mapping
from datetime import datetime, timedelta
from numbers import Integral
from typing import Any, overload
from uuid import UUID

from ._values import RefusedValue

Id = str | int | UUID
Duration = float | timedelta
Time = float | datetime

_IDS = {"id", "job", "key", "run", "signal_id", "tenant"}
_TIMES = {"at", "before", "expires_at", "since"}
_DURATIONS = {"delay", "expires", "remember", "seconds"}
_TIME_OF_DURATION = {"delay": "at", "expires": "expires_at"}


def text_of(name: str, id: Id) -> str:
    """An integer is sent as its digits, because the API takes an integer for a job's number, which may belong to a different job."""
    if isinstance(id, str | bytes):
        return id
    if isinstance(id, UUID):
        return str(id)
    if isinstance(id, Integral) and not isinstance(id, bool):
        return str(int(id))
    advice = "; await it" if isinstance(id, Awaitable) else ""
    raise RefusedValue("invalid", f"`{name}` is a text, an integer or a UUID, not {id!r}{advice}")


@overload
def seconds_of(duration: Duration) -> float: ...
@overload
def seconds_of(duration: Duration | None) -> float | None: ...
def seconds_of(duration: Duration | None) -> float | None:
    return duration.total_seconds() if isinstance(duration, timedelta) else duration


def _timestamp_of(name: str, time: Time) -> float:
    if isinstance(time, timedelta):
        raise RefusedValue("invalid", f"`{name}` is a time, not a timedelta; add that to datetime.now(timezone.utc)")
    if not isinstance(time, datetime):
        return time
    if time.utcoffset() is None:
        why = "so it may mean UTC or the local time; give it one, as datetime.now(timezone.utc) has"
        raise RefusedValue("invalid", f"`{name}` is a datetime without a time zone, {why}")
    return time.timestamp()


def _convert(name: str, value: Any) -> Any:
    if name in _IDS:
        return text_of(name, value)
    if name in _TIMES:
        return _timestamp_of(name, value)
    if name in _TIME_OF_DURATION and isinstance(value, datetime):
        raise RefusedValue("invalid", f"`{name}` is seconds or a timedelta; give a datetime as `{_TIME_OF_DURATION[name]}`")
    return seconds_of(value) if name in _DURATIONS else value


def api_fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """The fields of a request about jobs or runs. One that is None is left out, so that its default applies."""
    return {name: _convert(name, value) for name, value in fields.items() if value is not None}


def check_names(given: Mapping[str, Any], known: Mapping[str, Any]) -> None:
    for name in given:
        if name not in known:
            raise RefusedValue("invalid", f"there is no option {name!r}; there are: {', '.join(known)}")
