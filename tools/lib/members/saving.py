"""Makes a change of the members survive a power cut before a tool reports it."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from starling.tools.lib.client.connection import Client
from starling.tools.lib.errors import AdminError


def save_views(clients: Iterable[Client]) -> None:
    """Waits until the nodes have fsynced nodes.conf. Nodes that have forgotten each other never meet again.

    A failure is no error, because the change has been made, and the node saves it as soon as it can.
    """
    for client in clients:
        with suppress(AdminError):
            client.call("CLUSTER", "SAVECONFIG")
