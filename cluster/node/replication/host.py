"""The interface through which replication connections call into the rest of the server node."""

from __future__ import annotations

from typing import Protocol

from starling.cluster.engine.engine import Engine
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.registry import Clients
from starling.cluster.node.replication.failover import CoordinatedFailover
from starling.cluster.node.replication.sync_receiver import ReceiverHost


class ReplicaHost(ReceiverHost, Protocol):
    """The parts of ServerNode that the connections to its primary and from its replicas need."""

    engine: Engine
    write_acks: WriteAcks
    clients: Clients
    failover: CoordinatedFailover

    def replicate_from(self, primary: tuple[str, int] | None) -> None: ...

    def is_unchanged_since_start(self) -> bool:
        """Whether the dataset has not been modified since it was loaded from disk at startup."""

    def fatal(self, text: str) -> None: ...

    def after_requests(self) -> None: ...

    def before_reply(self) -> None:
        """Flushes the AOF buffer, which must happen before a write is acknowledged."""

    def data_replaced(self) -> None:
        """Called after a full sync has replaced the dataset."""

    def replica_acked(self) -> None:
        """Called when a replica has acknowledged more of the replication stream."""

    def primary_link_changed(self) -> None:
        """Called when this replica gets in sync with its primary or falls out of sync."""
