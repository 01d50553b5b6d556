"""Reads the replication stream of a node that has no connections."""

from __future__ import annotations

from starling.cluster.replication.replication import Replication


class NoLinks:
    def flush_stream_soon(self) -> None:
        pass

    def acknowledge_stream(self) -> None:
        pass


def take_stream(replication: Replication) -> bytes:
    """Moves the stream's new bytes into the backlog, and returns them."""
    data = b"".join(replication._outgoing)
    replication.flush_outgoing()
    return data
