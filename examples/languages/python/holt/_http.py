"""One HTTP/1.1 connection, with or without TLS. Its time-outs limit silence, not the duration of a transfer."""

import os
import re
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from typing import Any, NamedTuple
from weakref import WeakSet

from ._io import PIECE_BYTES, Io, T

Preview = Callable[[bytearray], bool]

_HEAD_BYTES_MAX = 64 * 1024
_STATUS_LINE = re.compile(rb"http/1\.[01] (\d{3})( .*)?")
_CHUNK_LINE = re.compile(rb"([0-9a-fA-F]{1,15}) *(;.*)?")
_LENGTH = re.compile(rb"(\d{1,18})")
_sockets: WeakSet[socket.socket] = WeakSet()


class Address(NamedTuple):
    family: int
    place: tuple[Any, ...]  # As `socket.connect` takes it.

    @property
    def ip(self) -> str:
        return str(self.place[0])


class Connection:
    """Its calls raise OSError. After any exception, the caller closes it."""

    def __init__(self, io: Io, family: int) -> None:
        self._io, self._seconds = io, 0.0
        self._socket = socket.socket(family)
        _sockets.add(self._socket)
        self._socket.setblocking(False)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._tls: ssl.SSLObject | None = None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._buffer = bytearray()
        self._preview: Preview | None = None

    async def open(self, address: object, host: str, context: ssl.SSLContext | None, seconds: float) -> None:
        self._seconds = seconds
        await self._io.connect(self._socket, address, seconds)
        if context:
            self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)
            await self._pump(self._tls.do_handshake)

    def close(self) -> None:
        self._socket.close()

    def is_reusable(self) -> bool:
        try:
            self._socket.setblocking(False)
            self._socket.recv(1, socket.MSG_PEEK)
        except OSError as error:
            return isinstance(error, BlockingIOError)
        return False

    async def exchange(self, request: bytes, seconds: float, preview: Preview | None = None) -> tuple[int, bytes]:
        """The status and the body of the answer. `preview` sees the start of a body that is incomplete, until it returns True."""
        self._seconds, self._preview = seconds, preview
        with suppress(BrokenPipeError, ConnectionResetError):  # A member refuses a large body before its end.
            if self._tls:
                self._tls.write(request)
            await self._send(self._outgoing.read() if self._tls else request)
        status, headers = await self._read_head()
        while status < 200:
            status, headers = await self._read_head()
        has_body = status not in (204, 304) and not request.startswith(b"HEAD ")
        body = await self._read_body(headers) if has_body else b""
        if self._buffer or b"close" in headers.get(b"connection", b""):
            self.close()
        return status, body

    async def _read_head(self) -> tuple[int, dict[bytes, bytes]]:
        first, *lines = (await self._read_until(b"\r\n\r\n")).lower().split(b"\r\n")
        headers = {b"connection": b"close"} if first.startswith(b"http/1.0") else {}
        for line in lines:
            name, _, value = line.partition(b":")
            headers[name] = value.strip()
        return _number(_STATUS_LINE, first), headers

    async def _read_body(self, headers: dict[bytes, bytes]) -> bytes:
        if b"chunked" in headers.get(b"transfer-encoding", b""):
            body = bytearray()
            while size := _number(_CHUNK_LINE, await self._read_until(b"\r\n"), 16):
                body += (await self._read(size + 2))[:size]
                self._show(body)
            while await self._read_until(b"\r\n"):
                pass
            return bytes(body)
        if b"content-length" in headers:
            return await self._read(_number(_LENGTH, headers[b"content-length"]))
        with suppress(ConnectionError, ssl.SSLEOFError):
            while True:
                await self._fill()
        return await self._read(len(self._buffer))

    async def _read_until(self, end: bytes) -> bytes:
        while (size := self._buffer.find(end)) < 0:
            if len(self._buffer) > _HEAD_BYTES_MAX:
                raise OSError("the answer is not HTTP")
            await self._fill()
        return (await self._read(size + len(end)))[:size]

    async def _read(self, size: int) -> bytes:
        while len(self._buffer) < size:
            await self._fill()
        data = bytes(self._buffer[:size])
        del self._buffer[:size]
        return data

    def _show(self, start: bytearray) -> None:
        if self._preview and self._preview(start):
            self._preview = None

    async def _fill(self) -> None:
        self._show(self._buffer)
        if self._tls:
            data = await self._pump(self._tls.read, PIECE_BYTES)
        else:
            data = await self._io.receive(self._socket, self._seconds)
        if not data:
            raise ConnectionError("the connection was closed before the end of the answer")
        self._buffer += data

    async def _send(self, data: bytes) -> None:
        for start in range(0, len(data), PIECE_BYTES):
            await self._io.send(self._socket, data[start : start + PIECE_BYTES], self._seconds)

    async def _pump(self, operation: Callable[..., T], *args: object) -> T:
        """Move encrypted bytes until a TLS operation succeeds."""
        while True:
            with suppress(ssl.SSLWantReadError):
                return operation(*args)
            await self._send(self._outgoing.read())
            if data := await self._io.receive(self._socket, self._seconds):
                self._incoming.write(data)
            else:
                self._incoming.write_eof()


def _number(pattern: re.Pattern[bytes], text: bytes, base: int = 10) -> int:
    if found := pattern.fullmatch(text):
        return int(found[1], base)
    raise OSError("the answer is not HTTP")


async def dial(io: Io, address: Address, host: str, context: ssl.SSLContext | None, seconds: float) -> Connection:
    """`host` is the name that a certificate must have."""
    connection = Connection(io, address.family)
    try:
        await connection.open(address.place, host, context, seconds)
    except BaseException:
        connection.close()
        raise
    return connection


def _close_inherited() -> None:
    for each in list(_sockets):
        each.close()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_inherited)
