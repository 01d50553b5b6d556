"""What a node does around each batch of requests, and after each ack from a replica.

This runs several times for a single write, so it is compiled. It calls an interpreted component only if that
has something to do.
"""

from __future__ import annotations

from typing import Protocol

from starling.cluster.core.data.count import Count
from starling.cluster.node.core.driver import CoreDriver
from starling.cluster.node.migration.atomic.manager import Migrations
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.migration.keys.setslot_replies import OpenSlots
from starling.cluster.node.persistence.aof import AofWriter
from starling.cluster.node.persistence.data_proof import DataProof
from starling.cluster.node.persistence.data_set import DataSet
from starling.cluster.node.world import World
from starling.cluster.server.server import Server


class Components(Protocol):
    """The parts of ServerNode that the hooks call."""

    world: World
    server: Server
    data_set: DataSet
    aof: AofWriter
    transfers: Transfers
    driver: CoreDriver | None
    data_proof: DataProof | None
    open_slots: OpenSlots | None
    migrations: Migrations | None


class NodeRequestHooks:
    """The `RequestHooks` of runtime/hooks.py. The components need them first, and are attached later."""

    def attach(self, node: Components) -> None:
        self._node, self._server, self._aof, self._driver = node, node.server, node.aof, node.driver
        self._begun_transfers = node.transfers.begun
        core = node.server.core
        self._inputs = core.inputs if core is not None else Count()
        self._settled_inputs = node.driver.settled_inputs if node.driver is not None else self._inputs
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
        core, driver = self._server.core, self._driver
        if core is not None and driver is not None and self._node.data_set.is_loaded:
            if self._settled_inputs.value != self._inputs.value:
                driver.catch_up()
            if self._node.world.now_ms() > core.stalls_at_ms:
                driver.tick()

    def after_requests(self) -> None:
        """Writes the AOF, saves nodes.conf and sends pending cluster bus messages. Runs after a batch of
        requests, before their replies are sent.
        """
        if self._begun_transfers:
            self._node.transfers.await_begun()
        self.before_reply()
        if self._server.tracking.is_used:
            self._server.tracking.flush_invalidations()
        if self._server.pubsub.deferred:
            self._server.pubsub.send_deferred()
        self._settle()

    def before_reply(self) -> None:
        """Flushes the AOF buffer, which must happen before a write is acknowledged."""
        server, driver = self._server, self._driver
        if not server.aof_buffer.pending:
            return
        if server.replication.primary is not None:
            self._settle()  # Slot claims from the stream are saved before the writes behind them.
        if driver is not None and server.options.appendfsync == "always":
            # These writes block for the disk anyway, and a restart must know whose they are.
            self._wait_for_data_layout(driver)
            self._aof.flush()
            if self._node.data_proof is not None:
                self._node.data_proof.aof_synced()
            self._wait_for_data_layout(driver)
        else:
            self._aof.flush()

    def _wait_for_data_layout(self, driver: CoreDriver) -> None:
        if self._inputs.value != self._saved_inputs:
            inputs = self._settled_inputs.value
            driver.wait_for_data_layout()
            self._saved_inputs = -1 if driver.save_error else inputs

    def _settle(self) -> None:
        is_due = self._settled_inputs.value != self._inputs.value or bool(self._unsent_publications)
        if is_due and self._driver is not None:
            self._driver.settle()

    def replica_acked(self) -> None:
        """Calls replication_advanced() while slots move. Each move begins with an input to the core."""
        if self._server.core is not None and self._inputs.value != self._inputs_without_moves:
            self.replication_advanced()

    def replication_advanced(self) -> None:
        """Replies to the CLUSTER SETSLOT commands whose acks have arrived, and advances atomic migrations."""
        core, open_slots, migrations = self._server.core, self._node.open_slots, self._node.migrations
        if core is not None and open_slots is not None and migrations is not None:
            open_slots.check()
            migrations.replication_advanced()
            awaits_acks = open_slots.awaits_acks or migrations.awaits_acks
            self._inputs_without_moves = -1 if awaits_acks else self._inputs.value
