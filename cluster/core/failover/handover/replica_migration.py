"""Replica migration: moves a spare replica to a primary that has no working replica left.

The rules are those of Redis. A primary is orphaned if it owns slots, has no working replica, and is expected
to have one: it had replicas, or was promoted from a replica, or got its first slots in a cluster with
replicas. Among the primaries with the most working replicas, the replica with the smallest id moves, provided
that its primary keeps cluster-migration-barrier replicas. All nodes share the same view, so only one replica
moves.

The replica waits until the primary has been orphaned for DELAY_MS, because after a failover the other
replicas of the dead primary are about to switch to the new one. If views differ and two replicas move, the
orphan just gets an extra replica.
"""

from __future__ import annotations

from starling.cluster.core.myself.roles import Roles
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.values import component

DELAY_MS = 5000
CHECK_PERIOD_MS = 500


@component
class SpareReplicas:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _management: parts.Management
    _roles: Roles

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._orphaned_ms: dict[str, int] = {}
        self._next_ms = self._env.now_ms
        self._checked_changes = -1

    def deadline_ms(self) -> int | None:
        if not self._is_spare() or (self._checked_changes == self._members.changes and not self._orphaned_ms):
            return None
        return self._next_ms

    def tick(self) -> None:
        if not self._is_spare():
            self._orphaned_ms.clear()
            self._checked_changes = -1
            return
        if self._env.now_ms < self._next_ms:
            return
        self._next_ms = self._env.now_ms + CHECK_PERIOD_MS
        self._checked_changes = self._members.changes
        orphans = [primary.node_id for primary in self._members.primaries if self._is_orphaned(primary)]
        self._orphaned_ms = {id_: self._orphaned_ms.get(id_, self._env.now_ms) for id_ in orphans}
        due = [id_ for id_, since_ms in self._orphaned_ms.items() if self._env.now_ms - since_ms >= DELAY_MS]
        if due and self._should_migrate():
            self._outbox.trace("notice", f"Migrating to orphaned master {due[0]}")
            self._roles.replicate(self._members.peers[due[0]])

    def _is_spare(self) -> bool:
        """Returns whether this replica might migrate to another primary: migration is allowed, the cluster is
        up, and its own primary has more replicas than it must keep.
        """
        me = self._me
        allowed = self._management.allows_replica_migration and self._slot_map.is_ok and me.is_replica
        kept = max(1, self._env.settings.migration_barrier)
        return allowed and len(self._members.replica_index.of(me.primary_id or "")) > kept

    def _is_orphaned(self, primary: Peer) -> bool:
        return primary.wants_replicas and not primary.failed and not self._working(primary.node_id)

    def _working(self, primary_id: str) -> list[str]:
        """Returns the ids of a primary's replicas that are not FAIL."""
        failing = self._members.failing
        return [
            node_id
            for node_id in self._members.replica_index.of(primary_id)
            if node_id not in failing or not failing[node_id].failed
        ]

    def _should_migrate(self) -> bool:
        ours = self._working(self._me.primary_id or "")
        if (
            sum(node_id not in self._members.failing for node_id in ours)
            <= self._env.settings.migration_barrier
        ):
            return False
        groups = [
            self._working(primary_id)
            for primary_id in self._members.replica_index.primary_ids()
            if primary_id not in self._members.failing or not self._members.failing[primary_id].failed
        ]
        most = max(map(len, groups), default=0)
        if most < 2:
            return False
        return self._me.node_id == min(group[0] for group in groups if len(group) == most)
