"""One URL of a client: the addresses that its name stands for, and the idle connections to them.

Any thread may use a host, and so may a signal handler. So it takes no lock: each change is one step on a list or a deque.
"""

import ssl
from collections import deque
from contextlib import suppress
from urllib.parse import urlsplit

from ._errors import HoltError
from ._http import Address, Connection, dial
from ._io import Io

IDLE_MAX = 32  # Idle connections to one address. Those in use have no limit, so no request waits behind a long poll.


def reason(error: OSError) -> str:
    return str(error) or "timed out"


def _unreachable(error: OSError) -> HoltError:
    return HoltError("unreachable", f"{reason(error)}; check the URL, and that the member runs with --http and --api")


class Host:
    def __init__(self, url: str) -> None:
        self.url = urlsplit(url.strip().rstrip("/") if isinstance(url, str) else "")
        if self.url.scheme not in ("http", "https") or not self.url.hostname:
            raise HoltError("invalid", f"'{url}' is not the URL of a member; write it as http://127.0.0.1:8080")
        self._name = self.url.hostname
        self.addresses: list[Address] = []  # Requests go to the first. One that fails becomes the last.
        self._has_failed = False  # An address has failed since the last lookup.
        self._idle: dict[tuple[Io, Address], deque[Connection]] = {}

    async def choose(self, io: Io, tried: set[Address]) -> Address:
        """The address for the next attempt. The name is resolved after a failure, and when no connection is idle."""
        if self._has_failed or not (self.addresses and self._idle.get((io, self.addresses[0]))):
            await self._resolve(io)
        addresses = self.addresses
        return next((address for address in addresses if address not in tried), addresses[0])

    def leave(self, address: Address) -> None:
        self._has_failed = True
        self.addresses = sorted(self.addresses, key=lambda each: each == address)

    def label(self, address: Address | None) -> str:
        if address and len(self.addresses) > 1:
            return f"{self.url.geturl()} ({address.ip})"
        return self.url.geturl()

    async def _resolve(self, io: Io) -> None:
        port = self.url.port or (443 if self.url.scheme == "https" else 80)
        self._has_failed = False  # If the name service is down, later requests use their idle connections without asking it.
        try:
            found = list(dict.fromkeys(Address(family, place) for family, *_, place in await io.resolve(self._name, port)))
            if not found:
                raise OSError(f"{self._name} has no address")
        except OSError as error:
            if self.addresses:  # The known addresses serve while the name service is down.
                return
            raise _unreachable(error) from None
        known = self.addresses
        self.addresses = [each for each in known if each in found] + [each for each in found if each not in known]
        for key in list(self._idle):
            if key[1] not in found:
                _trim(self._idle.pop(key, deque()), 0)

    async def take(self, io: Io, address: Address, tls: ssl.SSLContext | None, seconds: float) -> Connection:
        """An idle connection, or a new one."""
        idle = self._idle.get((io, address), deque())
        with suppress(IndexError):
            while not (connection := idle.pop()).is_reusable():
                connection.close()
            return connection
        try:
            return await dial(io, address, self._name, tls if self.url.scheme == "https" else None, seconds)
        except ssl.SSLCertVerificationError as error:
            raise HoltError("tls", f"{error.verify_message}; give connect() the authority's file as `ca`, or set HOLT_CA") from None
        except OSError as error:
            raise _unreachable(error) from None

    def release(self, io: Io, address: Address, connection: Connection) -> None:
        idle = self._idle.setdefault((io, address), deque())
        idle.append(connection)
        _trim(idle, IDLE_MAX)

    def close_idle(self, address: Address | None = None) -> None:
        """Close those to one address, or to all."""
        for (_, each), idle in list(self._idle.items()):
            if address in (None, each):
                _trim(idle, 0)


def _trim(idle: deque[Connection], count: int) -> None:
    with suppress(IndexError):  # Another thread has taken the last one.
        while len(idle) > count:
            idle.popleft().close()
