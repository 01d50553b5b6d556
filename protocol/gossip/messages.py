"""The messages of the cluster bus, as plain values. codec.py has their wire format.

A *fact* is a small versioned statement about one node. A higher version replaces a lower one, so facts may
arrive in any order, more than once and by any route. A *rumor* is a fact that is being gossiped through the
cluster. A *message* is what one node sends to another.

The `kind` names appear in CLUSTER INFO, the metrics and scenario files, and must not change.
"""

from __future__ import annotations

from dataclasses import field
from typing import ClassVar, TypeAlias

from starling.protocol.values import value

COUNTER_MAX = 1 << 40
"""The largest epoch or incarnation accepted from a peer.

Incrementing once per millisecond reaches it in 34 years, and a bogus value cannot bring a counter near
VERSION_MAX, where it could no longer be incremented. Accusations must stay below this limit, so that the
accused node can refute them with a higher incarnation that is still accepted.
"""

EPOCH_STEP_MAX = 1 << 20
"""Above COUNTER_MAX, one message can advance this node's currentEpoch by at most this much.

A bogus message may push the whole cluster that high, and elections must still work. A node that lags behind
receives the epoch so often that it soon catches up.
"""

VERSION_MAX = 1 << 62
"""The bound on versions, epochs and incarnations, so that no value from a peer can overflow 64 bits here."""

FIRST_PROBE_NUMBER = 1 << 31
"""Release 41037ec numbers its probes from 1 and later releases from here, so a probe reveals a downgrade."""


@value
class MemberFact:
    """Announces that a node is alive at an address. It combines SWIM's join and alive messages.

    Only the node itself increments its incarnation. `host` is "" while the node does not know its own
    address, and `hostname` is the name that it announces. `port` and `tls_port` are client ports, 0 if
    unused.
    """

    node_id: str
    incarnation: int
    host: str
    port: int
    bus_port: int
    hostname: str = ""
    no_failover: bool = False
    tls_port: int = 0

    @property
    def version(self) -> int:
        return self.incarnation


REPLICA_LOADING = 1
"""A flag in the `slots` of a replica's ClaimFact: the replica has no usable copy of its primary's data.

A replica claims no slots and every release ignores that field for replicas, so the flag is safe in a
mixed-version cluster.
"""


@value
class ClaimFact:
    """A node's role and all the slots that it claims at a config epoch. The node itself originates it.

    `primary_id` is "" for a primary, and a replica claims no slots. `slots` is a slotset; it is left out of
    the repr because Python refuses to print such large integers. `version` is the node's incarnation when it
    made the claim. `shard_id` is set by a primary whose shard is not named after its own id, because it took
    over from another primary.
    """

    node_id: str
    version: int
    config_epoch: int
    primary_id: str
    slots: int = field(repr=False)
    shard_id: str = ""


@value
class SuspectFact:
    """Reports that a node has missed probes (SWIM's suspect), so that the voting primaries probe it too."""

    node_id: str
    incarnation: int

    @property
    def version(self) -> int:
        return self.incarnation


@value
class FailFact:
    """Declares a node FAIL: a majority of the primaries that own slots consider it unreachable.

    The evidence is `voters` and `primary_count`, the number of primaries that owned slots at the count. Bit i
    of `voters` stands for the i-th id in the sorted member list, whose hash is `member_list_hash`.
    """

    node_id: str
    incarnation: int
    primary_count: int
    member_list_hash: int
    voters: int

    @property
    def version(self) -> int:
        return self.incarnation


@value
class UnknownFact:
    """A fact of a kind that a later release has added. It is acknowledged, but neither stored nor relayed."""

    node_id: ClassVar[str] = ""
    number: int
    body: bytes


Fact: TypeAlias = MemberFact | ClaimFact | SuspectFact | FailFact
FactKey: TypeAlias = tuple[int, str]
"""Identifies what a fact is about: (the fact's kind number, the node id)."""

FACT_KINDS: dict[type[Fact], int] = {MemberFact: 1, ClaimFact: 2, FailFact: 4, SuspectFact: 5}


