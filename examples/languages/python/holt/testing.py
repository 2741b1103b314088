"""A real node for a test, with any test runner. holt.pytest_plugin has the fixture for pytest."""

import http.client
import json
import os
import re
import shutil
import signal
import subprocess
import tempfile
import time
from contextlib import closing, suppress
from pathlib import Path
from typing import Self
from urllib.parse import urlsplit

from ._arguments import Duration, seconds_of
from ._client import Client
from ._errors import HoltError

__all__ = ["Node", "start_node"]

_BARE_SCRIPT = 'require("holt").node { cluster = { members = 1 } }\n'
_FLAGS = ["--http", "127.0.0.1:0", "--api", "--control", "none", "--log-level", "info"]
_URL = re.compile(r"dashboard at (http://\S+)/dashboard")
_PAUSE = 0.02

# The shell becomes the node. Its subshell waits for the end of a pipe from the test, which also comes when the test is killed.
_GUARD = """folder=$1; shift; exec 3<&0
(read -r _ <&3; kill -KILL $$; rm -rf "$folder"; kill -KILL 0) >/dev/null 2>&1 &
exec "$@" </dev/null 3<&-"""


class Node:
    """What `start_node` returns. It works in `with`."""

    url: str
    client: Client

    def __init__(self, program: str, script: str | os.PathLike[str] | None) -> None:
        self._program = program
        self._folder = Path(tempfile.mkdtemp(prefix="holt-node-"))
        if script is None:
            script = self._folder / "node.lua"
            script.write_text(_BARE_SCRIPT)
        self._log = (self._folder / "log").open("a+b")
        self._output = ""
        env = {name: value for name, value in os.environ.items() if not name.startswith("HOLT_")}  # These may name a real cluster.
        env["HOLT_TEST_DATA"] = str(self._folder / "data")
        command = ["/bin/sh", "-c", _GUARD, "sh", str(self._folder), program, "run", os.fspath(script), *_FLAGS]
        self._process = subprocess.Popen(
            command, stdin=subprocess.PIPE, stdout=self._log, stderr=self._log, env=env, start_new_session=True
        )

    def output(self) -> str:
        """What the node has printed and logged so far."""
        if not self._log.closed:
            file = self._log.fileno()
            self._output = os.pread(file, os.fstat(file).st_size, 0).decode(errors="replace")
        return self._output

    def close(self) -> None:
        """End the node, and delete its files."""
        if self._log.closed:
            return
        with suppress(ProcessLookupError):
            os.killpg(self._process.pid, signal.SIGKILL)
        self._process.communicate()
        self.output()
        self._log.close()
        shutil.rmtree(self._folder, ignore_errors=True)
        if hasattr(self, "client"):
            self.client.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _wait_until_ready(self, timeout: float) -> None:
        deadline = time.monotonic() + timeout
        while problem := self._problem(max(_PAUSE, deadline - time.monotonic())):
            code = self._process.poll()
            if code in (126, 127):  # The shell could not run the program.
                raise HoltError("not_found", f"cannot run '{self._program}'; install holt, or name the program in HOLT_PROGRAM")
            if code is not None:
                raise HoltError("failed", f"the node has ended with status {code} before it was ready:\n{self.output()}")
            if time.monotonic() >= deadline:
                raise HoltError("timeout", f"the node is not ready after {timeout:g} s: {problem}\n{self.output()}")
            time.sleep(_PAUSE)
        self.client = Client(self.url)

    def _problem(self, seconds: float) -> str | None:
        """Why the node is not ready."""
        found = _URL.search(self.output())
        if not found:
            return "its script has not called holt.node"
        self.url = found[1]
        try:
            with closing(http.client.HTTPConnection(urlsplit(self.url).netloc, timeout=seconds)) as connection:
                connection.request("GET", "/ready")
                response = connection.getresponse()
                return None if response.status == 200 else str(json.load(response).get("reason", f"/ready answers {response.status}"))
        except (OSError, ValueError, http.client.HTTPException) as error:
            return f"/ready does not answer: {error}"


def start_node(script: str | os.PathLike[str] | None = None, *, program: str | None = None, timeout: Duration = 30) -> Node:
    """Run a Lua script, by default that of a bare member, with the API at a free port. It returns when the node is ready.

    `program` is by default HOLT_PROGRAM, else `holt` in the PATH. Raises "not_found", "failed" or "timeout".
    """
    node = Node(program or os.getenv("HOLT_PROGRAM") or "holt", script)
    try:
        node._wait_until_ready(seconds_of(timeout))
    except BaseException:
        node.close()
        raise
    return node
