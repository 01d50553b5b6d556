"""Moves the clock that commands see on the nodes of a test server or cluster."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from datetime import timedelta
from functools import partial

from starling.cluster.spec.directives import CLOCK_OFFSET_MAX_MS
from starling.tools.lib.client.connection import ServerError
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.testing.node import TIMEOUT_S, MisuseError, Node
from starling.tools.testing.options import Options


class Clock:
    """How far the nodes are ahead of the real time.

    A running node gets the offset by a command, a paused one when it resumes, and any other by a directive
    when it starts, so that it already loads its files at the right time.
    """

    def __init__(self, options: Options) -> None:
        self._options = options
        self.offset_ms = 0

    def directives(self) -> dict[str, str]:
        """Returns the defaults for a node that starts now."""
        if self._options.server:
            return {}
        offset = {"debug-clock-offset-ms": str(self.offset_ms)} if self.offset_ms else {}
        return {"enable-debug-command": "local", **offset}

    def advance(self, seconds: float | timedelta, nodes: Sequence[Node]) -> None:
        if server := self._options.server:
            raise MisuseError(f"advance() needs Starling's own nodes, but `server` is {server}")
        if self._options.directives.get("enable-debug-command", "").lower() == "no":
            raise MisuseError("advance() needs enable-debug-command local or yes, but it is set to no")
        step_ms = _milliseconds(seconds, CLOCK_OFFSET_MAX_MS - self.offset_ms)
        self._send(nodes)  # If a node refuses, it does so before any clock has moved.
        self.offset_ms += step_ms
        self._send(nodes)

    def catch_up(self, node: Node) -> None:
        """Sets the clock of a node that may have missed an advance()."""
        if self.offset_ms:
            self._send([node])

    def rewind(self, nodes: Sequence[Node]) -> None:
        """Returns to the real time. None of the nodes may be paused."""
        if self.offset_ms:
            self.offset_ms = 0
            self._send(nodes)

    def _send(self, nodes: Sequence[Node]) -> None:
        for node in nodes:
            try:
                if node.is_running:
                    with suppress(AdminError):  # Reconnects if the test has killed this connection.
                        node.admin.call("PING")
                    when_loaded(partial(node.admin.call, "DEBUG", "CLOCK-OFFSET", self.offset_ms))
            except ServerError as error:
                raise AdminError(f"cannot move the clock of {node}: {error.reply}") from error


def _milliseconds(given: object, most_ms: int) -> int:
    seconds = given.total_seconds() if isinstance(given, timedelta) else given
    if isinstance(seconds, bool) or not isinstance(seconds, int | float):
        raise MisuseError(f"advance() takes a number of seconds or a timedelta, not {given!r}")
    if not 0 <= seconds * 1000 <= most_ms:
        raise MisuseError(f"advance() takes from 0 to {most_ms // 1000} seconds, not {given!r}")
    return round(seconds * 1000)


def wait_replicated(nodes: Sequence[Node], connects: Callable[[Node, Node], bool]) -> None:
    """Waits until the replicas have applied what their primaries have written so far, such as expiries.

    A replica is left out if its link is down, or if `connects` says that no traffic reaches it.
    """
    roles = {node: node.admin.call("ROLE") for node in nodes if node.is_running}
    primaries = {node.port: node for node, role in roles.items() if role[0] == b"master"}

    def missing(replica: Node) -> str:
        match replica.admin.call("ROLE"):
            case [b"slave", _, port, b"connected", offset] if primary := primaries.get(port):
                if offset < roles[primary][1] and connects(primary, replica):
                    return f"{replica} is behind {primary}"
        return ""

    for node in roles:
        wait_until("the replicas to apply the expiries", partial(missing, node), TIMEOUT_S)