def is_credible(fact: Fact, current_epoch: int) -> bool:
    """Returns whether a fact's counters are low enough to be genuine, given the cluster's current epoch."""
    match fact:
        case MemberFact():
            return fact.incarnation <= COUNTER_MAX
        case FailFact() | SuspectFact():
            return fact.incarnation < COUNTER_MAX
        case ClaimFact():
            return fact.version <= COUNTER_MAX and fact.config_epoch <= max(COUNTER_MAX, current_epoch)


def fact_key(fact: Fact) -> FactKey:
    return FACT_KINDS[type(fact)], fact.node_id


@value
class Rumor:
    """A fact being gossiped, and the members that the receiver must forward it to.

    If `member_list_hash` is set, the receiver forwards to every member whose bit is clear in `notified`, a
    bitmap over that sorted member list. If `until` is set, it forwards to the members after itself on the
    ring of node ids, up to and including `until`. If neither is set, it forwards to everyone.
    """

    fact: Fact | UnknownFact
    member_list_hash: int = 0
    notified: int = 0
    until: str = ""


@value
class RumorAck:
    """Acknowledges one rumor. `has_fact` is True if the acknowledging node now holds the fact.

    `notified` is a bitmap of the members to which it has forwarded or will forward the rumor, and 0 if there
    are none. The individual bits are meaningful only together with a member list hash.
    """

    has_fact: bool
    notified: int


@value
class FailureReport:
    """A failure report against one incarnation of a node, in a voting round that began `age_ms` ago."""

    node_id: str
    incarnation: int
    round: int
    age_ms: int


@value
class FailureReportGroup:
    """Failure reports that have the same voters and so share one `voters` bitmap."""

    voters: int
    reports: tuple[FailureReport, ...]


@value
class SyncRecord:
    """A primary's statement of which replicas hold every write it has acknowledged (cluster-write-acks).

    The record with the greater (`term`, `version`) wins. `term` is the primary's config epoch when it issued
    the record, and `version` is its own counter. Empty `members` promise nothing; `members` with only the
    primary mean that no replica is in sync. `fence` belongs to the sending node: it is the epoch of the last
    election to replace this primary in which that node voted. The node then rejects records with a lower
    term.
    """

    primary_id: str
    term: int
    version: int
    fence: int
    members: tuple[str, ...]


@value
class Publication:
    """A Pub/Sub message and its channel."""

    channel: bytes
    message: bytes


@value
class Message:
    """The base class of all bus messages.

    `epoch` is the sender's currentEpoch, and `kind` is the message's name in CLUSTER INFO.
    """

    kind: ClassVar[str] = ""
    sender: str
    epoch: int


@value
class UnknownMessage(Message):
    """An intact frame whose kind, version or header flags a later release has added. It is skipped."""

    kind: ClassVar[str] = "unknown"
    frame: bytes = field(repr=False)


@value
class Meet(Message):
    """Asks to join the receiver's cluster, as a result of CLUSTER MEET.

    `target_host` is the address at which the sender reached the receiver. `handshake` is an id chosen by the
    sender to match the reply, which may come from a different address.
    """

    kind: ClassVar[str] = "meet"
    member: MemberFact
    claim: ClaimFact
    target_host: str
    handshake: str


@value
class Welcome(Message):
    """The reply to the Meet with this `handshake` id. `seen_host` is the address that the Meet came from."""

    kind: ClassVar[str] = "welcome"
    member: MemberFact
    claim: ClaimFact
    seen_host: str
    handshake: str


@value
class AddressHint(Message):
    """Notifies member `target_id` that it does not answer at its announced address but may be at `host`.

    `host` is the address that its messages came from, or the one that its hostname resolves to.
    """

    kind: ClassVar[str] = "sought"
    target_id: str
    host: str


@value
class Probe(Message):
    """A liveness probe (SWIM's ping).

    `view` is a hash of the facts that the sender knows, and `offset` is its replication offset. `accused` is
    the incarnation at which the sender has marked the receiver PFAIL or FAIL, or 0 if it has not.
    """

    kind: ClassVar[str] = "ping"
    number: int
    view: int
    offset: int
    accused: int


