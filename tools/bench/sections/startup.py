"""Measures how long a node takes from process start until it accepts connections."""

from __future__ import annotations

import socket
import time
from contextlib import suppress
from dataclasses import replace

from starling.tools.bench.harness.results import Plan, Reading, Rows, run_rounds
from starling.tools.bench.harness.servers import WAIT_TIMEOUT_S, Program, cpu_s, started
from starling.tools.lib.errors import AdminError
from starling.tools.testing.node import Node

ROUNDS_FACTOR = 3
_POLL_S = 0.001


def run_startup(plan: Plan) -> Rows:
    """Measures the startup time of each server program. They start one after the other, so that they do not
    compete for the CPU.
    """
    yield from run_rounds(replace(plan, rounds=plan.rounds * ROUNDS_FACTOR), plan.programs, read)


def read(program: Program) -> list[Reading]:
    """Starts a server once, and measures the elapsed and CPU time until it accepts a connection."""
    began_s = time.monotonic()
    with started(program) as node:
        wait_until_listening(node)
        took_ms, spent_s = (time.monotonic() - began_s) * 1000, cpu_s(node.admin)
    return [Reading("time until a node accepts connections", took_ms, " ms", spent_s, "until a node listens")]


def wait_until_listening(node: Node) -> None:
    """Returns within a millisecond of the first accepted connection. Raises AdminError."""
    deadline_s = time.monotonic() + WAIT_TIMEOUT_S
    while time.monotonic() < deadline_s:
        with suppress(OSError):
            socket.create_connection(node.admin.address).close()
            return
        if not node.is_running:
            node.wait_until_serving()  # It raises an error that quotes the log.
        time.sleep(_POLL_S)
    raise AdminError(f"the node does not listen after {WAIT_TIMEOUT_S:.0f} s")
