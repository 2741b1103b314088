"""The fixtures for pytest. Only pytest loads this module."""

import importlib
import os
from collections.abc import Callable, Iterator
from typing import TypeVar

from .testing import Node, start_node

_Function = TypeVar("_Function")

# The package is type-checked also where pytest is not installed.
_fixture: Callable[[_Function], _Function] = importlib.import_module("pytest").fixture


@_fixture
def holt_script() -> str | os.PathLike[str] | None:
    """The Lua script of `holt_node`. Override this fixture to run your own."""
    return None


@_fixture
def holt_node(holt_script: str | os.PathLike[str] | None) -> Iterator[Node]:
    """A new node for each test, with `url` and `client`."""
    with start_node(holt_script) as node:
        yield node
        print(node.output())  # pytest shows this if the test has failed.
