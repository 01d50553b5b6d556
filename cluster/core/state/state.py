"""The state that all parts of the cluster state machine share: this node's view of the cluster, and the I/O
that it has queued for the server.
"""

from __future__ import annotations

import random
from collections import deque
from typing import Final

from starling.cluster.core.data.migration_records import HELD, SlotMigration, slots_of
from starling.cluster.core.data.rumor_trace import RumorTrace
from starling.cluster.core.data.saved_autopilot import SavedAutopilot
from starling.cluster.core.data.saved_data import SavedData
from starling.cluster.core.data.slot_marks import MarkKind, Marks, SlotMark
from starling.cluster.core.data.statistics import GossipStats
from starling.cluster.core.data.view_hash import ViewHash
from starling.cluster.core.effects import Address, ClusterEvent, Effect, Send, Trace
from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import Settings
from starling.cluster.core.state.granted_votes import GrantedVotes
from starling.cluster.core.state.member_list import (
    Ordered,
    Owners,
    PeerTable,
    ReplicaIndex,
    SharedView,
    index_of,
    with_id,
    without_id,
)
from starling.cluster.core.state.promises import Promises
from starling.cluster.core.state.voters import (
    ListedMembers,
    ListedNodes,
    SavedVoterList,
    SlotOwners,
    VoterSet,
)
from starling.protocol.gossip.autopilot_state import ClusterConfig
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX, Message, SyncRecord, VoterList
from starling.protocol.gossip.slotset import ALL_SLOTS, SLOTS

SLOT_SAVE_DELAY_MS = 500
"""The delay for saving only which other node owns a slot. A restarted node learns that again by gossip."""
SAVE_DELAY_MS = 20
"""How long a non-critical change may wait to be saved in nodes.conf, so that many share one write.

A reshard changes the view thousands of times.
"""
SAVE_MAX_MS = 30_000
"""A disk that has hung for longer does not extend timeouts any further."""


