"""What nodes tell each other on the bus: plain values, free of frame details.

A *fact* is a small versioned statement about one subject; the greater version replaces the lesser, so that
facts may arrive in any order, twice, or by any way. A *rumor* is a fact on its way through the cluster. A
*message* is what one node sends to another.
"""

from __future__ import annotations

from dataclasses import field
from typing import ClassVar, TypeAlias

from starling.protocol.values import value

COUNTER_MAX = 1 << 40
"""What a peer may say of an epoch or an incarnation and be believed. Counting up every millisecond gets there
in 34 years; a lie cannot bring us near VERSION_MAX, where we could not count on. What is said against a node
stays below it, so that its subject can raise its incarnation above that and be believed."""

EPOCH_STEP_MAX = 1 << 20
"""Beyond COUNTER_MAX a currentEpoch is followed by so much for each message. A lie may bring all there, and
elections must go on: whoever is behind hears of the epoch so often that it soon has caught up."""

VERSION_MAX = 1 << 62
"""Versions, epochs and incarnations stay below this: no counter that a peer names can run ours over 64
bits."""

FIRST_PROBE_NUMBER = 1 << 31
"""Release 41037ec numbers its probes from 1 and later releases from here, so a probe reveals a downgrade."""


@value
class MemberFact:
    """A node is there, and where (JOIN, ADDR and ALIVE in one). Only the node itself raises its incarnation.

    `host` is "" while the node does not know its own address; `hostname` is what it wants to be announced as.
    `port` and `tls_port` are for clients; 0 is none.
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
"""In the `slots` of a replica's ClaimFact: it has no usable copy of its primary's data. A replica claims no
slots, and every release ignores that field for replicas, so the flag can be gossiped in a mixed cluster."""


@value
class ClaimFact:
    """A node's role and the slots it claims at a config epoch, all of them (CLAIM). Told first by the node
    itself.

    `slots` is not in the repr: Python refuses to print numbers of that size.
    `primary_id` is "" for a primary; a replica claims no slots. `slots` is a slotset. `version` is the node's
    incarnation when it made the claim. `shard_id` is said by a primary that does not give its own id to its
    shard: by one that has taken over from another.
    """

    node_id: str
    version: int
    config_epoch: int
    primary_id: str
    slots: int = field(repr=False)
    shard_id: str = ""


@value
class SuspectFact:
    """A node does not answer somebody (SUSPECT): those whose votes count should look for themselves."""

    node_id: str
    incarnation: int

    @property
    def version(self) -> int:
        return self.incarnation


@value
class FailFact:
    """A majority of the primaries that own slots holds a node for dead (FAIL).

    The certificate is the voters, and how many primaries owned slots when they were counted: bit i of
    `voters` stands for the i-th of the member ids in order, of which `member_list_hash` is a hash.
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
"""What a fact is about: its kind's number, and the subject."""

FACT_KINDS: dict[type[Fact], int] = {MemberFact: 1, ClaimFact: 2, FailFact: 4, SuspectFact: 5}


def is_credible(fact: Fact, current_epoch: int) -> bool:
    """Whether the counters in a fact are such as a node may come to by counting, when the cluster is at this
    epoch."""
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
    """A fact on its way, and whom its receiver is asked to tell it.

    With `member_list_hash`, the hash of a list of member ids in order: all but those with a bit in `notified`, where bit i
    stands for the i-th. With `until`: the members behind the receiver on the ring of ids, up to and with this
    one. With neither: everyone.
    """

    fact: Fact | UnknownFact
    member_list_hash: int = 0
    notified: int = 0
    until: str = ""


@value
class RumorAck:
    """The acknowledgement of a rumor: whether the receiver has the fact now, and those whom it has told it or
    will tell. `notified` is 0 when it will tell nobody, and else counts only for a list of members."""

    has_fact: bool
    notified: int


@value
class FailureReport:
    """Votes against a node at an incarnation, in a round that is so old."""

    node_id: str
    incarnation: int
    round: int
    age_ms: int


@value
class FailureReportGroup:
    """Ballots with the same voters."""

    voters: int
    reports: tuple[FailureReport, ...]


@value
class SyncRecord:
    """Which replicas hold all that their primary has acknowledged (cluster-write-acks), in its own words.

    The greater (`term`, `version`) counts: the primary's config epoch when it said so, and its own counter.
    Without `members` nothing is promised; itself alone there says that none of them does. `fence` is the
    teller's own: the last election about this primary in which it voted. It takes no word of a lower term
    after that.
    """

    primary_id: str
    term: int
    version: int
    fence: int
    members: tuple[str, ...]


