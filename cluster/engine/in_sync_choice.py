"""Chooses the replicas that a primary proposes as its in-sync set. write_acks.py describes the rules."""

from __future__ import annotations

from dataclasses import dataclass

from starling.cluster.core.core import Core
from starling.cluster.core.data.migration_records import HANDED_OVER
from starling.cluster.core.peers import Peer
from starling.cluster.engine.replica_progress import ReplicaProgress
from starling.protocol.gossip.health import NodeHealth

_CANNOT_STORE = (NodeHealth.AOF_FAILED, NodeHealth.DISK_STALLED)


@dataclass(slots=True, kw_only=True)
class InSyncChoice:
    """What a primary knows at one moment.

    - `agreed`: the present set, or None on a new primary, which has been one for `waited_ms`.
    - `answered`: the offset that a replica needs in order to join.
    - `left_offset`: our offset when a member last announced its shutdown.
    """

    core: Core
    progress: ReplicaProgress
    online: set[str]
    agreed: tuple[str, ...] | None
    answered: int
    left_offset: int
    waited_ms: int
    timeout_ms: int
    has_successors: bool
    is_read_waiting: bool
    is_slot_state_waiting: bool

    def members(self) -> tuple[str, ...] | None:
        """Returns the set, which names the primary if it has no replica, or None to wait for replicas."""
        core, progress = self.core, self.progress
        ready = {each for each in self.online - progress.leaving if progress.has_acked(each, self.answered)}
        known = ({*(self.agreed or ())} | ready) - {core.me.node_id, core.autopilot.leaving_replica}
        chosen = self._however_few(known) if core.settings.acks_alone else self._at_least_required(known)
        return None if chosen is None else tuple(sorted(chosen)) or (core.me.node_id,)

    def _however_few(self, members: set[str]) -> set[str] | None:
        members = (members & self.online) - self.progress.late - self.progress.leaving
        is_new = self.agreed is None and self.waited_ms <= self.timeout_ms
        if is_new and any(not (each.failing or each.node_id in members) for each in self._shard()):
            return None  # A live member of the shard is about to connect.
        return members

    def _at_least_required(self, members: set[str]) -> set[str] | None:
        progress, required = self.progress, self.core.settings.required_replicas
        if len(members - progress.late) >= required:
            members -= progress.late
            staying = members - progress.leaving
            # Without writes, a dead replica is never late. It must not become the only electable one.
            has_enough = sum(progress.has_acked(each, self.left_offset) for each in staying) >= required
            return staying if has_enough else members
        if self.agreed is not None:
            return members - {*filter(self._must_leave, progress.stalled)}
        return members if self._should_stop_waiting() else None

    def _shard(self) -> list[Peer]:
        """Returns the other members of the shard, without those whose AOF keeps them from joining the set."""
        members = self.core.members
        shard = (each for each in members.others if members.same_shard(each, members.me))
        return [each for each in shard if each.health not in _CANNOT_STORE]

    def _should_stop_waiting(self) -> bool:
        """Returns whether a new primary gives up waiting for as many synced replicas as are required: once
        the node timeout has passed, or all its replicas have failed.
        """
        # The replicas learn of our promotion only after its fsync.
        if self.waited_ms > self.core.settings.node_timeout_ms + self.core.outbox.disk_allowance_ms:
            return True
        # Some may not have heard of our promotion yet. If we failed, a set without them would elect nobody.
        return all(each.failed for each in self._shard() if each.is_replica)

    def _must_leave(self, node_id: str) -> bool:
        """Returns whether a stalled replica should leave the in-sync set although too few would remain.

        The shard then needs an operator if this primary dies too. That is the lesser harm if something waits
        for a replica that is gone, or if a hand-over of slots has waited for it until `repl-timeout`.
        """
        core = self.core
        peer = core.members.get(node_id)
        if peer is None or not self.has_successors:
            return True
        is_handing_over = any(each.phase in HANDED_OVER for each in core.slot_map.own_migrations.values())
        if self.is_slot_state_waiting and is_handing_over and node_id not in self.online:
            return True
        has_exited = node_id in self.progress.disconnected and peer.failing
        is_gone = has_exited or peer.primary_id != core.me.node_id
        return is_gone and (self.is_slot_state_waiting or self.is_read_waiting)