class State:
    """One node's view of the cluster. Every component may read it. `now_ms` is the time of the current input.

    Members:
    - `member_ids`: the sorted ids of all members, including this node and excluding handshakes.
    - `primary_ids`: the sorted ids of the members that own slots. Both tuples are replaced on a change.
    - `members`, `primaries`: the peers of those ids; `members` leaves out this node. Length and indexing are
      cheap, but iteration is expensive in a large cluster.
    - `failing`: the peers that are PFAIL or FAIL. `failing_primaries` are those that own slots, and
      `failed_primaries` those that own slots and are FAIL. Call failure_flags_changed() to keep them current.
    - `voters`: the nodes whose majority decides on failures and elections (voters.py).
    - `voter_list`: what `voters` goes by in a sharded cluster (failover/voter_agreement.py).
    - `awaits_voter_list`: a first list is due, and no majority is counted until it is agreed.
    - `inherited_epoch`: up to this epoch, votes and grants that this node does not know may bind it. They are
      those of earlier voters, or its own from before a restart.
    - `replica_index`: the replicas of each primary.
    - `changes`: counts the changes that can orphan a primary: failure flags, slot owners and roles.
    - `by_link`: the ids of the members that UDP does not reach (membership/tcp_fallback.py).
    - `came_by_link`: the current message arrived over TCP.
    - `saved_incarnation`: the upper bound on this node's incarnations that nodes.conf stores.

    Slots:
    - `serving`: has a 1 for each slot that this primary serves without a routing check.
    - `reading`: has a 1 for each slot that this replica serves to READONLY clients without one.
    - `uncovered`: the slotset of unassigned slots.
    - `migrating`, `importing`: the open slots. Only `marks` changes them.
    - `replicated_marks`: the open slots as of this node's replication offset, whatever its role.
    - `waits_for_replicas`: the node reports when its replicas have received slot marks (MarksReplicated).
    - `own_migrations`: this primary's atomic slot migrations, by id (migrations/).
    - `migrations_version`: counts the changes to those that must be replicated.
    - `departed`: the slots that this primary has moved away atomically, and that have not come back.
    - `replicated_migrations`: the migration records as of this node's replication offset, whatever its role.

    Replication:
    - `data_age_ms`: how long this replica has heard nothing from its primary, beyond the ping period.
    - `link_up`: this replica's link to its primary works, as of the last ReplicationStatus.
    - `diverged`: this replica could not apply a command from its primary.
    - `synced`: this node has had a working replication link since it became a replica. After a restart, that
      holds only with `has_proven_data`.
    - `linked_to`: the primary with which this replica last had such a link, or "" after a change of primary.
    - `data_source`: the id and config epoch of that primary, until the next such link or a promotion.
    - `saved_data`: what this node's files hold (data/saved_data.py).
    - `has_proven_data`: the data loaded at startup had every write that this node had acknowledged.
    - `has_missed_writes`: this replica could not sync while its primary wrote (failover/missed_writes.py).
    - `restored_ms`: when this replica loaded its shard's data, until it syncs (failover/restored.py).
    - `sync_records`: the in-sync record of each primary, by id (failover/sync_records.py).
    - `granted_votes`: the failover votes behind the vote fences of those records.
    - `promises`: the read leases that this node must wait for.
    - `last_in_sync`: the last set of replicas with which this primary could acknowledge writes.
    - `served_id`: this primary's replication id when it last proposed such a set.
    - `is_comparing_data`: this primary has restarted, and a replica may have newer data
      (failover/restart.py).
    - `primary_is_comparing`: this replica's primary is in that state and knows our replication position.

    Self-managing clusters:
    - `cluster_id`: keeps clusters apart that reuse addresses. It is "" in a cluster formed by CLUSTER MEET.
    - `is_founding`: the cluster's first layout is not final, so no client is served (discovery/).
    - `founding_seeds`: the node ids of the seeds of that founding attempt, the founder's first.
    - `is_committed`: this seed never leaves that attempt.
    - `seed_ids`: the nodes that last answered at the entries of cluster-seeds, however long ago.
    - `retired_id`: the id under which this node was removed, until its data has been set aside.
    - `has_keys`: the server holds keys, as of its last ReplicationStatus.
    - `autopilot_saved`: the autopilot's part of nodes.conf (autopilot/).
    - `removed`: the ids in `config.removed`, which never become members again.
    """

    voters: VoterSet
    saves_in_background = False
    is_durable = True
    """With `saves_in_background`, this is False from a durable change until the server's ConfigSaved."""
    save_ms = 0
    """How long a save of nodes.conf currently takes on this node."""

    def __init__(
        self, settings: Settings, rng: random.Random, now_ms: int, me: Peer, base: SharedView | None = None
    ) -> None:
        """Creates the view. `base` is an initial view that includes this node; only simulations pass one."""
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
        self.replica_index = ReplicaIndex(base)
        self.changes = self.status_number = 0
        self._current_epoch, self.last_vote_epoch = base.current_epoch, 0
        self.is_ok = False
        self.serving = bytearray(SLOTS)
        self.reading = bytearray(SLOTS)
        self.owners = Owners(self.peers, base)
        self.uncovered = 0 if base.peers else ALL_SLOTS
        self.marks: Final = Marks()
        self.migrating: Final = self.marks.migrating
        self.importing: Final = self.marks.importing
        self.replicated_marks: dict[int, SlotMark] = {}
        self.waits_for_replicas = False
        self.own_migrations: dict[str, SlotMigration] = {}
        self.migrations_version = self.departed = 0
        self.replicated_migrations: dict[str, SlotMigration] = {}
        self.messages_sent: dict[str, int] = {}
        self.messages_received: dict[str, int] = {}
        self.by_link: set[str] = set()
        self.came_by_link = False
        self.view = ViewHash(base.view)
        self.stats, self.rumor_trace = GossipStats(), RumorTrace()
        self._init_replication()
        self.cluster_id = self.retired_id = self.linked_to = ""
        self.is_founding = self.is_committed = self.has_keys = False
        self.founding_seeds: tuple[str, ...] = ()
        self.seed_ids: frozenset[str] = frozenset()
        self.autopilot_saved = SavedAutopilot()
        self.removed: frozenset[str] = frozenset()
        self.effects: list[Effect] = []
        self.to_myself: deque[Message] = deque()
        self._effects_seen = 0
        self.save_now = self.save_durable = False
        self.save_due_ms: int | None = None
        for node_id in base.failing_ids:
            self.failure_flags_changed(self.peers[node_id])
        self.rehash(me)
        self._members_changed(with_id(base.ids, me.node_id))
        self._primaries_changed(base.primary_ids)
        self.set_voters()

    def _init_replication(self) -> None:
        self.offset = self.data_age_ms = 0
        self.link_up = True
        self.diverged = self.syncing = self.synced = self.sync_failed = self.has_missed_writes = False
        self.sync_records: dict[str, SyncRecord] = {}
        self.granted_votes = GrantedVotes()
        self.promises = Promises(self)
        self.voter_list = SavedVoterList()
        self.inherited_epoch, self.awaits_voter_list = 0, False
        self.data_source: tuple[str, int] | None = None
        self.saved_data: SavedData | None = None
        self.has_proven_data = False
        self.restored_ms: int | None = None
        self.served_id = ""
        self.last_in_sync: tuple[str, ...] = ()
        self.is_comparing_data = self.primary_is_comparing = False

    @property
    def view_hash(self) -> int:
        """A hash of every member's address, slots and FAIL state, by which nodes compare their views."""
        return self.view.whole

    @property
    def config(self) -> ClusterConfig:
        """The latest agreed settings of a self-managing cluster."""
        return self.autopilot_saved.config

    @property
    def allows_replica_migration(self) -> bool:
        """Whether this node may move to another shard by itself. That would compete with the autopilot."""
        return self.settings.allow_replica_migration and not self.is_managed

    @property
    def is_managed(self) -> bool:
        """Whether the autopilot runs this cluster, or this node's directives ask for that."""
        return bool(self.autopilot_saved.config.shape.shards or self.settings.shards)

    @property
    def acts_as_primary(self) -> bool:
        """Whether this node is a primary, and is not comparing its data with its replicas after a restart."""
        return not (self.me.is_replica or self.is_comparing_data)

    @property
    def is_blank(self) -> bool:
        """Whether this node has no members, slots, keys or cluster id, so that any cluster may take it in."""
        return not (self.members or self.me.claims or self.has_keys or self.cluster_id or self.retired_id)

    def adopt_view(self, base: SharedView) -> None:
        """Replaces the view of a node that has no members. `me` must have the role that `base` gives it."""
        me = self.me
        self.peers = PeerTable(base)
        self.peers[me.node_id] = me
        self.replica_index = ReplicaIndex(base)
        self.owners = Owners(self.peers, base)
        self.uncovered = 0
        self.view = ViewHash(base.view)
        me.record_hash = base.peers[me.node_id].record_hash
        me.wants_replicas = base.peers[me.node_id].wants_replicas
        self.rehash(me)
        self.changes += 1
        self.sees_epoch(base.current_epoch)
        self._members_changed(base.ids)
        self._primaries_changed(base.primary_ids)

    def member(self, node_id: str) -> Peer | None:
        """Returns the member with this id, or None for an unknown id, a handshake or this node itself."""
        peer = self.peers.get(node_id)
        return None if peer is None or peer is self.me or peer.handshake else peer

    def primary(self) -> Peer | None:
        """Returns this node's primary, or None if this node is not a replica."""
        return self.peers.get(self.me.primary_id) if self.me.primary_id else None

    def can_be_failed_over(self) -> bool:
        """Returns whether this primary owns or imports slots, or has the keys of an atomic migration."""
        if self.me.is_replica:
            return False
        if self.me.owned or self.own_migrations:
            return True
        return bool(self.importing) and self._voters_support_slot_failover()

    @property
    def migrations(self) -> dict[str, SlotMigration]:
        """The atomic slot migrations of this node's shard, by id."""
        return self.replicated_migrations if self.me.is_replica else self.own_migrations

    @property
    def held_slots(self) -> int:
        """The bitmap of the slots that this primary is handing over. Requests for them must wait."""
        return slots_of(self.own_migrations.values(), HELD) & self.me.owned if self.own_migrations else 0

    def claims_need_consent(self) -> bool:
        """Returns whether this node may take ownership of an imported slot only after its replicas know of it
        and a majority of primaries has approved a new config epoch (cluster-write-acks).
        """
        return bool(self.settings.write_acks) and self._voters_support_slot_failover()

    def _voters_support_slot_failover(self) -> bool:
        return not any(voter.lacks(Capability.SLOT_FAILOVER) for voter in self.primaries)

    def replicated_target(self, slot: int) -> str:
        """Returns the id of the node that this replica's primary is migrating the slot to, or ""."""
        mark = self.replicated_marks.get(slot)
        return mark.node_id if mark is not None and mark.kind is MarkKind.MIGRATING else ""

    def primary_imports(self) -> bool:
        """Returns whether our primary is importing a slot, or has the keys of an atomic migration."""
        if self.replicated_migrations:
            return True
        return any(mark.kind is not MarkKind.MIGRATING for mark in self.replicated_marks.values())

    def set_voters(self, listed: VoterList | None = None) -> None:
        """Starts over with `voter_list` or, in an unsharded cluster, with a stored or first list."""
        if self.settings.unsharded:
            self.voters = ListedMembers(self, listed or VoterList(0, 0, ()))
        elif self.voter_list.agreed.ids:
            self.voters = ListedNodes(self, self.voter_list.agreed.ids)
        else:
            self.voters = SlotOwners(self)

    @property
    def uses_sync_records(self) -> bool:
        """Whether this node or, as far as it knows, another one has cluster-write-acks."""
        return bool(self.sync_records or self.settings.write_acks or self.voter_list.stated_version)

    def needs_every_vote(self) -> bool:
        """Returns whether a majority must include the primary being replaced, as with one or two voters."""
        return len(self.voters.ids) <= 2

    def member_index(self, node_id: str) -> int | None:
        """Returns a member's index in `member_ids`, or None."""
        return index_of(self.member_ids, node_id)

    def primary_index(self, node_id: str) -> int | None:
        """Returns a member's index in `primary_ids`, or None if it owns no slots."""
        return index_of(self.primary_ids, node_id)

    def emit(self, effect: Effect) -> None:
        self.effects.append(effect)

    def emit_first(self, effect: Effect) -> None:
        """Queues an effect ahead of the others of this input, which may let postponed requests run."""
        self.effects.insert(self._effects_seen, effect)

    def trace(self, level: str, text: str) -> None:
        self.effects.append(Trace(level, text))

    def send(self, to: Peer | Address, message: Message, *, reliable: bool = False) -> None:
        """Queues a bus message for a member or an address, unless the address is unknown."""
        if to is self.me:
            self.to_myself.append(message)  # In an unsharded cluster, a candidate is also a voter.
            return
        if isinstance(to, Peer):
            reliable = reliable or to.node_id in self.by_link
            address, receiver = Address(to.host, to.bus_port), "" if to.handshake else to.node_id
        else:
            address, receiver = Address(to.host, to.port), ""
        if not address.host or not address.port:
            return
        self.messages_sent[message.kind] = self.messages_sent.get(message.kind, 0) + 1
        self.effects.append(Send(address, message, reliable, receiver))

    def answer(self, to: Peer, message: Message) -> None:
        """Replies to the message being handled, over TCP if it came that way, since UDP may be blocked."""
        self.send(to, message, reliable=self.came_by_link)

    def save(self, *, now: bool = False, durable: bool = False, delay_ms: int = SAVE_DELAY_MS) -> None:
        """Schedules a write of nodes.conf, by default within `delay_ms`.

        With `now`, the file is written before the messages that result from the current event are sent, so
        the change survives a process crash. With `durable`, the messages that rely on it (durability.py) also
        wait for its fsync.
        """
        if now or durable:
            self.save_now = True
            self.save_durable = self.save_durable or durable
            self.is_durable &= not (durable and self.saves_in_background)
        elif self.save_due_ms is None or self.save_due_ms > self.now_ms + delay_ms:
            self.save_due_ms = self.now_ms + delay_ms

    @property
    def disk_allowance_ms(self) -> int:
        """What slow disks add to a request to the voters. Each side may have to finish two saves."""
        return 4 * min(self.save_ms, SAVE_MAX_MS)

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
            self._members_changed(with_id(self.member_ids, peer.node_id))

    def remove(self, peer: Peer) -> None:
        del self.peers[peer.node_id]
        self.set_primary(peer, None)
        self.failing.pop(peer.node_id, None)
        self.failing_primaries.discard(peer.node_id)
        self.failed_primaries.discard(peer.node_id)
        if peer.record_hash:
            self.view.change(peer.node_id, peer.record_hash, 0)
        peer.record_hash = 0
        self._members_changed(without_id(self.member_ids, peer.node_id))

    def list_members(self) -> None:
        """Rebuilds the member list and the replica index after many peers have changed at once."""
        self._members_changed(
            tuple(sorted(peer.node_id for peer in self.peers.values() if not peer.handshake))
        )
        self.replica_index.rebuild(self.peers.values())
        for primary_id in self.replica_index.primary_ids():
            if primary_id in self.peers:
                self.peers[primary_id].wants_replicas = True

    def shard_id(self, peer: Peer) -> str:
        """Returns a member's shard id: the id of the shard's first primary, which failovers preserve."""
        primary = self.peers.get(peer.primary_id or "", peer)
        return primary.shard_id or primary.node_id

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
            peer.demoted_ms = self.now_ms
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
            self.emit(ClusterEvent("debug", f"Node {node_id} is a master now", "promoted", node_id))
        else:
            text = f"Node {node_id} is a replica of {primary_id} now"
            self.emit(ClusterEvent("debug", text, "follows", node_id, primary_id))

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

    def owns_changed(self, peer: Peer) -> None:
        """Updates the list of primaries. Call it after changing the slots that a peer owns."""
        if peer.node_id in self.failing:
            self.failure_flags_changed(peer)
        change = with_id if peer.owned else without_id
        ids = change(self.primary_ids, peer.node_id)
        if ids is not self.primary_ids:
            self.changes += 1
            peer.wants_replicas |= bool(peer.owned and self.replica_index)
            self._primaries_changed(ids)

    def _members_changed(self, ids: tuple[str, ...]) -> None:
        self.member_ids = ids
        self.members = Ordered(self.peers, ids, self.me.node_id)

    def _primaries_changed(self, ids: tuple[str, ...]) -> None:
        self.primary_ids = ids
        self.primaries = Ordered(self.peers, ids)

    @property
    def current_epoch(self) -> int:
        """The greatest epoch that this node has seen. It never falls while the node keeps its id."""
        return self._current_epoch

    def raise_epoch(self, at_least: int) -> None:
        """The caller saves the change, because callers differ in how soon it must be durable."""
        self._current_epoch = max(self._current_epoch, at_least)

    def new_epoch(self, *, skip: int = 0) -> int:
        """Starts an epoch above all that this node has seen, and returns it. The caller saves it."""
        self._current_epoch += 1 + skip
        return self._current_epoch

    def reset_epochs(self) -> None:
        """Only for a node that takes a new id, which no earlier vote binds."""
        self._current_epoch = self.last_vote_epoch = self.me.config_epoch = 0

    def sees_epoch(self, epoch: int) -> None:
        """Raises our currentEpoch to an epoch seen in a message. Above COUNTER_MAX it rises only in limited
        steps, so that a bogus message cannot exhaust the counter.
        """
        accepted = min(epoch, max(COUNTER_MAX, self.current_epoch + EPOCH_STEP_MAX))
        if accepted > self.current_epoch:
            self.raise_epoch(accepted)
            self.save()


def _put(ids: set[str], node_id: str, belongs: bool) -> None:
    if belongs:
        ids.add(node_id)
    else:
        ids.discard(node_id)
