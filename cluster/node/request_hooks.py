"""What a node does around each batch of requests, and after each ack from a replica.

This runs several times for a single write, so it is compiled. It calls an interpreted component only if that
has something to do.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Protocol

from starling.cluster.core.data.count import Count
from starling.cluster.engine.engine import Engine
from starling.cluster.engine.reply_rules import ReplyRules
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.migration.keys.migrate import Transfers
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.replication.replicas import ReplicaLinks
from starling.cluster.node.world import World
from starling.cluster.server.server import Server

if TYPE_CHECKING:
    from starling.cluster.node.cluster_parts import ClusterParts


class Node(Protocol):
    """These parts are built later, because they use the hooks."""

    replicas: ReplicaLinks
    cluster: ClusterParts | None


class NodeRequestHooks:
    """The `RequestHooks` of runtime/hooks.py."""

    def __init__(
        self,
        world: World,
        server: Server,
        engine: Engine,
        rules: ReplyRules,
        write_acks: WriteAcks,
        persistence: Persistence,
        transfers: Transfers,
        node: Node,
    ) -> None:
        self._world, self._server, self._node = world, server, node
        self._aof, self._data_set = persistence.aof, persistence.data_set
        self._engine, self._rules, self._write_acks, self._stored = engine, rules, write_acks, server.stored
        self._group_commit, self._clock = persistence.aof.group_commit, server.clock
        self._batch_offset = -1
        """The replication offset of the last write that group commit has let pass."""
        self._has_timer = False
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
        """Flushes the AOF buffer, saves nodes.conf and sends pending cluster bus messages. Runs after a batch
        of requests, before their replies are sent.
        """
        if self._begun_transfers:
            self._transfers.await_begun()
        self.before_reply()
        self._end_batch()

    def _end_batch(self) -> None:
        self._rules.end_batch()
        if self._server.tracking.is_used:
            self._server.tracking.flush_invalidations()
        if self._server.pubsub.deferred:
            self._server.pubsub.send_deferred()
        self._settle()

    def before_reply(self) -> None:
        """Flushes the AOF buffer. Writes whose replies wait for the disk may be left for a larger batch."""
        was_delaying, is_primary = self._group_commit.is_delaying, self._server.replication.primary is None
        if self._server.aof_buffer.pending and is_primary and self._stored.is_awaited():
            self._commit_group()
        else:
            self._group_commit.end_delay()
            if self._server.aof_buffer.pending:
                if not is_primary:
                    self._settle()  # Slot claims from the stream are saved before the writes behind them.
                self._aof.flush()
        if was_delaying and not self._group_commit.is_delaying:
            self._node.replicas.delay_ended()
        if self._stored.is_full != self._aof.queue.is_full():
            self._stored.is_full = not self._stored.is_full
            self._node.replicas.disk_advanced()
            self._engine.retry_soon()

    def _commit_group(self) -> None:
        group, acks, now_ns = self._group_commit, self._write_acks, self._clock.stopwatch_ns()
        is_stored = self._stored.end_bytes >= self._server.aof_buffer.submitted_bytes
        if group.may_begin(
            now_ns,
            len(acks.waiting.connections),
            is_disk_busy=self._aof.queue.batch is not None,
            is_answered=is_stored and (not acks.is_on or acks.acknowledged >= self._batch_offset),
        ):
            self._batch_offset = self._server.replication.data_offset
            self._aof.flush()
        elif group.is_delaying and not self._has_timer:
            self._has_timer, wait_ms = True, group.deadline_ns // 1_000_000 - now_ns // 1_000_000 + 1
            self._world.call_at(self._world.now_ms() + wait_ms, self._check_delay)

    def _check_delay(self) -> None:
        self._has_timer = False
        if self._group_commit.is_delaying:
            self.before_reply()

    def disk_advanced(self, end_bytes: int, offset: int) -> None:
        """Starts the next batch, records the proof of the last one, and only then sends its replies."""
        if self._aof.queue.batch is None:
            self._group_commit.stored(self._clock.stopwatch_ns())
        self.before_reply()
        cluster = self._node.cluster if self._server.core is not None else None
        if cluster is not None and self._stored.is_awaited():
            cluster.data_proof.aof_synced()
        if self._server.aof_buffer.error:
            self._advance(0, 0)
        elif cluster is None or self.is_layout_saved():
            self._advance(end_bytes, offset)
        else:
            cluster.driver.when_saved(partial(self._advance, end_bytes, offset))
        self._end_batch()

    def _advance(self, end_bytes: int, offset: int) -> None:
        self._stored.advance(end_bytes, offset)
        self._node.replicas.disk_advanced()  # First, since a client may read from a replica next.
        self._write_acks.disk_advanced()
        if self._group_commit.is_delaying:
            self.before_reply()
        self.replica_acked()

    def is_layout_saved(self) -> bool:
        """A restart must know whose the writes are, and whether to trust the files."""
        if self._inputs.value == self._saved_inputs or (cluster := self._node.cluster) is None:
            return True
        if cluster.driver.awaits_data_layout:
            return False
        self._saved_inputs = -1 if cluster.driver.save_error else self.settled_inputs.value
        return True

    def _settle(self) -> None:
        is_due = self.settled_inputs.value != self._inputs.value or bool(self._unsent_publications)
        if is_due and (cluster := self._node.cluster) is not None:
            cluster.driver.settle()

    def replica_acked(self) -> None:
        """Resumes the cursors and the slot moves that wait for acks or the disk. Each move begins with an
        input to the core.
        """
        if self._server.queries.postponed:
            self._server.queries.resume()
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
