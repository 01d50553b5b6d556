"""Plays the server's part of atomic slot migration in the core simulator, which has no keys.

It opens migrations on both sides, completes imports, replicates the migration records and trims. In place of
keys, it tracks for each node which slots it has no complete and current copy of.
"""

from __future__ import annotations

from dataclasses import dataclass, field

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.data.migration_commands import (
    AbortMigration,
    HoldSlots,
    ImportComplete,
    MigrationsDurable,
    SlotsTrimmed,
    StartExport,
    StartImport,
)
from starling.cluster.core.data.migration_records import RECORDED, UNRECORDED, Phase, SlotMigration
from starling.cluster.core.server_reports import MarksChanged, MarksLoaded
from starling.protocol.gossip.slotset import without
from starling.tools.sim.cores.nodes import CoreNodes, SimNode

STEP_MS = 2
"""The time that one step takes, such as the copy or a round trip to the replicas."""
_POLL_MS = 50
"""The interval at which a step that waits for a link or a node is tried again."""
HOLD_TIMEOUT_MS = 1000


@dataclass(slots=True)
class Data:
    """What a node's data set says about migrations. It survives a restart, as an AOF would."""

    records: dict[str, SlotMigration] = field(default_factory=dict)
    incomplete: int = field(default=0, repr=False)
    """The bitmap of the slots whose keys are missing, partial or outdated on this node."""
    written: int = 0
    """The number of the last change, counted across the cluster. A replica has its primary's number."""


class MigrationServers:
    """Drives the atomic migrations of a simulated cluster. It is idle until start() is called."""

    def __init__(self, cluster: CoreNodes) -> None:
        self._cluster = cluster
        self.data: dict[str, Data] = {}
        """Each node's data, by node id."""
        self.confirmed: dict[str, int] = {}
        """By shard id, the number of the last change that was reported as durable."""
        self.has_lost_data = False
        """Whether a replica was promoted that lacked durable changes, as asynchronous replication allows."""
        self._started = self._changes = 0
        self._is_awake = False
        self._versions: dict[SimNode, int] = {}
        self._was_replica: set[str] = set()

    def start(self, source: SimNode, target: SimNode, slots: int) -> str:
        """Starts a migration on both nodes and returns its id. Raises CommandRefused."""
        self._started += 1
        if self._started == 1:
            self._poll()
        migration_id, cluster = f"{self._started:040x}", self._cluster
        cluster.run_admin(source.name, StartExport(migration_id, slots, target.core.me.node_id))
        try:
            cluster.run_admin(target.name, StartImport(migration_id, slots, source.core.me.node_id))
        except CommandRefused as refusal:
            cluster.run_admin(source.name, AbortMigration(migration_id, str(refusal)))
            raise
        self.of(target).incomplete |= slots
        return migration_id

    def of(self, node: SimNode) -> Data:
        return self.data.setdefault(node.core.me.node_id, Data())

    def restarted(self, node: SimNode) -> None:
        """Loads the records of a node that has just started."""
        if self._started:
            node.core.slot_map.replicated.set_migrations(self.of(node).records)
            self._cluster.run_admin(node.name, MarksLoaded())

    def note_role(self, node: SimNode) -> None:
        """Notices a promotion, and whether it has lost changes."""
        core = node.core
        if core.me.is_replica:
            self._was_replica.add(core.me.node_id)
        elif core.me.node_id in self._was_replica:
            self._was_replica.remove(core.me.node_id)
            self.has_lost_data |= self.of(node).written < self.confirmed.get(
                core.members.shard_id(core.me), 0
            )

    def wake(self) -> None:
        """Takes a step soon, after a change to a node's records or links."""
        if self._started and not self._is_awake:
            self._is_awake = True
            self._cluster.call_later(STEP_MS, self._step)

    def _poll(self) -> None:
        self._cluster.call_later(_POLL_MS, self._poll)
        self.wake()

    def _step(self) -> None:
        self._is_awake = False
        for node in self._cluster.running():
            self.note_role(node)
            if node.core.me.is_replica:
                self._replicate(node)
            elif node.core.slot_map.migrations_version != self._versions.get(node, 0):
                self._publish(node)
            else:
                for record in list(node.core.slot_map.own_migrations.values()):
                    self._work(node, record)

    def _replicate(self, replica: SimNode) -> None:
        primary = self._cluster.node_with_id(replica.core.me.primary_id)
        if primary is None or primary.core.me.is_replica or not self._cluster.are_linked(primary, replica):
            return
        theirs, core = self.of(primary), primary.core
        if theirs.written != self.of(replica).written:
            self.data[replica.core.me.node_id] = Data(theirs.records, theirs.incomplete, theirs.written)
            self.wake()
            replica.core.slot_map.replicated.set_migrations(theirs.records)
            owners = (core.peers[each] for each in sorted(core.owners.among(core.slot_map.hidden_slots)))
            claims = tuple(owner.claim_fact() for owner in owners if owner.claims)
            self._cluster.run_admin(replica.name, MarksChanged(core.me.claim_fact(), claims))

    def _publish(self, node: SimNode) -> None:
        core, data = node.core, self.of(node)
        records = {
            key: record for key, record in core.slot_map.own_migrations.items() if record.phase in RECORDED
        }
        if records != data.records:
            self.wake()
            self._changes += 1
            data.records, data.written = records, self._changes
            core.slot_map.replicated.set_migrations(records)
        replicas = (each for each in core.members.replicas_of(core.me.node_id) if not each.failed)
        if all(self.data.get(each.node_id, Data()).written == data.written for each in replicas):
            shard_id = core.members.shard_id(core.me)
            self.confirmed[shard_id] = max(data.written, self.confirmed.get(shard_id, 0))
            self.wake()
            self._versions[node] = core.slot_map.migrations_version
            self._cluster.run_admin(node.name, MigrationsDurable(core.slot_map.migrations_version))

    def _work(self, node: SimNode, record: SlotMigration) -> None:
        run, key = self._cluster.run_admin, record.migration_id
        if node.core.queries.may_trim(record):
            self.of(node).incomplete |= node.core.queries.slots_to_trim(record)
            run(node.name, SlotsTrimmed(key))
        elif record.phase in UNRECORDED or record.phase is Phase.IMPORTING:
            other = self._cluster.node_with_id(record.peer_id)
            theirs = (
                other.core.slot_map.own_migrations.get(key)
                if other and self._cluster.are_linked(node, other)
                else None
            )
            if theirs is None or theirs.phase is Phase.DISCARDING:
                run(node.name, AbortMigration(key, "the connection was lost"))
            elif record.phase is Phase.COPYING:
                run(node.name, HoldSlots(key, HOLD_TIMEOUT_MS))
            elif theirs.phase is Phase.HOLDING:
                self.of(node).incomplete = without(self.of(node).incomplete, record.slots)
                run(node.name, ImportComplete(key))
