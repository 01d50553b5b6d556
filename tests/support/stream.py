"""Reads the replication stream of a node that has no connections."""

from __future__ import annotations

from starling.cluster.replication.replication import Replication


def take_stream(replication: Replication) -> bytes:
    """Moves the stream's new bytes into the backlog, and returns them."""
    data = b"".join(replication._outgoing)
    replication.flush_outgoing()
    return data
