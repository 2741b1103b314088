"""Publishes on a shared emitter, and lists its subscribers."""

from typing import TYPE_CHECKING, Any, Generic, NotRequired, TypedDict, TypeVar, cast

from ._errors import HoltError
from ._io import blocking
from ._members import Members, path_of

if TYPE_CHECKING:
    from ._client import AsyncClient, Client  # noqa: F401


class NodeFailure(TypedDict):
    node: str
    code: str
    error: str
    may_have_run: bool


class Published(TypedDict):
    handled: list[str]
    silent: list[NodeFailure]
    failed: list[NodeFailure]


class Subscriber(TypedDict):
    event: str
    node: str
    meta: NotRequired[Any]


_Client = TypeVar("_Client", bound=Members)


class _Emitter(Generic[_Client]):
    def __init__(self, client: _Client, name: str) -> None:
        self.client, self.name = client, name
        self._path = path_of("emitter", name)


class AsyncEmitter(_Emitter["AsyncClient"]):
    """An emitter that the members' script has opened with `api = true`. For any other, a call raises "not_found"."""

    async def publish(self, event: str, *values: Any) -> Published:
        """Publish an event at most once, and wait for its subscribers. Those that fail or do not respond are in the result."""
        try:
            return cast(Published, await self.client._request("POST", self._path + "/publish", {"event": event, "values": list(values)}))
        except HoltError as error:
            if error.code == "unknown":
                error.may_have_run = True
            raise

    async def subscribers(self, event: str | None = None) -> list[Subscriber]:
        """The subscriptions to one event, or to all."""
        return list((await self.client._request("GET", self._path + "/subscribers", {"event": event}))["subscribers"])


class Emitter(_Emitter["Client"]):
    """The blocking form of AsyncEmitter."""

    publish = blocking(AsyncEmitter.publish)
    subscribers = blocking(AsyncEmitter.subscribers)