@value
class Ack(Message):
    """The reply to a Probe.

    `stale` is True if slots that the prober claims belong, or may soon belong, to another node. See InSyncAck
    for `doubted`.
    """

    kind: ClassVar[str] = "pong"
    number: int
    view: int
    offset: int
    accused: int
    stale: bool
    doubted: tuple[str, ...] = ()


@value
class ProbeRequest(Message):
    """Asks the receiver to probe a member that does not answer the sender (SWIM's ping-req)."""

    kind: ClassVar[str] = "ping-req"
    target_id: str


@value
class IndirectAck(Message):
    """The reply to a ProbeRequest: the sender has probed member `target_id` and received an answer."""

    kind: ClassVar[str] = "vouch"
    target_id: str


@value
class Rumors(Message):
    """A batch of rumors to gossip. The RumorAcks reply echoes `number`.

    An empty batch asks for the receiver's capabilities.
    """

    kind: ClassVar[str] = "rumor"
    number: int
    rumors: tuple[Rumor, ...]


@value
class RumorAcks(Message):
    """The reply to the Rumors message with this `number`, with one ack per rumor in the same order.

    `member_list_hash` identifies the member list that the `notified` bitmaps refer to. The reply to a
    capability query carries the sender's `capabilities`, which are valid while its incarnation is at most
    `valid_until`.
    """

    kind: ClassVar[str] = "receipt"
    number: int
    member_list_hash: int
    acks: tuple[RumorAck, ...]
    capabilities: int = 0
    valid_until: int = 0


@value
class VoteRequest(Message):
    """A replica asks for a vote in `election_epoch` to take over its primary's `slots`.

    `config_epoch` is the primary's config epoch. `force` marks a manual failover, in which the primary need
    not be FAIL.
    """

    kind: ClassVar[str] = "auth-req"
    election_epoch: int
    config_epoch: int
    slots: int = field(repr=False)
    force: bool


@value
class Vote(Message):
    """Grants the sender's vote in `election_epoch`.

    `records` are all the sync records that the voter knows, so the winner inherits the knowledge of a
    majority. See InSyncAck for `doubted`.
    """

    kind: ClassVar[str] = "auth-ack"
    election_epoch: int
    records: tuple[SyncRecord, ...] = ()
    doubted: tuple[str, ...] = ()


@value
class InSync(Message):
    """A primary asks the voting primaries to store its sync record and to elect only the replicas in it."""

    kind: ClassVar[str] = "insync"
    record: SyncRecord


@value
class InSyncAck(Message):
    """The reply to InSync. `stored` is True if the sender has the record on disk. See SyncRecord for `fence`.

    `doubted` lists the primaries that the sender has voted to replace. Their replies must not be counted
    toward the same majority as this one.
    """

    kind: ClassVar[str] = "insync-ack"
    term: int
    version: int
    stored: bool
    fence: int
    doubted: tuple[str, ...]


@value
class RestartedWithoutData(Message):
    """A restarted primary that may have lost acknowledged writes asks a replica to take over."""

    kind: ClassVar[str] = "hollow"


@value
class RestartedWithoutDataAck(Message):
    """The reply to RestartedWithoutData. If `has_data` is set, the replica will try to take over."""

    kind: ClassVar[str] = "hollow-ack"
    has_data: bool


@value
class VoteRefused(Message):
    """The sender has voted for another candidate in this epoch, so the receiver must retry in a later one."""

    kind: ClassVar[str] = "auth-nack"
    election_epoch: int


@value
class ElectionEnded(Message):
    """Reports that the sender's candidacy to replace `primary_id` is over, so that voters may release their
    votes.

    The sender has not won, and will not win, any such election in an epoch up to `election_epoch`.
    """

    kind: ClassVar[str] = "auth-end"
    primary_id: str
    election_epoch: int


@value
class Update(Message):
    """Notifies a node with a stale slot claim of the slots' current owner."""

    kind: ClassVar[str] = "update"
    claim: ClaimFact


@value
class SlotsHandedOver(Message):
    """The sender has handed these slots over to the receiver, which does not claim them yet."""

    kind: ClassVar[str] = "ceded"
    slots: int


