"""What every room of the core works on: the view of the cluster, and the effects of the input at hand."""

from __future__ import annotations

import random

from starling.cluster.core.effects import Address, ClusterEvent, Effect, Send, Trace
from starling.cluster.core.followers import ReplicaIndex
from starling.cluster.core.gossip.rumor_trace import RumorTrace
from starling.cluster.core.gossip.statistics import GossipStats
from starling.cluster.core.gossip.view_hash import ViewHash
from starling.cluster.core.member_list import (
    Ordered,
    Owners,
    PeerTable,
    SharedView,
    index_of,
    with_id,
    without_id,
)
from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import Settings
from starling.cluster.core.slots.states import MarkKind, SlotMark
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX, Message, SyncRecord
from starling.protocol.gossip.slotset import ALL_SLOTS, SLOTS

SAVE_DELAY_MS = 20
"""How long a change that nobody relies on (what others told us) may wait for nodes.conf, so that many share a
write: slots move by the thousand."""


class State:
    """One node's view. Rooms change it through their own functions; all of them may read it.

    `now_ms` is the time of the input at hand. `member_ids` has the ids of all members, this node included, in
    order and without handshakes; `primary_ids` those of them that own slots. They are replaced, never
    changed. `members` are the roster's peers but for this node, `primaries` those of `primary_ids`: their
    length and one by its place are cheap, going through them is not, in a large cluster. `failing` are the
    peers that are suspected or failed, `failing_primaries` those of them that own slots, and
    `failed_primaries` those of these that are failed; whoever changes that of a peer calls judged().
    `serving` has a 1 for each slot that this primary serves to anyone now, `reading` for each that this
    replica serves to clients that have said READONLY. `uncovered` are the slots without an owner.
    `replica_index` has each primary's replicas. `changes` counts what
    may make a primary an orphan: judgements, new owners, new replicas.
    `by_link` are the ids of members that datagrams do not reach (datagrams.py); `came_by_link` says that
    the message at hand has come by a TCP link.
    `accepted` are the importing slots that were assigned to this node, which has yet to claim them.
    `replicated_marks` are the open slots as of this node's replication offset, whatever its role.
    `waits_for_replicas` is set by a node that reports when its replicas have them (MarksReplicated).
    `saved_incarnation` is an incarnation that none was given above, as nodes.conf has it.
    `data_age_ms` is for how long this replica has heard nothing from its primary, beyond the ping period.
    `diverged` says that it could not apply a command from its primary.
    `synced` says that this replica has had a link to a primary since it became one.
    `sync_records` are what primaries have said of who is in sync, by their ids; `last_in_sync` are
    the last replicas with whom this primary could acknowledge writes; `is_comparing_data` says that this
    primary was restarted and a replica may have newer data (restart.py); `primary_is_comparing` says that
    this replica's primary is in that state and has our position.
    """

    def __init__(
        self, settings: Settings, rng: random.Random, now_ms: int, me: Peer, base: SharedView | None = None
    ) -> None:
        """`base` is what this node knows when it starts, itself included."""
        base = base or SharedView()
        self.settings = settings
        self.rng = rng
        self.now_ms = now_ms
        self.me = me
        self.saved_incarnation = 0
        self.peers = PeerTable(base)
        self.peers[me.node_id] = me
        self.failing: dict[str, Peer] = {}
        self.failing_primaries: set[str] = set()
        self.failed_primaries: set[str] = set()
        self.member_ids = base.ids
        self.primary_ids = base.primary_ids
        self.replica_index = ReplicaIndex(base)
        self.changes = 0
        self.current_epoch = base.current_epoch
        self.last_vote_epoch = 0
        self.is_ok = False
        self.serving = bytearray(SLOTS)
        self.reading = bytearray(SLOTS)
        self.owners = Owners(self.peers, base)
        self.uncovered = 0 if base.peers else ALL_SLOTS
        self.migrating: dict[int, str] = {}
        self.importing: dict[int, str] = {}
        self.accepted = 0
        self.replicated_marks: dict[int, SlotMark] = {}
        self.waits_for_replicas = False
        self.messages_sent: dict[str, int] = {}
        self.messages_received: dict[str, int] = {}
        self.by_link: set[str] = set()
        self.came_by_link = False
        self.view = ViewHash(base.view)
        self.stats = GossipStats()
        self.rumor_trace = RumorTrace()
        self.offset = 0
        self.link_up = False
        self.data_age_ms = 0
        self.diverged = False
        self.syncing = False
        self.synced = False
        self.sync_records: dict[str, SyncRecord] = {}
        self.last_in_sync: tuple[str, ...] = ()
        self.is_comparing_data = False
        self.primary_is_comparing = False
        self.status_number = 0
        self.effects: list[Effect] = []
        self._effects_seen = 0
        self.save_now = False
        self.save_durable = False
        self.save_due_ms: int | None = None
        for node_id in base.failing_ids:
            self.failure_flags_changed(self.peers[node_id])
        self.rehash(me)
        self._roster_changed(with_id(self.member_ids, me.node_id))
        self._primaries_changed(self.primary_ids)

    @property
    def view_hash(self) -> int:
        """Of all that is to be the same at all nodes."""
        return self.view.whole

    def member(self, node_id: str) -> Peer | None:
        """The member of this id, not this node itself and no handshake."""
        peer = self.peers.get(node_id)
        return None if peer is None or peer is self.me or peer.handshake else peer

    def primary(self) -> Peer | None:
        """The primary that this node follows."""
        return self.peers.get(self.me.primary_id) if self.me.primary_id else None

    def can_be_failed_over(self) -> bool:
        """Whether this primary has data for a replica to take over: it owns slots, or imports its first."""
        if self.me.is_replica:
            return False
        return bool(self.me.owned) or (bool(self.importing) and self._voters_support_slot_failover())

    def claims_need_consent(self) -> bool:
        """Whether an imported slot may be claimed only with the consent of replicas and voters."""
        return bool(self.settings.write_acks) and self._voters_support_slot_failover()

    def _voters_support_slot_failover(self) -> bool:
        return not any(voter.lacks(Capability.SLOT_FAILOVER) for voter in self.primaries)

    def replicated_target(self, slot: int) -> str:
        """The node that this replica's primary is migrating the slot to, or ""."""
        mark = self.replicated_marks.get(slot)
        return mark.node_id if mark is not None and mark.kind is MarkKind.MIGRATING else ""

    def primary_imports(self) -> bool:
        """Whether this replica's primary is importing a slot."""
        return any(mark.kind is not MarkKind.MIGRATING for mark in self.replicated_marks.values())

    def quorum(self) -> int:
        """How many of the primaries that own slots are a majority."""
        return len(self.primary_ids) // 2 + 1

    def needs_every_vote(self) -> bool:
        """With one or two primaries, no majority exists without the primary that an election is about."""
        return len(self.primary_ids) <= 2

    def member_index(self, node_id: str) -> int | None:
        """Where a member stands in the roster."""
        return index_of(self.member_ids, node_id)

    def primary_index(self, node_id: str) -> int | None:
        """Where a member stands among those that own slots."""
        return index_of(self.primary_ids, node_id)

    def emit(self, effect: Effect) -> None:
        self.effects.append(effect)

    def trace(self, level: str, text: str) -> None:
        self.effects.append(Trace(level, text))

    def send(self, to: Peer | Address, message: Message, *, reliable: bool = False) -> None:
        """Sends to a member, or to an address. A member whose address nobody knows is not sent anything."""
        if isinstance(to, Peer):
            reliable = reliable or to.node_id in self.by_link
            address = Address(to.host, to.bus_port)
        else:
            address = Address(to.host, to.port)
        if not address.host or not address.port:
            return
        self.messages_sent[message.kind] = self.messages_sent.get(message.kind, 0) + 1
        self.effects.append(Send(address, message, reliable))

    def answer(self, to: Peer, message: Message) -> None:
        """Answers the message at hand: by a link where that came by one, for perhaps nothing else gets
        through."""
        self.send(to, message, reliable=self.came_by_link)

    def save(self, *, now: bool = False, durable: bool = False) -> None:
        """Has nodes.conf written before long.

        `now`: before anything of this input is sent, so that a killed process finds it; `durable`: fsynced
        then as well, so that a power cut leaves it.
        """
        if now or durable:
            self.save_now = True
            self.save_durable = self.save_durable or durable
        elif self.save_due_ms is None:
            self.save_due_ms = self.now_ms + SAVE_DELAY_MS

    def rehash(self, peer: Peer) -> None:
        """Takes a changed member into the hash of the whole view: an XOR, so that the order does not
        matter."""
        before = peer.record_hash
        peer.record_hash = 0 if peer.handshake else peer.digest()
        if before != peer.record_hash:
            self.view.change(peer.node_id, before, peer.record_hash)

    def add(self, peer: Peer) -> None:
        self.peers[peer.node_id] = peer
        self.rehash(peer)
        if not peer.handshake:
            self._roster_changed(with_id(self.member_ids, peer.node_id))

    def remove(self, peer: Peer) -> None:
        del self.peers[peer.node_id]
        self.set_primary(peer, None)
        self.failing.pop(peer.node_id, None)
        self.failing_primaries.discard(peer.node_id)
        self.failed_primaries.discard(peer.node_id)
        if peer.record_hash:
            self.view.change(peer.node_id, peer.record_hash, 0)
        peer.record_hash = 0
        self._roster_changed(without_id(self.member_ids, peer.node_id))

    def list_members(self) -> None:
        """Sees to the roster after many peers have changed at once."""
        self._roster_changed(
            tuple(sorted(peer.node_id for peer in self.peers.values() if not peer.handshake))
        )
        self.replica_index.list_all(self.peers.values())
        for primary_id in self.replica_index.followed():
            if primary_id in self.peers:
                self.peers[primary_id].wants_replicas = True

    def shard_id(self, peer: Peer) -> str:
        """The id of a member's shard. It is that of the shard's first primary, and stays when a replica takes
        over."""
        primary = self.peers.get(peer.primary_id or "", peer)
        return primary.shard_id or primary.node_id

    def set_primary(self, peer: Peer, primary_id: str | None) -> None:
        """A peer, or this node, is a replica of this member now; of None: a primary, or leaving."""
        before = peer.primary_id
        peer.is_replica, peer.primary_id = primary_id is not None, primary_id
        if primary_id == before:
            return
        self.changes += 1
        if peer.node_id in self.peers:
            # Who is leaving is nobody's replica any more either, but that is no promotion.
            self._tell_role(peer)
        if before is None:
            peer.led_ms = self.now_ms
        self.replica_index.move(peer.node_id, before, primary_id)
        if before is not None and before in self.peers:
            self.peers[before].wants_replicas = bool(self.replica_index.of(before))
        if primary_id is None:
            peer.wants_replicas = True
        elif primary_id in self.peers:
            self.peers[primary_id].wants_replicas = True

    def _tell_role(self, peer: Peer) -> None:
        node_id, primary_id = peer.node_id, peer.primary_id
        if primary_id is None:
            self.emit(ClusterEvent("debug", f"Node {node_id} is a master now", "promoted", node_id))
        else:
            text = f"Node {node_id} is a replica of {primary_id} now"
            self.emit(ClusterEvent("debug", text, "follows", node_id, primary_id))

    def failure_flags_changed(self, peer: Peer) -> None:
        """A peer is, or is no longer, suspected or failed."""
        self.changes += 1
        troubled = peer.failing
        if troubled:
            self.failing[peer.node_id] = peer
        else:
            self.failing.pop(peer.node_id, None)
        _put(self.failing_primaries, peer.node_id, troubled and peer.owned != 0)
        _put(self.failed_primaries, peer.node_id, peer.failed and peer.owned != 0)

    def owns_changed(self, peer: Peer) -> None:
        """A peer owns other slots than before."""
        if peer.node_id in self.failing:
            self.failure_flags_changed(peer)
        change = with_id if peer.owned else without_id
        ids = change(self.primary_ids, peer.node_id)
        if ids is not self.primary_ids:
            self.changes += 1
            peer.wants_replicas |= bool(peer.owned and self.replica_index)
            self._primaries_changed(ids)

    def _roster_changed(self, ids: tuple[str, ...]) -> None:
        self.member_ids = ids
        self.members = Ordered(self.peers, ids, self.me.node_id)

    def _primaries_changed(self, ids: tuple[str, ...]) -> None:
        self.primary_ids = ids
        self.primaries = Ordered(self.peers, ids)

    def sees_epoch(self, epoch: int) -> None:
        """Someone's currentEpoch: ours follows the greatest."""
        believed = min(epoch, max(COUNTER_MAX, self.current_epoch + EPOCH_STEP_MAX))
        if believed > self.current_epoch:
            self.current_epoch = believed
            self.save()


def _put(ids: set[str], node_id: str, belongs: bool) -> None:
    if belongs:
        ids.add(node_id)
    else:
        ids.discard(node_id)
