"""The members of the cluster in this node's view, indexed by role and failure state."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from starling.cluster.core.data.view_hash import ViewHash
from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.member_list import (
    Ordered,
    PeerTable,
    ReplicaIndex,
    SharedView,
    index_of,
    with_id,
    without_id,
)
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.capabilities import NEWER_TYPES


class Members:
    """Invariant: the indexes and the view hash match the peers.

    - `ids`: the sorted ids of all members, including this node and excluding handshakes.
    - `primary_ids`: the sorted ids of the members that own slots. Both tuples are replaced on a change.
    - `others`, `primaries`: the peers of those ids; `others` leaves out this node. Length and indexing are
      cheap, but iteration is expensive in a large cluster.
    - `failing`: the peers that are PFAIL or FAIL. `failing_primaries` are those that own slots, and
      `failed_primaries` those that own slots and are FAIL.
    - `older_ids`: the members that have reported capabilities without NEWER_TYPES. Some may have left.
    - `changes`: counts the changes of failure flags, slot owners, roles and voters.
    - `saved_incarnation`: the upper bound on this node's incarnations that nodes.conf stores.
    """

    def __init__(self, env: Environment, outbox: Outbox, me: Peer, base: SharedView) -> None:
        self._env = env
        self._outbox = outbox
        self.me: Final = me
        self.peers: Final = PeerTable(base)
        self.failing: dict[str, Peer] = {}
        self.failing_primaries: set[str] = set()
        self.failed_primaries: set[str] = set()
        self.older_ids: set[str] = set()
        self.changes, self.saved_incarnation = 0, me.incarnation
        self._index(base)

    def _index(self, base: SharedView) -> None:
        self.peers[self.me.node_id] = self.me
        self.replica_index = ReplicaIndex(base)
        self.view = ViewHash(base.view)
        for node_id in base.failing_ids:
            self.failure_flags_changed(self.peers[node_id])
        self.rehash(self.me)
        self._members_changed(with_id(base.ids, self.me.node_id))
        self._primaries_changed(base.primary_ids)

    def adopt_view(self, base: SharedView) -> None:
        """Takes the members and this node's role from the first view of a new cluster."""
        assert not self.others
        me, seat = self.me, base.peers[self.me.node_id]
        me.is_replica, me.primary_id = seat.is_replica, seat.primary_id
        me.claims, me.owned = seat.claims, seat.owned
        me.record_hash, me.wants_replicas = seat.record_hash, seat.wants_replicas
        self.peers.start_from(base)
        self.changes += 1
        self._index(base)

    def restore(self, saved: Iterable[Peer]) -> None:
        for peer in (each for each in saved if each.node_id != self.me.node_id):
            # nodes.conf does not store the voters behind a FAIL, and other nodes ignore a FAIL without them.
            # Nodes that have the voters will resend it. If none has, the failure is detected again within the
            # node timeout.
            self.peers[peer.node_id] = replace(peer, failed=False, suspected=False)
            self.rehash(self.peers[peer.node_id])
            self.changes += 1
        self._members_changed(
            tuple(sorted(peer.node_id for peer in self.peers.values() if not peer.handshake))
        )
        self.replica_index.rebuild(self.peers.values())
        for primary_id in self.replica_index.primary_ids():
            if primary_id in self.peers:
                self.peers[primary_id].wants_replicas = True

    @property
    def view_hash(self) -> int:
        """A hash of every member's address, slots and FAIL state, by which nodes compare their views."""
        return self.view.whole

    def get(self, node_id: str) -> Peer | None:
        """Returns the member with this id, or None for an unknown id, a handshake or this node itself."""
        peer = self.peers.get(node_id)
        return None if peer is None or peer is self.me or peer.handshake else peer

    def my_primary(self) -> Peer | None:
        """Returns this node's primary, or None if this node is not a replica."""
        return self.peers.get(self.me.primary_id) if self.me.primary_id else None

    def index(self, node_id: str) -> int | None:
        """Returns a member's index in `ids`, or None."""
        return index_of(self.ids, node_id)

    def primary_index(self, node_id: str) -> int | None:
        """Returns a member's index in `primary_ids`, or None if it owns no slots."""
        return index_of(self.primary_ids, node_id)

    def shard_id(self, peer: Peer) -> str:
        """Returns a member's shard id: the id of the shard's first primary, which failovers preserve."""
        primary = self.peers.get(peer.primary_id or "", peer)
        return primary.shard_id or primary.node_id

    def replicas_of(self, node_id: str) -> list[Peer]:
        return [self.peers[replica_id] for replica_id in self.replica_index.of(node_id)]

    def advertise(self, capability: int, *, is_set: bool) -> None:
        """Sets or clears one of this node's capabilities. Members see it at their next query."""
        self.me.capabilities = (self.me.capabilities or 0) & ~capability | capability * is_set

    def capabilities_changed(self, peer: Peer) -> None:
        (self.older_ids.discard if peer.supports(NEWER_TYPES) else self.older_ids.add)(peer.node_id)

    def older(self) -> list[Peer]:
        return [peer for node_id in sorted(self.older_ids) if (peer := self.get(node_id))]

    def same_shard(self, one: Peer, other: Peer) -> bool:
        return self.shard_id(one) == self.shard_id(other)

    def supersedes(self, new: Peer, old: Peer) -> bool:
        """Returns whether `new` has replaced `old`, which still announces itself as a primary.

        A primary that is importing its first slots has none to lose, so the shard's greatest epoch decides.
        """
        if new.is_replica or old.is_replica or new.config_epoch <= old.config_epoch:
            return False
        # A stored nodes.conf can have two working primaries with one shard id. Their slots are disjoint.
        return self.same_shard(new, old) and (not old.owned or bool(new.claims & old.claims))

    def successor(self, primary: Peer) -> Peer | None:
        """Returns the newest primary that has taken over the shard of `primary`, or None. It scans all
        members.
        """
        found = [peer for peer in self.peers.values() if self.supersedes(peer, primary)]
        return max(found, key=lambda peer: peer.config_epoch, default=None)

    def slotless_successor(self, peer: Peer) -> Peer | None:
        """Returns the node that has replaced `peer` if `peer` is a primary without slots, otherwise None.

        A primary with slots needs no such check: its replacement shows in the slots having a new owner.
        """
        return None if peer.is_replica or peer.claims else self.successor(peer)

    def current_primary(self, peer: Peer) -> Peer:
        """Returns the current primary of a peer's shard, in this node's view. Takes O(members)."""
        seen: set[str] = set()
        while peer.node_id not in seen and peer.is_replica:
            seen.add(peer.node_id)
            peer = self.peers.get(peer.primary_id or "", peer)
        return self.successor(peer) or peer

    # Changes

    def rehash(self, peer: Peer) -> None:
        """Updates the view hash. Call it after a member's address, slots or FAIL state has changed."""
        before = peer.record_hash
        peer.record_hash = 0 if peer.handshake else peer.digest()
        if before != peer.record_hash:
            self.view.change(peer.node_id, before, peer.record_hash)

    def add(self, peer: Peer) -> None:
        self.peers[peer.node_id] = peer
        self.rehash(peer)
        if not peer.handshake:
            self._members_changed(with_id(self.ids, peer.node_id))

    def remove(self, peer: Peer) -> None:
        del self.peers[peer.node_id]
        self.set_primary(peer, None)
        self.failing.pop(peer.node_id, None)
        self.failing_primaries.discard(peer.node_id)
        self.failed_primaries.discard(peer.node_id)
        if peer.record_hash:
            self.view.change(peer.node_id, peer.record_hash, 0)
        peer.record_hash = 0
        self._members_changed(without_id(self.ids, peer.node_id))

    def set_primary(self, peer: Peer, primary_id: str | None) -> None:
        """Records that a peer, or this node, now replicates `primary_id`. None means promoted or removed."""
        before = peer.primary_id
        peer.is_replica, peer.primary_id = primary_id is not None, primary_id
        if primary_id == before:
            return
        self.changes += 1
        if peer.node_id in self.peers:
            # A removed peer also loses its primary, but that must not be reported as a promotion.
            self._emit_role_event(peer)
        if before is None:
            peer.demoted_ms = self._env.now_ms
        self.replica_index.move(peer.node_id, before, primary_id)
        if before is not None and before in self.peers:
            self.peers[before].wants_replicas = bool(self.replica_index.of(before))
        if primary_id is None:
            peer.wants_replicas = True
        elif primary_id in self.peers:
            self.peers[primary_id].wants_replicas = True

    def _emit_role_event(self, peer: Peer) -> None:
        node_id, primary_id = peer.node_id, peer.primary_id
        if primary_id is None:
            self._outbox.emit(ClusterEvent("debug", f"Node {node_id} is a master now", "promoted", node_id))
        else:
            text = f"Node {node_id} is a replica of {primary_id} now"
            self._outbox.emit(ClusterEvent("debug", text, "follows", node_id, primary_id))

    def failure_flags_changed(self, peer: Peer) -> None:
        """Updates the sets of failing members. Call it after changing `suspected` or `failed`."""
        self.changes += 1
        failing = peer.failing
        if failing:
            self.failing[peer.node_id] = peer
        else:
            self.failing.pop(peer.node_id, None)
        _put(self.failing_primaries, peer.node_id, failing and peer.owned != 0)
        _put(self.failed_primaries, peer.node_id, peer.failed and peer.owned != 0)

    def set_owned(self, peer: Peer, slots: int) -> None:
        """Sets a peer's slots. An owner of slots counts as a primary, even before its own claim says so."""
        peer.owned, peer.is_replica = slots, peer.primary_id is not None and not slots
        if peer.node_id in self.failing:
            self.failure_flags_changed(peer)
        change = with_id if peer.owned else without_id
        ids = change(self.primary_ids, peer.node_id)
        if ids is not self.primary_ids:
            self.changes += 1
            peer.wants_replicas |= bool(peer.owned and self.replica_index)
            self._primaries_changed(ids)

    def voters_changed(self) -> None:
        self.changes += 1

    def set_my_claims(self, slots: int) -> None:
        """Sets the slots that this node claims. The caller must announce the change."""
        self.me.claims = slots

    def reserve_incarnations(self, up_to: int) -> None:
        assert up_to > self.saved_incarnation
        self.saved_incarnation = up_to
        self._outbox.save(durable=True)

    def take_new_id(self, node_id: str) -> None:
        assert not self.others
        self.remove(self.me)
        self.me.node_id = node_id
        self.add(self.me)

    def _members_changed(self, ids: tuple[str, ...]) -> None:
        self.ids = ids
        self.others = Ordered(self.peers, ids, self.me.node_id)

    def _primaries_changed(self, ids: tuple[str, ...]) -> None:
        self.primary_ids = ids
        self.primaries = Ordered(self.peers, ids)


def _put(ids: set[str], node_id: str, belongs: bool) -> None:
    if belongs:
        ids.add(node_id)
    else:
        ids.discard(node_id)