@value
class StillMigrating(Message):
    """Notifies a promoted replica that the sender was migrating these slots to its former primary.

    It requires Capability.SLOT_FAILOVER.
    """

    kind: ClassVar[str] = "migrating"
    slots: int = field(repr=False)


@value
class EpochRequest(Message):
    """A primary asks the voting primaries to approve a greater config epoch for it.

    `claim` is its current slot claim. It requires Capability.SLOT_FAILOVER.
    """

    kind: ClassVar[str] = "epoch-req"
    config_epoch: int
    claim: ClaimFact


@value
class EpochGrant(Message):
    """Grants an EpochRequest: the sender will vote to replace the receiver only in a greater epoch.

    See InSyncAck for `doubted`.
    """

    kind: ClassVar[str] = "epoch-ack"
    config_epoch: int
    doubted: tuple[str, ...]


@value
class ViewRequest(Message):
    """Starts an anti-entropy exchange by asking for the facts on which the two nodes differ.

    A node's view (all facts that it knows) is divided into a power-of-two number of parts, and `hashes` has
    the sender's hash of each. `spread` asks the receiver to set `spread` in its reply (see View).
    """

    kind: ClassVar[str] = "view-req"
    hashes: tuple[int, ...]
    spread: bool


@value
class View(Message):
    """The sender's facts for some parts of its view of the cluster, in an anti-entropy exchange.

    If `count` is nonzero, this answers a ViewRequest with that many hashes. It has all the sender's facts for
    `parts`, and `more` is True if other parts differ too. The requester then sends back its newer facts in a
    View with `count` 0. `spread` is set when two clusters have met, and asks the receiver to gossip the facts
    that are new to it.
    """

    kind: ClassVar[str] = "view"
    facts: tuple[Fact | UnknownFact, ...]
    count: int
    parts: tuple[int, ...]
    more: bool
    spread: bool


@value
class TakeOverRequest(Message):
    """A primary that is shutting down asks its replica to start a manual failover."""

    kind: ClassVar[str] = "mfask"


@value
class PauseRequest(Message):
    """A replica that starts a manual failover asks its primary to pause writes."""

    kind: ClassVar[str] = "mfstart"


@value
class Published(Message):
    """A batch of Pub/Sub messages that clients of node `origin` have published.

    The receiver delivers them to its subscribers and relays them to the members after itself on the ring of
    node ids, up to and including `until`. It relays nothing if `until` is its own id.

    `first` is the sequence number of the first publication. The numbers start at 1 in each `life` (process
    run) of the origin. `number` counts the frames from this sender to this receiver.

    These fields need Capability.RELIABLE_PUBLISH: the receiver need not wait for publications numbered below
    `floor`, and if `parts` is nonzero, the single publication is fragment `part` (from 0) of a larger one.
    """

    kind: ClassVar[str] = "publish"
    origin: str
    life: int
    first: int
    publications: tuple[Publication, ...]
    number: int
    until: str
    floor: int = 0
    part: int = 0
    parts: int = 0


@value
class ShardBatch(Published):
    """A batch of SPUBLISH messages. It is numbered separately from Published and is never relayed.

    It requires Capability.RELIABLE_PUBLISH.
    """

    kind: ClassVar[str] = "publishshard"


@value
class PublishAck(Message):
    """Acknowledges the Published frames numbered from `first` to `last` inclusive."""

    kind: ClassVar[str] = "publish-ack"
    first: int
    last: int


@value
class ShardPublished(Message):
    """One SPUBLISH message from a client of the sender, for the receiver to deliver to its subscribers."""

    kind: ClassVar[str] = "publishshard"
    channel: bytes
    message: bytes


@value
class PausedOffset(Message):
    """The reply to a PauseRequest: the primary's replication offset now that writes are paused."""

    kind: ClassVar[str] = "mfoffset"
    offset: int


@value
class FailureReports(Message):
    """The failure reports that the sender knows of.

    The voter bitmaps refer to the member list with hash `member_list_hash`, and `sender_index` is the
    sender's own index in that list.
    """

    kind: ClassVar[str] = "ballots"
    member_list_hash: int
    sender_index: int
    groups: tuple[FailureReportGroup, ...]
