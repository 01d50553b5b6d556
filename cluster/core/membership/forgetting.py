"""Applies the CLUSTER FORGET that another node has run.

A member that still lists a forgotten node has a different view, so anti-entropy starts an exchange with it,
however long it was down. Every exchange carries the tombstones.

A mistaken FORGET on one node must not stop the whole cluster, or take a shard's last copy out of it. So the
other members keep a node for as long as it is needed. If it is still needed and answering after a minute,
they cancel its removal, as the ban ends in Redis. The wait lets a member that was down catch up first.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import Tombstone
from starling.protocol.values import component

OBJECTION_MS = 60_000


@component
class Forgetting:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _tombstones: parts.Tombstones
    _remove: Callable[[Peer], None]

    def __post_init__(self) -> None:
        self._kept_since_ms: dict[str, int] = {}

    def receive(self, entries: Iterable[Tombstone]) -> None:
        """Call it before merging the facts of the same message, which may add a node again."""
        self._tombstones.merge(entries)
        before, self._kept_since_ms = self._kept_since_ms, {}
        for node_id in sorted(self._tombstones.removed_ids.intersection(self._members.ids)):
            peer = self._members.get(node_id)
            if peer is not None and self._is_needed(peer):
                self._keep(peer, before.get(node_id, self._env.now_ms))
            elif peer is not None and node_id != self._members.me.primary_id:  # nodes.conf must name it.
                self._remove(peer)

    def _is_needed(self, peer: Peer) -> bool:
        members, slot_map, node_id = self._members, self._slot_map, peer.node_id
        if self._voters.must_keep(peer):
            return True
        if peer.failing:  # The voters elect a replica only in place of a primary that they know.
            return bool(peer.owned) and any(not each.failing for each in members.replicas_of(node_id))
        return (
            bool(peer.owned)
            or node_id in self._voters
            or peer.primary_id in members.failing_primaries
            or (peer.primary_id == members.me.node_id and self._local_copy.is_comparing_data)
            or node_id in slot_map.marks.node_ids()
            or any(each.peer_id == node_id for each in slot_map.own_migrations.values())
        )

    def _keep(self, peer: Peer, since_ms: int) -> None:
        if self._env.now_ms - since_ms < OBJECTION_MS or peer.failing or peer.pong_received_ms <= since_ms:
            self._kept_since_ms[peer.node_id] = since_ms
        else:
            self._tombstones.record(peer.node_id, is_removed=False)
            text = f"Node {peer.node_id} stays in spite of CLUSTER FORGET, because the cluster needs it"
            self._outbox.trace("warning", text)
