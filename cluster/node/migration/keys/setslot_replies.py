"""Replicates a primary's MIGRATING and IMPORTING slot states to its replicas, so that a migration survives a
failover. The reply to CLUSTER SETSLOT is delayed until the replicas have them.
"""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.core.server_reports import MarksReplicated
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.clients.setslot_batch import Setslot, SetslotBatch
from starling.cluster.node.migration.durability import REPLICA_WAIT_MS, ReplicaDurability, may_write
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.uncertain import Uncertain
from starling.protocol.gossip import slotset
from starling.protocol.resp.types import LATER, OK, Reply

CONFIRMATION_WAIT_MS = 2000
"""With cluster-write-acks (synchronous replication), CLUSTER SETSLOT waits at least this long for other nodes
to confirm the change before it fails. Confirming may take several fsyncs on those nodes.
"""
LOST_SLOT_GRACE_MS = 2000
"""A node remembers which keys a failed MIGRATE may have copied to the target. After losing their slot, it
keeps that record for this long.

The record may still be needed, because `redis-cli --cluster fix` assigns the slot to the target first and
migrates the remaining keys afterwards.
"""

UNCONFIRMED = Uncertain.SLOT_STATE.error()


class OpenSlots:
    def __init__(self, world: World, server: Server, core: Core, write_acks: WriteAcks) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._state = server.slot_state
        self._write_acks = write_acks
        self._replicas = ReplicaDurability(world, server, core, write_acks)
        self._batches: list[SetslotBatch] = []
        self._has_new_role = True
        self._offset = 0
        """The replication offset after the last change of a MIGRATING or IMPORTING state."""
        self._reported = 0
        self._lost_ms: dict[int, int] = {}
        core.slot_map.wait_for_replicas()

    def role_changed(self) -> None:
        self._has_new_role = True
        self._state.in_doubt.failed_here.clear()
        self._offset = self._reported = 0
        self.update()

    def update(self) -> None:
        """Replicates any changes of MIGRATING and IMPORTING states, before the next request runs."""
        if may_write(self._server, self._core):
            self._publish()
        self.check()

    def _publish(self) -> None:
        core, state = self._core, self._state
        if state.publish_marks(core.slot_marks()):
            self._offset = self._server.replication.offset
            if core.slot_map.marks.accepted:
                state.written()
                self._server.replication.ask_for_acks()
        if self._has_new_role:
            self._has_new_role = False
            # A MIGRATE of any of these keys may have been in flight at the failover or crash.
            for database in self._server.spread_databases():
                for slot in core.migrating:
                    keys = database.slot_keys(slot, database.slot_count(slot))
                    state.in_doubt.add(slot, [(database.index, key) for key in keys])

    def _expire_doubts(self) -> None:
        """Expires the record of keys that a failed MIGRATE may have copied to its target.

        The record marks the target's copies as stale. It is dropped once another shard has owned the slot for
        LOST_SLOT_GRACE_MS, because clients may have updated the keys there by then.
        """
        core, in_doubt, now_ms = self._core, self._state.in_doubt, self._world.now_ms()
        lost = [slot for slot in in_doubt.by_slot if core.owners[slot] not in (core.me, None)]
        self._lost_ms = {slot: self._lost_ms.get(slot, now_ms) for slot in lost}
        for slot, since_ms in self._lost_ms.items():
            if now_ms - since_ms >= LOST_SLOT_GRACE_MS:
                in_doubt.resolve(slot, list(in_doubt.by_slot[slot]))

    def setslot_done(
        self, session: Session, slots: tuple[int, ...], wait_ms: int | None = None, *, may_wait: bool
    ) -> Reply:
        """Returns the reply to a CLUSTER SETSLOT that has just been applied locally: OK, or LATER (which
        blocks the client) if replicas must first acknowledge the new slot state. `wait_ms` is the command's
        TIMEOUT, if it has one.
        """
        core, before = self._core, self._offset
        if may_write(self._server, self._core):
            self._publish()
        # No slot state changed and the slot is not open here, so there is nothing to wait for. This covers
        # nodes that take no part in the migration, and the source of a finished migration, which keeps its
        # MIGRATING state.
        is_open = any(slot in core.migrating or slot in core.importing for slot in slots)
        if self._offset == before and not is_open:
            return OK
        if self._write_acks.is_on and (self._offset != before or not self._replicas.have_marks(self._offset)):
            # Treat the state change as a write: a replica that does not acknowledge it leaves the in-sync
            # set.
            self._state.written()
            self._write_acks.update(self._world.now_ms())
        confirm_ms = max(CONFIRMATION_WAIT_MS, self._server.options.cluster_write_acks_timeout_ms)
        confirm_ms += core.outbox.disk_allowance_ms
        if core.settings.acks_alone:
            # Like a write, it also waits for the voters to agree to a set without a late replica.
            confirm_ms += core.settings.node_timeout_ms
        until_ms = self._world.now_ms() + (
            wait_ms or (confirm_ms if self._write_acks.is_on else REPLICA_WAIT_MS)
        )
        request = Setslot(core.slot_map.marks.accepted & slotset.from_slots(slots), self._offset, until_ms)
        request.has_timeout = wait_ms is not None
        if not may_wait or self._is_done(request):
            return OK
        if not isinstance(batch := session.waiting, SetslotBatch):
            batch = session.waiting = SetslotBatch(session)
            self._batches.append(batch)
            # The request shares its packet with the new state, so each replica wakes up only once.
            self._server.replication.ask_for_acks()
        elif not batch.is_pipelined:
            batch.is_pipelined = True
            self._world.call_at(self._world.now_ms(), self._server.replication.ask_for_acks)
        batch.commands.append(request)
        return LATER

    @property
    def awaits_acks(self) -> bool:
        return bool(self._batches or self._core.slot_map.marks.accepted or self._state.in_doubt.by_slot)

    @property
    def needs_check(self) -> bool:
        return self.awaits_acks or bool(self._lost_ms or self._reported)

    def check(self) -> None:
        """Replies to the blocked SETSLOT commands that replicas have acknowledged or that have timed out."""
        core = self._core
        if (self._state.in_doubt.by_slot or self._lost_ms) and may_write(self._server, self._core):
            self._expire_doubts()
        self._reported &= core.slot_map.marks.accepted
        is_published = core.slot_map.marks.accepted and self._state.marks == core.slot_marks()
        if (
            is_published
            and core.slot_map.marks.accepted != self._reported
            and self._replicas.have_marks(self._offset)
        ):
            self._reported = core.slot_map.marks.accepted
            core.execute(self._world.now_ms(), MarksReplicated(core.slot_map.marks.accepted))
        for batch in list(self._batches):
            for request in batch.commands:
                if request.reply is None:
                    request.reply = self._reply(request)
                    if request.reply is UNCONFIRMED:
                        self._server.statistics.count_error(UNCONFIRMED)
            if batch.is_complete and batch in self._batches:
                self._batches.remove(batch)
                batch.finish()

    def _reply(self, request: Setslot) -> Reply:
        """Returns the reply to a CLUSTER SETSLOT that is waiting for replicas to acknowledge it, or None if
        it must keep waiting.

        The wait also ends on a timeout, or if this node becomes a replica. The reply is then UNCERTAIN if
        cluster-write-acks is on or the command had a TIMEOUT, and OK otherwise.
        """
        if not self._core.me.is_replica:
            if self._is_done(request):
                return OK
            if self._world.now_ms() < request.until_ms:
                return None
        return UNCONFIRMED if self._write_acks.is_on or request.has_timeout else OK

    def _is_done(self, request: Setslot) -> bool:
        if self._write_acks.is_on and not self._core.outbox.is_durable:
            return False
        if request.claims:
            # A source that has given away its last slot may be removed as soon as we reply. If the majority
            # needs its vote, it must first have handed that over.
            voters = self._core.voters
            may_wait = self._world.now_ms() < request.until_ms
            awaits_vote = may_wait and voters.needs_every_vote() and voters.lag_behind_owners()
            return not (slotset.without(request.claims, self._core.me.claims) or awaits_vote)
        return self._replicas.have_marks(request.offset)
