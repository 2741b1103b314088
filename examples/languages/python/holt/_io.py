"""The two ways to wait. A coroutine that waits only through BLOCKING never suspends, so `run` needs no event loop."""

import asyncio
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from concurrent.futures import Future
from functools import wraps
from typing import Any, Concatenate, ParamSpec, TypeVar, cast

T = TypeVar("T")
P = ParamSpec("P")

TICK = 0.05  # The pause of a loop that checks a state.
PIECE_BYTES = 64 * 1024

now = time.monotonic


class Io:
    """Blocks the calling thread. An operation on a socket raises TimeoutError after `seconds`."""

    async def sleep(self, seconds: float) -> None:
        time.sleep(seconds)

    async def result(self, begin: Callable[[Future[Any]], object]) -> Any:
        """`begin` hands a future to a thread. The wait leaves the future's lock alone, so a signal cannot block that thread."""
        future: Future[Any] = Future()
        pending = threading.Lock()
        pending.acquire()
        future.add_done_callback(lambda _: pending.release())
        begin(future)
        pending.acquire()
        return future.result()

    async def resolve(self, host: str, port: int) -> Sequence[Any]:
        return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def connect(self, sock: socket.socket, address: Any, seconds: float) -> None:
        sock.settimeout(seconds)
        sock.connect(address)

    async def send(self, sock: socket.socket, data: bytes, seconds: float) -> None:
        sock.settimeout(seconds)
        sock.sendall(data)

    async def receive(self, sock: socket.socket, seconds: float) -> bytes:
        sock.settimeout(seconds)
        return sock.recv(PIECE_BYTES)


class _AsyncIo(Io):
    """Suspends the calling task. Its sockets must be non-blocking."""

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def result(self, begin: Callable[[Future[Any]], object]) -> Any:
        future: Future[Any] = Future()
        wrapped = asyncio.wrap_future(future)
        begin(future)
        return await wrapped

    async def resolve(self, host: str, port: int) -> Sequence[Any]:
        try:
            return socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except socket.gaierror:
            return await asyncio.get_running_loop().getaddrinfo(host, port, type=socket.SOCK_STREAM)

    async def connect(self, sock: socket.socket, address: Any, seconds: float) -> None:
        await _within(seconds, asyncio.get_running_loop().sock_connect(sock, address))

    async def send(self, sock: socket.socket, data: bytes, seconds: float) -> None:
        await _within(seconds, asyncio.get_running_loop().sock_sendall(sock, data))

    async def receive(self, sock: socket.socket, seconds: float) -> bytes:
        return await _within(seconds, asyncio.get_running_loop().sock_recv(sock, PIECE_BYTES))


async def _within(seconds: float, operation: Awaitable[T]) -> T:
    """The time-out takes two steps, so that an answer wins if it has arrived while the loop was blocked."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(None) as limit:
        timer = loop.call_later(seconds, lambda: limit.reschedule(loop.time() + TICK))
        try:
            return await operation
        finally:
            timer.cancel()


BLOCKING, ASYNCIO = Io(), _AsyncIo()


def run(call: Coroutine[Any, Any, T]) -> T:
    try:
        call.send(None)
    except StopIteration as end:
        return cast(T, end.value)
    raise AssertionError("a blocking call has suspended")


def blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    """The blocking form of a method, for an object whose client uses BLOCKING."""

    @wraps(method)
    def call(self: Any, /, *args: P.args, **options: P.kwargs) -> T:
        return run(method(self, *args, **options))

    return call
