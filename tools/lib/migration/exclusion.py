"""Prevents `starling fix` from running at the same time as a slot migration or another `fix`.

`fix` cannot tell a running migration from an interrupted one, so it could reassign a slot while another tool
is still moving the keys. That would lose data, because a node that loses a slot deletes its keys in that
slot.

Each tool names its connections to the primaries with CLIENT SETNAME, and then looks for other tools in CLIENT
LIST. If two tools start together, at least one sees the other. The name disappears with the process, so a
killed tool blocks nothing. The method also works with redis-server. If the CLIENT command is not permitted,
the tools run without this protection.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Literal

from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import Cluster

Operation = Literal["move", "repair"]

_EXCLUDED: dict[Operation, tuple[Operation, ...]] = {"move": ("repair",), "repair": ("move", "repair")}
_TIMEOUT_S = 3.0
"""How long to wait for a conflicting `starling fix` or reshard to disappear from CLIENT LIST. If it has just
exited, a node may not have noticed its closed connection yet.
"""


def connection_name(operation: Operation) -> str:
    """Returns the name that a tool's connections have in CLIENT LIST during that operation."""
    return f"starling-{operation}"


@contextmanager
def exclusive_operation(cluster: Cluster, operation: Operation) -> Iterator[None]:
    """Announces a slot move or a repair to other `starling` processes, with CLIENT SETNAME on each primary,
    for the duration of the block.

    Raises AdminError if a conflicting operation is running: moves may overlap each other, but a repair must
    run alone.
    """
    clients = [cluster.client(member) for member in cluster.primaries]
    try:
        _set_name(clients, connection_name(operation))
        wait_until("another tool to finish", lambda: _find_conflict(clients, operation), _TIMEOUT_S)
        yield
    finally:
        _set_name(clients, "")


def _set_name(clients: list[Client], name: str) -> None:
    for client in clients:
        client.setup = [("CLIENT", "SETNAME", name)] if name else []
        with suppress(AdminError):
            client.call("CLIENT", "SETNAME", name)


def _find_conflict(clients: list[Client], operation: Operation) -> str:
    for client in clients:
        with suppress(AdminError):
            listed = client.text("CLIENT", "LIST")
            for other in _EXCLUDED[operation]:
                if listed.count(f" name={connection_name(other)} ") > (1 if other == operation else 0):
                    return f"a {other} of slots is under way at {show(client.address)}. Nothing was changed"
    return ""
