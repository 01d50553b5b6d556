"""Warns of drift between nodes that are about to form or join a cluster."""

from __future__ import annotations

from collections.abc import Iterable

from starling.tools.lib.client.connection import Client
from starling.tools.lib.health.settings import drift, shortened
from starling.tools.lib.settings.state import read_settings


def differences(clients: Iterable[Client]) -> list[str]:
    """Returns [WARNING] lines about the drift between these nodes, apart from function libraries."""
    nodes = [*map(read_settings, clients)]
    return [f"[WARNING] {each.sentence}" for each in shortened(drift(nodes), "HOST:PORT")]
