"""The body of a request that has trace contexts in its fields, which can push it over a member's limit.

A member that answers 413 gets the plain body, under the same Idempotency-Key. A key stands for the bytes of one body, so the cluster
carries out at most one of the two. If it refuses the plain body with 422, the traced one has arrived before at a member with a higher
limit, and only that body gets the answer again.
"""

from collections.abc import Awaitable, Callable
from typing import Any, Literal

from ._errors import HoltError
from ._tracing import Carrier
from ._values import encode


def with_carrier(text: str, carrier: Carrier) -> str:
    """`text` is a JSON object. An empty one is an invalid request, and stays as it is."""
    if not carrier or text == "{}":
        return text
    return f"{text[:-1]},{encode(carrier)[1:]}"


class TracedBody:
    def __init__(self, traced: bytes, plain: bytes) -> None:
        self._traced = traced
        self._plain = plain
        self._state: Literal["traced", "plain", "committed"] = "traced"

    async def send(self, post: Callable[[bytes], Awaitable[Any]]) -> Any:
        """One attempt at one member."""
        while True:
            try:
                return await post(self._plain if self._state == "plain" else self._traced)
            except HoltError as error:
                if self._state == "traced" and error.status == 413:
                    self._state = "plain"
                elif self._state == "plain" and error.status == 422:
                    self._state = "committed"
                elif self._state == "committed" and error.status == 413:
                    raise HoltError("unknown", "another member has taken the request, and this one cannot repeat its answer") from None
                else:
                    raise
