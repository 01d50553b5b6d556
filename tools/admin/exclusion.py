"""Keeps a repair apart from moves of slots, and from other repairs.

To `fix`, a move that is under way looks like one that was interrupted. It would take back slots whose keys
the other tool goes on sending, and whichever node loses the slot in the end deletes what it has of it.

A tool gives its connections to the primaries a name, and then looks for those of others: of two that begin
together at least one sees the other. The name ends with the process, so a tool that is killed holds up
nobody, and redis-server has it too. Where CLIENT may not be used, the tools go on unguarded.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import Literal

from starling.tools.admin.client import AdminError, Client, show
from starling.tools.admin.topology import Cluster
from starling.tools.admin.waiting import wait_until

Work = Literal["move", "repair"]

_EXCLUDED: dict[Work, tuple[Work, ...]] = {"move": ("repair",), "repair": ("move", "repair")}
_TIMEOUT_S = 3.0
"""A node may not have noticed yet that a tool has gone."""


@contextmanager
def exclusive_operation(cluster: Cluster, work: Work) -> Iterator[None]:
    """Raises AdminError when another tool is at work that does not go together with this."""
    clients = [cluster.client(member) for member in cluster.primaries]
    try:
        _name(clients, f"starling-{work}")
        wait_until("another tool to end", lambda: _rival(clients, work), _TIMEOUT_S)
        yield
    finally:
        _name(clients, "")


def _name(clients: list[Client], name: str) -> None:
    for client in clients:
        with suppress(AdminError):
            client.call("CLIENT", "SETNAME", name)


def _rival(clients: list[Client], work: Work) -> str:
    for client in clients:
        with suppress(AdminError):
            listed = client.text("CLIENT", "LIST")
            for other in _EXCLUDED[work]:
                if listed.count(f" name=starling-{other} ") > (1 if other == work else 0):
                    return f"a {other} of slots is under way at {show(client.address)}. Nothing was changed"
    return ""
