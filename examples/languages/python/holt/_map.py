"""Reads and writes the entries of a shared map."""

from types import EllipsisType
from typing import TYPE_CHECKING, Any, Generic, TypedDict, TypeVar, cast
from urllib.parse import quote

from ._arguments import Duration, seconds_of
from ._errors import HoltError
from ._io import blocking
from ._members import GoesOn, Members, path_of
from ._values import RefusedValue, pack_field

if TYPE_CHECKING:
    from ._client import AsyncClient, Client  # noqa: F401

Key = str | bytes


class MapEntry(TypedDict):
    key: Key
    value: Any
    revision: int


class MapPage(TypedDict):
    entries: list[MapEntry]
    has_more: bool
    revision: int


def _checked_key(key: object) -> Key:
    """A number does not become its digits, because 7 and "7" are two keys in Lua."""
    if not isinstance(key, str | bytes):
        raise RefusedValue("invalid", f"the key of a map is a text or bytes, not {key!r}; convert it with str()")
    pack_field("key", key, text_keys=False, default=None)  # This refuses half of a surrogate pair.
    return key


def _condition(revision: int | EllipsisType) -> dict[str, str]:
    """None is refused: it comes from an entry that was absent, and a write without a condition could overwrite a newer one."""
    if revision is ...:
        return {}
    if type(revision) is not int or revision < 0:
        raise RefusedValue("invalid", f"`revision` is that of an entry, not {revision!r}; for a key that is absent, call insert()")
    return {"If-Match": f'"{revision}"'}


_Client = TypeVar("_Client", bound=Members)


class _Map(Generic[_Client]):
    def __init__(self, client: _Client, name: str) -> None:
        self.client = client
        self.name = name
        self._path = path_of("map", name)

    async def _ask(self, method: str, key: Key, fields: dict[str, Any], *, once: bool = True, goes_on: GoesOn | None = None) -> Any:
        """The key goes into the query, since clients and proxies change a path with such parts as ".."."""
        path = f"{self._path}/entry?key={quote(_checked_key(key), safe='')}"
        return await self.client._request(method, path, fields, once=once, goes_on=goes_on)

    async def _read(self, key: Key) -> MapEntry | None:
        try:
            answer = await self._ask("GET", key, {})
        except HoltError as error:
            if error.code == "not_found":
                return None
            raise
        return {"key": key, "value": answer["value"], "revision": answer["revision"]}

    async def _write(self, key: Key, value: Any, ttl: Duration | None, condition: dict[str, str]) -> int:
        if value is None:
            raise RefusedValue("invalid", "a map cannot hold None; to delete the entry, call remove()")
        return int((await self._ask("PUT", key, {"value": value, "ttl": seconds_of(ttl), **condition}))["revision"])


class AsyncMap(_Map["AsyncClient"]):
    """Values by key, the same on all members. A map that does not exist yet is empty."""

    async def get(self, key: Key) -> Any:
        """The value of a key, or None."""
        entry = await self._read(key)
        return entry["value"] if entry else None

    async def entry(self, key: Key) -> MapEntry | None:
        """The value of a key with its revision, or None."""
        return await self._read(key)

    async def set(self, key: Key, value: Any, *, ttl: Duration | None = None, revision: int | EllipsisType = ...) -> int:
        """Set the value of a key, and return its new revision. With `revision`, raises "contended" unless the entry still has it."""
        return await self._write(key, value, ttl, _condition(revision))

    async def insert(self, key: Key, value: Any, *, ttl: Duration | None = None) -> bool:
        """Set a key that is absent. False: the map has this key."""
        try:
            await self._write(key, value, ttl, {"If-None-Match": "*"})
        except HoltError as error:
            if error.code == "exists":
                return False
            raise
        return True

    async def remove(self, key: Key, *, revision: int | EllipsisType = ...) -> bool:
        """Remove a key. False: it was absent. With `revision`, raises "contended" unless the entry still has it."""
        condition = _condition(revision)
        try:
            answer = await self._ask("DELETE", key, condition, goes_on=lambda error, _: error.code != "full")
        except HoltError as error:
            if error.code != "full":
                raise
            # A full state has no room for the Idempotency-Key. Without one, a repeat could remove a newer entry.
            answer = await self._ask("DELETE", key, condition, once=False, goes_on=lambda error, _: error.code != "unknown")
        return not answer["was_absent"]

    async def page(self, *, prefix: Key | None = None, after: Key | None = None, limit: int | None = None) -> MapPage:
        """A snapshot of entries in the order of their keys, by default 100. For the next page, pass the last key as `after`."""
        bounds = {name: _checked_key(key) for name, key in (("prefix", prefix), ("after", after)) if key is not None}
        return cast(MapPage, await self.client._request("GET", self._path + "/entries", {**bounds, "limit": limit}))


class Map(_Map["Client"]):
    """The blocking form of AsyncMap."""

    get = blocking(AsyncMap.get)
    entry = blocking(AsyncMap.entry)
    set = blocking(AsyncMap.set)
    insert = blocking(AsyncMap.insert)
    remove = blocking(AsyncMap.remove)
    page = blocking(AsyncMap.page)
