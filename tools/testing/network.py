"""Starts and controls the proxy process (links.py) that carries the traffic between test nodes."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from pathlib import Path

from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import environment

NETWORK_FAULTS = frozenset({"partition", "delay", "drop"})
"""The faults that need the proxy. Scenario steps and the dashboard's actions have these names."""
NO_NETWORK_FAULTS = (
    "Partitions, delays and packet loss are left out: they need a loopback address for each node, starting "
    "at 127.0.1.1 (macOS: sudo ifconfig lo0 alias 127.0.1.1, and so on)."
)


def own_address(number: int) -> str:
    """Returns the loopback address of the node with this 0-based index."""
    return f"127.0.{number // 250 + 1}.{number % 250 + 1}"


def has_own_addresses(count: int = 1) -> bool:
    """Returns whether each of `count` nodes can have its own loopback address.

    Linux provides all of 127.0.0.0/8. Other systems provide only the configured addresses.
    """
    with socket.socket() as probe:
        try:
            probe.bind((own_address(count - 1), 0))
        except OSError:
            return False
    return True


class Network:
    """Controls the subprocess that proxies all traffic between test nodes and injects network faults.

    On close(), or when the test process dies, the subprocess kills the nodes that still run in `folder` and
    exits.
    """

    program = "starling.tools.testing.links"

    def __init__(self, folder: Path) -> None:
        self._process = subprocess.Popen(
            [sys.executable, "-m", self.program, str(folder)],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env=environment(),
            start_new_session=True,  # Ctrl-C must stop the tests before the proxy.
        )

    def call(self, method: str, *arguments: object) -> None:
        """Calls a method of `links.Links`, such as set_faults, in the proxy process and waits for it to
        finish.

        Raises AdminError if the proxy has exited.
        """
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        try:
            self._process.stdin.write(json.dumps([method, *arguments]).encode() + b"\n")
            self._process.stdin.flush()
        except BrokenPipeError:
            pass  # The proxy has exited, and its stderr says why.
        if not self._process.stdout.readline():
            raise AdminError("the proxy process between the nodes has exited")

    def close(self) -> None:
        """Stops the proxy and waits for it to exit."""
        # Closing stdin is not enough while a forked child of this process holds the pipe open.
        self._process.communicate(None if self._process.returncode is not None else b"\n")