@value
class Publication:
    """What a client has published, and where."""

    channel: bytes
    message: bytes


@value
class Message:
    """The base of every bus message. `epoch` is the sender's currentEpoch; `kind` is its name in CLUSTER
    INFO."""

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
    """A stranger asks to be taken in. `target_host` is the address by which it reached the receiver;
    `handshake` is an id of the asker's making, for the answer: that may come from any address."""

    kind: ClassVar[str] = "meet"
    member: MemberFact
    claim: ClaimFact
    target_host: str
    handshake: str


@value
class Welcome(Message):
    """The answer to the Meet of this `handshake`. `seen_host` is the address from which that came."""

    kind: ClassVar[str] = "welcome"
    member: MemberFact
    claim: ClaimFact
    seen_host: str
    handshake: str


@value
class AddressHint(Message):
    """Told to a member that does not answer at its own address, at `host`, where it was heard or where its
    name leads."""

    kind: ClassVar[str] = "sought"
    target_id: str
    host: str


@value
class Probe(Message):
    """Are you there? `view` is the hash of the sender's whole view. `accused` is the incarnation at which the
    sender holds the receiver for PFAIL or FAIL, 0 if it does not."""

    kind: ClassVar[str] = "ping"
    number: int
    view: int
    offset: int
    accused: int


@value
class Ack(Message):
    """The answer to a Probe. `stale` says that slots which the prober claims are, or may soon be,
    another's; `doubted` is as in InSyncAck."""

    kind: ClassVar[str] = "pong"
    number: int
    view: int
    offset: int
    accused: int
    stale: bool
    doubted: tuple[str, ...] = ()


@value
class ProbeRequest(Message):
    """Probe this member for me: I get no answer."""

    kind: ClassVar[str] = "ping-req"
    target_id: str


@value
class IndirectAck(Message):
    """The answer to ProbeRequest: the member has answered me."""

    kind: ClassVar[str] = "vouch"
    target_id: str


@value
class Rumors(Message):
    """`number` is the sender's own, for the answer. Without rumors this is a capability query."""

    kind: ClassVar[str] = "rumor"
    number: int
    rumors: tuple[Rumor, ...]


@value
class RumorAcks(Message):
    """The answer to the Rumors of this number, in their order. `member_list_hash` is the hash of the list of members
    that `notified` in it is about.

    The answer to a capability query has the sender's `capabilities`, which hold as long as its incarnation
    does not exceed `valid_until`.
    """

    kind: ClassVar[str] = "receipt"
    number: int
    member_list_hash: int
    acks: tuple[RumorAck, ...]
    capabilities: int = 0
    valid_until: int = 0


@value
class VoteRequest(Message):
    """A replica asks for a vote in `election_epoch`, to take `slots` over, which its primary owns at
    `config_epoch`. `force` is a manual failover: the primary need not be FAIL."""

    kind: ClassVar[str] = "auth-req"
    election_epoch: int
    config_epoch: int
    slots: int = field(repr=False)
    force: bool


@value
class Vote(Message):
    """`records` are all that the voter knows of who is in sync: who wins inherits what the majority knows.
    `doubted` is as in InSyncAck."""

    kind: ClassVar[str] = "auth-ack"
    election_epoch: int
    records: tuple[SyncRecord, ...] = ()
    doubted: tuple[str, ...] = ()


@value
class InSync(Message):
    """A primary asks those whose votes count to keep its record, and to vote for nobody else."""

    kind: ClassVar[str] = "insync"
    record: SyncRecord


@value
class InSyncAck(Message):
    """The answer. `stored`: it is on disk here. `fence` as in SyncRecord; `doubted` are those whom the
    sender has voted to replace: their words may not be counted together with this one."""

    kind: ClassVar[str] = "insync-ack"
    term: int
    version: int
    stored: bool
    fence: int
    doubted: tuple[str, ...]


@value
class RestartedWithoutData(Message):
    """A primary was restarted, and cannot know that it still has all that it acknowledged: a replica that has
    it is to take over."""

    kind: ClassVar[str] = "hollow"


@value
class RestartedWithoutDataAck(Message):
    """`has_data`: this replica holds the data, and will try."""

    kind: ClassVar[str] = "hollow-ack"
    has_data: bool


