"""Warns of drift between nodes that are about to form or join a cluster."""

from __future__ import annotations

from collections.abc import Container, Iterable

from starling.tools.lib.client.connection import Address, Client
from starling.tools.lib.health.settings import drift, shortened
from starling.tools.lib.settings.state import read_settings


def differences(clients: Iterable[Client], owners: Container[Address] = ()) -> list[str]:
    """Returns [WARNING] lines about the drift between these nodes.

    Libraries are compared only between the `owners` of slots: replicas may lag, and spares need none.
    """
    nodes = [read_settings(each, with_libraries=each.address in owners) for each in clients]
    return [f"[WARNING] {each.sentence}" for each in shortened(drift(nodes), "HOST:PORT")]
