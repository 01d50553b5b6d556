"""A primary's connections to one replica."""

from __future__ import annotations

from starling.cluster.node.clients.connections import ClientConnection
from starling.cluster.replication.primary import Replica


class ReplicaChannel:
    """A replica and its client connection. `is_being_sent` is True while the RDB file is being sent to it
    from disk. `progress_ms` is the time at which its full sync last made progress. `is_dropped` is True
    if this node has closed the connection.

    `rdb_connection` carries the snapshot. It is `connection`, unless the replica has opened an RDB channel.
    `stream_bytes` counts the bytes of the stream that were written to `connection`.
    `stream_id` is the replication ID under which an archiver gets the stream.
    """

    def __init__(self, replica: Replica, connection: ClientConnection) -> None:
        self.replica = replica
        self.connection = self.rdb_connection = connection
        self.is_being_sent = self.is_dropped = self.awaits_rdb_channel = False
        self.unsent_bytes = self.stream_bytes = 0
        self.progress_ms, self.stream_id = 0, ""

    @property
    def has_rdb_channel(self) -> bool:
        return self.rdb_connection is not self.connection
