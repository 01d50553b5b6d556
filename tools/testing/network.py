"""The process through which nodes reach each other (links.py), as a cluster for tests drives it."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from pathlib import Path

from starling.tools.admin.client import AdminError
from starling.tools.up.processes import environment


def own_address(number: int) -> str:
    """A node's address, counted from 0."""
    return f"127.0.{number // 250 + 1}.{number % 250 + 1}"


def has_own_addresses() -> bool:
    """Whether nodes can have them. On Linux all of 127.0.0.0/8 is there, elsewhere what was configured."""
    with socket.socket() as probe:
        try:
            probe.bind((own_address(0), 0))
        except OSError:
            return False
    return True


class Network:
    """Runs from now until close(), or until the tests die, and the nodes in `folder` with it."""

    program = "starling.tools.testing.links"

    def __init__(self, folder: Path) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", self.program, str(folder)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=environment(),
            start_new_session=True,  # Ctrl-C ends the tests first
        )

    def call(self, method: str, *arguments: object) -> None:
        """Calls a method of Links, and waits until it has had its effect. Raises AdminError."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        try:
            self._process.stdin.write(json.dumps([method, *arguments]).encode() + b"\n")
            self._process.stdin.flush()
        except BrokenPipeError:
            pass  # what it printed says why
        if not self._process.stdout.readline():
            raise AdminError("the process that links the nodes has ended")

    def close(self) -> None:
        """Ends the process."""
        self._process.communicate()
