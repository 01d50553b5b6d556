"""Builds the parts that load and save a node's data."""

from __future__ import annotations

from functools import partial
from typing import Protocol

from starling.cluster.engine.engine import Engine
from starling.cluster.node.persistence.aof.rewrite import AofRewriter
from starling.cluster.node.persistence.aof.synced_end import SyncedEnd
from starling.cluster.node.persistence.aof.watch import AofWatch
from starling.cluster.node.persistence.aof.writer import AofHost, AofWriter
from starling.cluster.node.persistence.directory.claims import FileClaims
from starling.cluster.node.persistence.loading import Loading
from starling.cluster.node.persistence.removed_data import DataArchiver
from starling.cluster.node.persistence.snapshots.child_progress import ChildTracker
from starling.cluster.node.persistence.snapshots.rdb import RdbHost, RdbPersistence
from starling.cluster.node.persistence.snapshots.set_aside import SetAsideSnapshots
from starling.cluster.node.persistence.start.data_set import DataSet
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.history import TOKEN_FIELD
from starling.protocol.position import AUX_FIELD


class PersistenceHost(AofHost, RdbHost, Protocol):
    """The methods of ServerNode that pass the outcome of a save on to later parts."""


class Persistence:
    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        engine: Engine,
        claims: FileClaims,
        host: PersistenceHost,
    ) -> None:
        self.claims = claims
        self.loading = Loading(world, log, server)
        children = ChildTracker(world)
        self.aof = AofWriter(world, log, server, claims.folder, children, host)
        self.synced_end = SyncedEnd(world, self.aof)
        aux = partial(_rdb_aux, server)
        self.rdb = RdbPersistence(
            world,
            log,
            server,
            aux,
            children,
            self.aof.backlog.free_disk,
            lambda: self.aof_rewriter,
            host,
            claims,
        )
        self.aof_rewriter: AofRewriter = AofRewriter(world, log, server, self.aof, self.rdb)
        self.aof_watch = AofWatch(world, log, server, self.aof, self.aof_rewriter, claims)
        self.data_set = DataSet(
            world, log, server, engine, self.rdb, self.aof, self.aof_rewriter, self.loading, claims
        )
        self.archiver = DataArchiver(world, log, server, engine, self.rdb, self.aof, self.aof_rewriter)
        self.set_aside = SetAsideSnapshots(world, log, server, self.rdb)

    def reset_statistics(self) -> None:
        self.aof.delayed_syncs = self.rdb.saves = self.aof_rewriter.count = self.aof_rewriter.failures = 0


def _rdb_aux(server: Server) -> dict[bytes, bytes]:
    """Returns the replication fields for an RDB file.

    They include the database that is currently selected in the replication stream. A replica that
    continues from this file needs that number, because the stream does not repeat the SELECT.
    """
    replication = server.replication
    position = {AUX_FIELD: replication.position().encode()} if server.core is not None else {}
    if replication.divergence.error or replication.backlog is None:
        return position  # Without repl-id, a restart from this file leads to a full sync.
    return position | {
        b"repl-stream-db": b"%d" % replication.database,
        b"repl-id": replication.id.encode(),
        b"repl-offset": b"%d" % replication.offset,
        TOKEN_FIELD: replication.token,
    }
