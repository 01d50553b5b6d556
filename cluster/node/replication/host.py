"""What replication's connections need of the node."""

from __future__ import annotations

from typing import Protocol

from starling.cluster.engine.engine import Engine
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.connections import Clients
from starling.cluster.node.log import Log
from starling.cluster.node.persistence.loading import Loading
from starling.cluster.node.persistence.rdb import RdbPersistence
from starling.cluster.node.replication.failover import Failover
from starling.cluster.node.world import World
from starling.cluster.replication.replication import Replication
from starling.cluster.server.server import Server
from starling.cluster.spec.options import Options
from starling.cluster.store.clock import Clock


class ReplicaHost(Protocol):
    """A node, as replication's connections see it."""

    world: World
    log: Log
    options: Options
    clock: Clock
    server: Server
    engine: Engine
    write_acks: WriteAcks
    replication: Replication
    clients: Clients
    rdb: RdbPersistence
    loading: Loading
    failover: Failover

    def replicate_from(self, primary: tuple[str, int] | None) -> None: ...

    def is_unchanged_since_start(self) -> bool:
        """Whether the data is still what was loaded from disk."""

    def after_requests(self) -> None: ...

    def before_reply(self) -> None:
        """What was written goes to the append only file before anyone hears of it."""

    def data_replaced(self) -> None:
        """A full copy has taken the place of all data."""

    def replication_advanced(self) -> None:
        """A replica has acknowledged more of the stream."""

    def primary_link_changed(self) -> None:
        """We are in step with our primary now, or not any more."""
