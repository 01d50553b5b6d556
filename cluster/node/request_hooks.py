"""What a node does around each batch of requests, and after each ack from a replica.

This runs several times for a single write, so it is compiled. It calls an interpreted component only if that
has something to do.
"""

from __future__ import annotations

from typing import Protocol

from starling.cluster.core.data.count import Count
from starling.cluster.node.cluster_parts import ClusterParts
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.persistence.aof import WAITING
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.world import World
from starling.cluster.server.server import Server


class Node(Protocol):
    """The cluster's parts are built later, because they use the hooks."""

    cluster: ClusterParts | None


class NodeRequestHooks:
    """The `RequestHooks` of runtime/hooks.py."""

    def __init__(
        self, world: World, server: Server, persistence: Persistence, transfers: Transfers, node: Node
    ) -> None:
        self._world, self._server, self._node = world, server, node
        self._aof, self._data_set = persistence.aof, persistence.data_set
        self._unstored = persistence.aof.unstored
        self._transfers, self._begun_transfers = transfers, transfers.begun
        core = server.core
        self._inputs = core.inputs if core is not None else Count()
        self.settled_inputs = Count(-1) if core is not None else self._inputs
        """The value of `Core.inputs` whose effects have been carried out. The CoreDriver sets it."""
        self._unsent_publications = core.unsent_publications if core is not None else []
        self._saved_inputs = -1
        """The value of `Core.inputs` up to which this node's role, slots and proof are on disk."""
        self._inputs_without_moves = -1
        """The value of `Core.inputs` when no move of a slot was last seen to wait for acks."""

    def before_requests(self) -> None:
        """Brings the cluster state up to date before client requests run, if its timers are overdue by more
        than the node timeout.

        A process that was suspended (SIGSTOP) may have lost its slots, and may read client requests before
        its timers fire. It must not serve them based on its old view of the cluster.
        """
        core = self._server.core
        if core is not None and (cluster := self._node.cluster) is not None and self._data_set.is_loaded:
            if self.settled_inputs.value != self._inputs.value:
                cluster.driver.catch_up()
            if self._world.now_ms() > core.stalls_at_ms:
                cluster.driver.tick()

    def after_requests(self) -> None:
        """Writes the AOF, saves nodes.conf and sends pending cluster bus messages. Runs after a batch of
        requests, before their replies are sent.
        """
        if self._begun_transfers:
            self._transfers.await_begun()
        self.before_reply()
        if self._server.tracking.is_used:
            self._server.tracking.flush_invalidations()
        if self._server.pubsub.deferred:
            self._server.pubsub.send_deferred()
        self._settle()

    def before_reply(self) -> None:
        """Flushes the AOF buffer, which must happen before a write is acknowledged."""
        aof_buffer = self._server.aof_buffer
        if aof_buffer.pending:
            self._flush_aof()
        if self._unstored.waiting and (aof_buffer.error or not (aof_buffer.pending or self._awaits_base())):
            self._unstored.release()

    def _awaits_base(self) -> bool:
        """Whether this standalone primary was promoted so soon after a full sync that a restart would not
        load its new AOF yet. In a cluster, write acks cover that.
        """
        if self._server.core is not None or self._aof.state != WAITING:
            return False
        replication = self._server.replication
        return replication.primary is None and not replication.is_enabling_aof and self._aof.always_syncs()

    def _flush_aof(self) -> None:
        server = self._server
        if server.replication.primary is not None:
            self._settle()  # Slot claims from the stream are saved before the writes behind them.
        always_syncs = server.core is not None and self._aof.always_syncs()
        if always_syncs and (cluster := self._node.cluster) is not None:
            # These writes block for the disk anyway, and a restart must know whose they are.
            self._wait_for_data_layout(cluster)
            self._aof.flush()
            cluster.data_proof.aof_synced()
            self._wait_for_data_layout(cluster)
        else:
            self._aof.flush()

    def _wait_for_data_layout(self, cluster: ClusterParts) -> None:
        if self._inputs.value != self._saved_inputs:
            inputs = self.settled_inputs.value
            cluster.driver.wait_for_data_layout()
            self._saved_inputs = -1 if cluster.driver.save_error else inputs

    def _settle(self) -> None:
        is_due = self.settled_inputs.value != self._inputs.value or bool(self._unsent_publications)
        if is_due and (cluster := self._node.cluster) is not None:
            cluster.driver.settle()

    def replica_acked(self) -> None:
        """Calls replication_advanced() while slots move. Each move begins with an input to the core."""
        if self._server.core is not None and self._inputs.value != self._inputs_without_moves:
            self.replication_advanced()

    def replication_advanced(self) -> None:
        """Replies to the CLUSTER SETSLOT commands whose acks have arrived, and advances atomic migrations."""
        if (cluster := self._node.cluster) is not None:
            open_slots, migrations = cluster.open_slots, cluster.migrations
            open_slots.check()
            migrations.replication_advanced()
            awaits_acks = open_slots.awaits_acks or migrations.awaits_acks
            self._inputs_without_moves = -1 if awaits_acks else self._inputs.value