@value
class VoteRefused(Message):
    """The sender's vote in this epoch is another's: the candidate cannot have it in any but a newer one."""

    kind: ClassVar[str] = "auth-nack"
    election_epoch: int


@value
class ElectionEnded(Message):
    """The sender has not won, and will not win, any election to replace `primary_id` in an epoch up to
    `election_epoch`. The receiver may take back its votes in those elections."""

    kind: ClassVar[str] = "auth-end"
    primary_id: str
    election_epoch: int


@value
class Update(Message):
    """Told to a node whose claim is stale: who owns its slots now."""

    kind: ClassVar[str] = "update"
    claim: ClaimFact


@value
class SlotsHandedOver(Message):
    """The sender has given these slots to the receiver, who does not claim them yet."""

    kind: ClassVar[str] = "ceded"
    slots: int


@value
class StillMigrating(Message):
    """The sender was migrating these slots to the receiver's predecessor. Needs SLOT_FAILOVER."""

    kind: ClassVar[str] = "migrating"
    slots: int = field(repr=False)


@value
class EpochRequest(Message):
    """A primary asks for a greater config epoch; `claim` is its current one. Needs SLOT_FAILOVER."""

    kind: ClassVar[str] = "epoch-req"
    config_epoch: int
    claim: ClaimFact


@value
class EpochGrant(Message):
    """The sender will vote to replace the receiver only in a greater epoch. `doubted` is as in
    InSyncAck."""

    kind: ClassVar[str] = "epoch-ack"
    config_epoch: int
    doubted: tuple[str, ...]


@value
class ViewRequest(Message):
    """Tell me what you know where it is not what I know. `hashes` are those of the parts of the sender's
    view, a power of two. `spread` asks for the answer to be marked as that of another cluster (see View)."""

    kind: ClassVar[str] = "view-req"
    hashes: tuple[int, ...]
    spread: bool


@value
class View(Message):
    """What the sender knows of some parts of the view.

    With `count`, the answer to a ViewRequest with so many hashes: all that the sender knows of `parts`, which
    the asker is to answer with what it knows better; `more` says that other parts differ as well. With
    `count` 0 that last answer. `spread` asks the receiver to pass on what is new to it: two clusters have
    met.
    """

    kind: ClassVar[str] = "view"
    facts: tuple[Fact | UnknownFact, ...]
    count: int
    parts: tuple[int, ...]
    more: bool
    spread: bool


@value
class TakeOverRequest(Message):
    """A primary that is about to end asks its replica to take over, as CLUSTER FAILOVER there would."""

    kind: ClassVar[str] = "mfask"


@value
class PauseRequest(Message):
    """A replica that shall take over by hand asks its primary to hold its writes."""

    kind: ClassVar[str] = "mfstart"


@value
class Published(Message):
    """Clients of `origin` have published: deliver it to those of yours who listen, and tell the members
    behind you on the ring of ids, up to and with `until` (none where that is you).

    `first` is the number of the first publication; they count up in one `life` of the origin, from 1.
    `number` is the sender's own for this receiver, and counts its frames.

    With Capability.RELIABLE_PUBLISH only: the receiver need not wait for publications numbered below `floor`.
    If `parts` is not 0, the one publication is fragment `part` (from 0) of a larger one.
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
    """Published for SPUBLISH, with its own sequence and no relays. Needs Capability.RELIABLE_PUBLISH."""

    kind: ClassVar[str] = "publishshard"


@value
class PublishAck(Message):
    """The Published of these numbers have come, both ends and all between."""

    kind: ClassVar[str] = "publish-ack"
    first: int
    last: int


@value
class ShardPublished(Message):
    """A client of the sender has published on a shard channel: deliver it to those of yours who listen."""

    kind: ClassVar[str] = "publishshard"
    channel: bytes
    message: bytes


@value
class PausedOffset(Message):
    """The primary's answer: where its stream stands, now that writes are held."""

    kind: ClassVar[str] = "mfoffset"
    offset: int


@value
class FailureReports(Message):
    """The votes that the sender knows of. `member_list_hash` is the hash of the list of members that the voters' bits
    stand for, `sender_index` the sender's own place in that list."""

    kind: ClassVar[str] = "ballots"
    member_list_hash: int
    sender_index: int
    groups: tuple[FailureReportGroup, ...]
