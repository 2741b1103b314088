"""Values on their way to and from JSON. One that plain JSON would change travels in the twin of its field, NAME_exact."""

import base64
import inspect
import json
import math
from collections.abc import Callable, Mapping
from typing import Any

from ._errors import HoltError

_USER_FIELDS = {"body", "input", "key", "old", "payload", "result", "value", "values"}  # Inside these, NAME_exact is an ordinary name.
_SCALARS = (str, int, float, bytes, bytearray, memoryview, type(None))

Default = Callable[[Any], object]

encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False).encode


class RefusedValue(HoltError, TypeError, ValueError):
    """Programs may also catch it as they catch the errors of json.dumps."""


def _is_plain(value: object) -> bool:
    """Whether plain JSON is exact. Raises ValueError for what holt cannot hold."""
    if isinstance(value, str):
        if not value.isascii():
            value.encode()  # This refuses half of a surrogate pair.
    elif isinstance(value, int):
        if not -(2**63) <= value < 2**63:
            raise ValueError("an integer has more than 64 bits; send it as a text")
    elif isinstance(value, float):
        return math.isfinite(value)
    elif isinstance(value, dict):
        is_plain = True
        for key, item in value.items():
            if type(key) is not str or not key.isascii():  # Most keys need no call.
                is_plain &= _is_plain_key(key)
            is_plain &= _is_plain(item)
        return is_plain
    elif isinstance(value, list | tuple):
        return all([_is_plain(item) for item in value])
    elif isinstance(value, bytes | bytearray | memoryview):
        return False
    elif inspect.iscoroutine(value):
        raise ValueError("it has a coroutine; await it")
    elif value is not None:
        advice = "convert that to a dict, list, text, bytes or number, or give connect() a `default` that does, such as default=str"
        raise ValueError(f"it has an object of type {type(value).__name__}; {advice}")
    return True


def _is_plain_key(key: object) -> bool:
    if not isinstance(key, _SCALARS):
        raise ValueError(f"a dict has a key of type {type(key).__name__}; convert that to a text or a number")
    return _is_plain(key) and isinstance(key, str)


def _with_default(value: object, default: Default) -> object:
    """As in json.dumps, `default` gets no keys. It gets no coroutine either, because a text in its place would hide a missing await."""
    if isinstance(value, list | tuple):
        return [_with_default(item, default) for item in value]
    if isinstance(value, dict):
        return {key: _with_default(item, default) for key, item in value.items()}
    items = value if isinstance(value, set) else [value]
    if isinstance(value, _SCALARS) or any(map(inspect.iscoroutine, items)):
        return value
    return _with_default(default(value), default)


def _to_exact(value: object) -> object:
    if isinstance(value, bytes | bytearray | memoryview):
        return {"$bytes": base64.b64encode(bytes(value)).decode()}
    if isinstance(value, float) and not math.isfinite(value):
        return {"$float": repr(float(value))}
    if isinstance(value, list | tuple):
        return [_to_exact(item) for item in value]
    if not isinstance(value, dict):
        return value
    if all(isinstance(key, str) and not key.startswith("$") for key in value):
        return {key: _to_exact(item) for key, item in value.items()}
    if any(not isinstance(key, str | bytes | int | float) or key != key for key in value):
        raise ValueError("a key must be a text, bytes, a boolean, or a number other than NaN")
    if len({key.encode() if isinstance(key, str) else key for key in value}) < len(value):
        raise ValueError("a dict has the same key as a text and as bytes; keep one")
    pairs = [[_to_exact(key), _to_exact(item)] for key, item in value.items()]
    if all(number in value for number in range(1, len(value) + 1)) and not isinstance(pairs[0][0], bool | float):
        pairs[0][0] = {"$integer": f"{pairs[0][0]:d}"}  # This form asks holt to keep it a dict.
    return {"$pairs": pairs}


def _key_as_text(key: object) -> object:
    """A key as json.dumps writes it. Bytes have no such form."""
    return json.dumps(key) if key is None or isinstance(key, int | float) else key


def _with_text_keys(value: object) -> object:
    if isinstance(value, list | tuple):
        return [_with_text_keys(item) for item in value]
    if not isinstance(value, dict):
        return value
    converted = {_key_as_text(key): _with_text_keys(item) for key, item in value.items()}
    if len(converted) < len(value):
        raise ValueError("with `text_keys`, two keys of a dict are the same text; keep one")
    return converted


def _dict_of(pairs: list[tuple[object, object]], text_keys: bool) -> dict[object, object]:
    """The keys keep their types if texts cannot tell them apart."""
    usable = [(key, item) for key, item in pairs if not isinstance(key, list | dict)]
    value = {_key_as_text(key): item for key, item in usable} if text_keys else {}
    if len(value) < len(pairs):
        value = dict(usable)
    if len(value) < len(pairs):
        raise HoltError("codec", "a table has keys that a dict cannot hold: a table, or a boolean beside 0 or 1; use other keys")
    return value


def _from_exact(form: object, text_keys: bool) -> object:
    match form:
        case {"$bytes": str(text)}:
            return base64.b64decode(text)
        case {"$integer": str(text)}:
            return int(text)
        case {"$float": str(text)}:
            return float(text)
        case {"$pairs": list(forms)}:
            return _dict_of([(_from_exact(key, text_keys), _from_exact(item, text_keys)) for key, item in forms], text_keys)
        case dict():
            return {key: _from_exact(item, text_keys) for key, item in form.items()}
        case list():
            return [_from_exact(item, text_keys) for item in form]
    return form


def pack_field(name: str, value: object, text_keys: bool, default: Default | None) -> tuple[str, object]:
    """The name and the form in which a field is sent."""
    try:
        if default:
            value = _with_default(value, default)
        if text_keys:
            value = _with_text_keys(value)
        return (name, value) if _is_plain(value) else (name + "_exact", _to_exact(value))
    except (TypeError, ValueError) as error:
        raise RefusedValue("invalid", f"`{name}` cannot be sent: {error}") from None
    except RecursionError:
        raise RefusedValue("invalid", f"`{name}` cannot be sent: it contains itself, or is nested too deeply") from None


def pack(fields: Mapping[str, Any], text_keys: bool, default: Default | None) -> dict[str, object]:
    """The fields of a request. Each of its `jobs` has twins of its own."""
    packed = dict(pack_field(name, value, text_keys, default) for name, value in fields.items() if name != "jobs")
    if "jobs" in fields:
        jobs = fields["jobs"]
        is_well_formed = isinstance(jobs, list | tuple) and all(isinstance(job, dict) for job in jobs)
        packed["jobs"] = [pack(job, text_keys, default) for job in jobs] if is_well_formed else jobs
    return packed


def unpack(answer: Any, text_keys: bool) -> Any:
    """Give each field of an answer the value of its twin, in place."""
    if isinstance(answer, list):
        for item in answer:
            unpack(item, text_keys)
    elif isinstance(answer, dict):
        for name, item in list(answer.items()):
            if name.endswith("_exact"):
                answer[name.removesuffix("_exact")] = _from_exact(item, text_keys)
            elif isinstance(item, list | dict) and name not in _USER_FIELDS:
                unpack(item, text_keys)
    return answer
