"""The messages of the cluster bus, as plain values. codec.py has their wire format.

A *fact* is a small versioned statement about one node: its address, its role and slots, or that it is
suspected or has failed. The version is that node's *incarnation*, a counter that only the node itself raises,
as in the SWIM membership protocol. A higher version replaces a lower one, so facts may arrive in any order,
more than once and by any route. A *rumor* is a fact that is being gossiped through the cluster. A *message*
is what one node sends to another.

A voter's answer has a `voters_version`: that of its sharded cluster's list of voters, or 0 without one.

Each message class has a `kind` name. These names appear in CLUSTER INFO, the metrics and the simulator's test
scripts, and must not change.
"""

from __future__ import annotations

from dataclasses import field
from enum import IntEnum
from typing import ClassVar, TypeAlias

from starling.protocol.gossip.autopilot_state import Record
from starling.protocol.gossip.fields import VERSION_MAX as VERSION_MAX
from starling.protocol.gossip.fields import UnknownFact as UnknownFact
from starling.protocol.gossip.health import DEFAULT_PRIORITY
from starling.protocol.spread import Spread
from starling.protocol.values import value

COUNTER_MAX = 1 << 40
"""The largest epoch or incarnation accepted from a peer. An incarnation versions the gossip about a node.

Without a limit, a bogus message could raise a counter so far that it can no longer be incremented. A real
counter would need 34 years to reach this limit, at one increment per millisecond.

A node refutes a report of its failure by announcing a higher incarnation. Such reports must therefore stay
strictly below the limit.
"""

EPOCH_STEP_MAX = 1 << 20
"""The most that one bus message can add to this node's currentEpoch once that passes COUNTER_MAX (2**40).

One bogus message can push every node's epoch to COUNTER_MAX. If higher epochs were rejected, no election
could succeed after that, so they are accepted in limited steps. A node that is several steps behind soon
catches up, because every message carries its sender's epoch.
"""


@value
class MemberFact:
    """A gossiped statement that a node is alive at an address, like the join and alive messages of SWIM.

    `incarnation` is a counter that only that node raises. A higher one overrides older statements about the
    node, including that it has failed. `host` is "" while the node does not know its own address, and
    `hostname` is its cluster-announce-hostname. `port` and `tls_port` are client ports, 0 if unused.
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
"""A flag by which a replica announces that it has no usable copy of its primary's data.

It is sent in the `slots` bitmap of ClaimFact, the gossiped statement of a node's role and slots. A replica
claims no slots and has no other use for that field.
"""


@value
class ClaimFact:
    """A node's gossiped statement of its own role, its config epoch and all the slots that it claims to own.

    - `version` is a counter that only this node raises (its incarnation). The statement with the highest
      version wins.
    - `primary_id` is "" for a primary.
    - `slots` has one bit per slot, and a replica claims none. It is left out of the repr because Python
      refuses to print such large integers.
    - `shard_id` is set only by a primary that took over from another. By default, a shard's id is the node id
      of its primary.
    """

    node_id: str
    version: int
    config_epoch: int
    primary_id: str
    slots: int = field(repr=False)
    shard_id: str = ""


@value
class SuspectFact:
    """A gossiped early warning that node `node_id` has missed several pings, like SWIM's suspect message.

    Every primary that owns slots then starts to ping the suspect. If the suspect is down, they all time out
    at about the same moment. A live suspect refutes the warning by announcing a higher `incarnation`, a
    counter that only the suspect may raise.
    """

    node_id: str
    incarnation: int

    @property
    def version(self) -> int:
        return self.incarnation


@value
class FailFact:
    """A gossiped declaration that node `node_id` is FAIL, as agreed by a majority of the primaries with
    slots.

    As evidence, `voters` is a bitmap of the primaries that reported the node unreachable, and `primary_count`
    is how many primaries owned slots at the time. Bit i stands for the i-th id in the sorted list of all node
    ids, whose hash is `member_list_hash`.
    """

    node_id: str
    incarnation: int
    primary_count: int
    member_list_hash: int
    voters: int

    @property
    def version(self) -> int:
        return self.incarnation


Fact: TypeAlias = MemberFact | ClaimFact | SuspectFact | FailFact
FactKey: TypeAlias = tuple[int, str]
"""The key under which a fact (a gossiped statement about a node) is stored: (kind number, node id)."""

FACT_KINDS: dict[type[Fact], int] = {MemberFact: 1, ClaimFact: 2, FailFact: 4, SuspectFact: 5}


def is_credible(fact: Fact, current_epoch: int) -> bool:
    """Returns False if a gossiped fact has a version or config epoch so high that it must be bogus.

    The limit is COUNTER_MAX. A config epoch may exceed it, up to `current_epoch`.
    """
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
    """A fact (a versioned statement about one node) being gossiped, and the nodes to forward it to.

    The receiver finds those nodes in the sorted list of all node ids, in one of three ways:

    - If `member_list_hash`, the hash of that list, is set: every node whose bit is clear in the bitmap
      `notified`.
    - If the node id `until` is set: the nodes after the receiver, wrapping around, up to and including
      `until`.
    - If neither is set: all nodes.
    """

    fact: Fact | UnknownFact
    member_list_hash: int = 0
    notified: int = 0
    until: str = ""


@value
class RumorAck:
    """Acknowledges one rumor (a gossiped statement about a node, which its receiver must forward to others).

    `has_fact` is True if the acknowledging node now stores that statement. `notified` is a bitmap of the
    nodes to which it has forwarded or will forward the rumor, or 0 for none.

    Bit i stands for the i-th id in the sorted list of node ids. The bitmap is usable only if both nodes have
    the same list, so the enclosing RumorAcks message carries a hash of the list.
    """

    has_fact: bool
    notified: int


@value
class FailureReport:
    """Identifies a node that some primaries report as unreachable (PFAIL). FailureReportGroup says which
    ones.

    The report is void once the node announces a higher `incarnation`, a counter that only it may raise.
    Reports are collected in numbered rounds, which expire so that old reports stop counting. `age_ms` is the
    time since round number `round` began.
    """

    node_id: str
    incarnation: int
    round: int
    age_ms: int


@value
class FailureReportGroup:
    """A group of nodes that are all reported as unreachable (PFAIL) by the same set of primaries.

    `reports` identifies the nodes. `voters` is a bitmap of the primaries, in which bit i stands for the i-th
    id in the sorted list of node ids. Grouping avoids repeating that bitmap for each node.
    """

    voters: int
    reports: tuple[FailureReport, ...]


REPLICA_LEASE_STEP = 1 << 32
"""The version of an in-sync record is a multiple of this if its primary has a replica lease.

The flag is part of the version because a record cannot gain a field.
"""


@value
class SyncRecord:
    """A primary's list of its in-sync replicas, which hold every write that it has acknowledged to a client.

    With cluster-write-acks, the primaries that own slots store these records. In a failover they vote only
    for a listed replica.

    - `members` has the node ids, including the primary's own. An empty list promises nothing.
    - `config_epoch` is the primary's when it issued the record, and `version` counts its records. The
      record with the greater (`config_epoch`, `version`) wins.
    - `vote_fence` is set by the node that stores the record, to the epoch in which it last voted to replace
      the primary. That node rejects records with a lower epoch, so the primary cannot change the list after
      the vote.
    - `shard_id` is set by that node too. Only VoterState carries it, and it is "" where it is not known.
    """

    primary_id: str
    config_epoch: int
    version: int
    vote_fence: int
    members: tuple[str, ...]
    shard_id: str = field(default="", compare=False)

    @property
    def has_replica_lease(self) -> bool:
        """Whether the primary's read lease comes from `members` instead of from the voters."""
        return self.version > 0 and self.version % REPLICA_LEASE_STEP == 0


@value
class VoterList:
    """The sorted ids of the voters. `version` counts the lists, and `ballot` is that of the list's
    proposal. In an unsharded cluster of release 2.0, it is the config epoch of the primary that issued it.
    """

    ballot: int
    version: int
    ids: tuple[str, ...]

    @property
    def recency(self) -> tuple[int, int]:
        return self.ballot, self.version


@value
class OpenVote:
    """A vote about a primary's slots that its candidate may still use. Whoever holds it can withdraw it when
    the candidate gives up. In a re-election, the candidate is the primary itself.
    """

    primary_id: str
    candidate_id: str
    epoch: int


@value
class Publication:
    """One Pub/Sub message and its channel, as carried in a batch between nodes."""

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
    """An intact bus message that only a later release understands, and that this node therefore ignores.

    Its header has an unknown message kind, a later version or an unknown flag. `frame` holds its raw bytes.
    """

    kind: ClassVar[str] = "unknown"
    frame: bytes = field(repr=False)


@value
class Meet(Message):
    """Asks to join the receiver's cluster, as a result of CLUSTER MEET.

    `target_host` is the address at which the sender reached the receiver. `handshake` is an id chosen by the
    sender to match the reply, which may come from a different address. `cluster_id` is that of the sender,
    or the one that a blank sender is willing to take. `is_joining` says that the sender has yet to learn that
    cluster's layout, and `is_unsharded` that no database is in its `spread`, which release 2.0 omits.
    """

    kind: ClassVar[str] = "meet"
    member: MemberFact
    claim: ClaimFact
    target_host: str
    handshake: str
    cluster_id: str = ""
    is_joining: bool = False
    is_unsharded: bool = False
    spread: Spread | None = None


@value
class Welcome(Message):
    """Accepts a Meet message (sent for CLUSTER MEET) and describes the accepting node's address, role and
    slots.

    `handshake`, `cluster_id` and `is_unsharded` echo the Meet. `seen_host` is the address that the Meet came
    from, which lets a new node learn its own address. `spread` is the sender's, as in Meet.
    """

    kind: ClassVar[str] = "welcome"
    member: MemberFact
    claim: ClaimFact
    seen_host: str
    handshake: str
    cluster_id: str = ""
    is_unsharded: bool = False
    spread: Spread | None = None


@value
class AddressHint(Message):
    """Tells node `target_id` that it does not answer at its announced address, and suggests another.

    The suggestion `host` is the source address of the target's messages, or the address that the target's
    hostname resolves to. The target can then announce `host` instead.
    """

    kind: ClassVar[str] = "sought"
    target_id: str
    host: str


@value
class Probe(Message):
    """A ping that checks whether the receiver is alive. The receiver replies with an Ack that echoes
    `number`.

    `view` is a hash of the sender's cluster state, which lets the two nodes notice that they disagree.
    `offset` is the sender's replication offset.

    `accused` is nonzero if the sender has marked the receiver PFAIL or FAIL. It holds the receiver's
    incarnation (a counter that only the receiver raises) at the time of marking. The receiver clears the mark
    by announcing a higher incarnation.

    `health` is the sender's NodeHealth, and `indexes` its IndexState. With whole databases, `priority` is
    its replica-priority, and `link_down` says that it is a replica without a working link to its primary.

    A node that fsyncs every write adds the replication position of its files as `saved_id` and
    `saved_offset`. An older copy of those files can then be recognized.

    `archiving` is odd while the sender expects an archiver. The highest number in a cluster wins.
    """

    kind: ClassVar[str] = "ping"
    number: int
    view: int
    offset: int
    accused: int
    health: int = 0
    priority: int = DEFAULT_PRIORITY
    link_down: bool = False
    saved_id: str = ""
    saved_offset: int = 0
    indexes: int = 0
    archiving: int = 0


@value
class Ack(Message):
    """The reply (pong) to a Probe (ping). It echoes `number`.

    The other fields that a Probe has too describe the replying node. `stale` is True if the pinging
    node claims slots that belong, or may soon belong, to another node.

    With cluster-write-acks, `voted_out` lists the primaries that the replying node has voted to replace. They
    may no longer be primaries, so a majority that counts this reply must not count theirs. `promise_ms` is
    for how long the reply supports the pinging primary's read lease.
    """

    kind: ClassVar[str] = "pong"
    number: int
    view: int
    offset: int
    accused: int
    stale: bool
    voted_out: tuple[str, ...] = ()
    promise_ms: int = 0
    voters_version: int = 0
    health: int = 0
    priority: int = DEFAULT_PRIORITY
    link_down: bool = False
    saved_id: str = ""
    saved_offset: int = 0
    indexes: int = 0


@value
class ProbeRequest(Message):
    """Asks the receiver to ping node `target_id`, which does not answer the sender's own pings (SWIM's
    ping-req).

    The receiver replies with an IndirectAck if that node answers.
    """

    kind: ClassVar[str] = "ping-req"
    target_id: str


@value
class IndirectAck(Message):
    """Reports that node `target_id` answered a ping that the sender made on the receiver's behalf
    (ProbeRequest).
    """

    kind: ClassVar[str] = "vouch"
    target_id: str


@value
class Rumors(Message):
    """A batch of rumors: versioned statements about nodes, which the receiver applies and forwards to others.

    The receiver replies with a RumorAcks message that echoes `number`. An empty batch asks which optional bus
    features (capabilities) the receiver supports.
    """

    kind: ClassVar[str] = "rumor"
    number: int
    rumors: tuple[Rumor, ...]


@value
class JoinKey:
    """The key with which a node proves the password that has this hash."""

    password_hash: bytes
    key: bytes = field(repr=False)


@value
class RumorAcks(Message):
    """Acknowledges the batch of gossip (Rumors message) with this `number`, with one ack per item, in order.

    Each ack has a bitmap over the sorted list of node ids, and `member_list_hash` is that list's hash.

    The reply to an empty batch carries `capabilities`, the optional bus features that the sender supports. A
    restart may change those features. They are therefore trusted only until the sender's incarnation (its
    update counter) exceeds `valid_until`, which a restart always causes. The same holds for the
    `client_*` fields, the address that the sender announces to clients, and for the fields after them.
    """

    kind: ClassVar[str] = "receipt"
    number: int
    member_list_hash: int
    acks: tuple[RumorAck, ...]
    capabilities: int = 0
    valid_until: int = 0
    client_ipv4: str = ""
    client_ipv6: str = ""
    client_port: int = 0
    client_tls_port: int = 0
    standalone_port: int = 0
    standalone_tls_port: int = 0
    relay_key: bytes = field(default=b"", repr=False)
    sentinel_port: int = 0
    sentinel_tls_port: int = 0
    replica_port: int = 0
    replica_tls_port: int = 0
    join_keys: tuple[JoinKey, ...] = ()


@value
class VoteRequest(Message):
    """A replica asks for a vote in `election_epoch` to take over its primary's `slots`.

    `config_epoch` is the primary's config epoch. `force` marks a manual failover, in which the primary need
    not be FAIL. `voters` is the candidate's list if that is still one of release 2.0.
    """

    kind: ClassVar[str] = "auth-req"
    election_epoch: int
    config_epoch: int
    slots: int = field(repr=False)
    force: bool
    voters: VoterList | None = None


@value
class Vote(Message):
    """A primary's failover vote for the receiver in `election_epoch`, like Redis's FAILOVER_AUTH_ACK.

    Four fields serve cluster-write-acks:

    - `records` has the lists of in-sync replicas that the voter has stored for each shard. The winner thus
      learns every list that a majority has stored.
    - `voted_out` lists the primaries that the voter has voted to replace. They may no longer be primaries, so
      a majority that counts this vote must not count theirs.
    - `open_votes` names the candidates behind the vote fences in `records`, as far as the voter knows them.
    - `shard_record` is the one of `records` by which the voter has judged the candidate. In a re-election
      it is that of a successor which has left the shard, if there is one.

    In a self-managing cluster, the winner likewise inherits the voter's `coordinator_term` and
    `coordinator_record`.

    `missed_ms` is how long the voter saw the primary run while the candidate was down, unless the candidate
    has caught up since.
    """

    kind: ClassVar[str] = "auth-ack"
    election_epoch: int
    records: tuple[SyncRecord, ...] = ()
    voted_out: tuple[str, ...] = ()
    coordinator_term: int = 0
    coordinator_record: Record | None = None
    open_votes: tuple[OpenVote, ...] = ()
    voters_version: int = 0
    shard_record: SyncRecord | None = None
    missed_ms: int = 0


@value
class InSync(Message):
    """Sent by a primary to the primaries that own slots, asking them to store its list of in-sync replicas.

    Those are the replicas that hold every acknowledged write (cluster-write-acks). In a failover of the
    sender, the receivers then vote only for a listed replica. A voter also sends the list to a candidate that
    it leaves out.

    `is_sole_primary` says that the sender has seen all earlier primaries of its shard step down.
    `old_leases_ended` says that it knows their read leases to be over, so that the receiver need not wait.
    """

    kind: ClassVar[str] = "insync"
    record: SyncRecord
    is_sole_primary: bool = False
    old_leases_ended: bool = False


@value
class InSyncAck(Message):
    """The reply to InSync, a primary's request to store its list of in-sync replicas (cluster-write-acks).

    - `config_epoch` and `version` identify the list.
    - `stored` is True if the replying node has the list on disk.
    - `vote_fence` is the epoch in which the replying node last voted to replace the requester. Since that
      vote, it rejects lists with a lower epoch.
    - `voted_out` names the primaries that the replying node has voted to replace. They may no longer be
      primaries, so a majority that counts this reply must not count theirs.
    """

    kind: ClassVar[str] = "insync-ack"
    config_epoch: int
    version: int
    stored: bool
    vote_fence: int
    voted_out: tuple[str, ...]
    voters_version: int = 0


@value
class RestartedWithoutData(Message):
    """A restarted primary that may have lost acknowledged writes asks a replica to take over."""

    kind: ClassVar[str] = "hollow"


@value
class RestartedWithoutDataAck(Message):
    """A replica's reply to its restarted primary, which may have lost writes and has asked it to take over.

    `has_data` is True if the replica has a usable copy of the data, and will therefore start a failover.
    """

    kind: ClassVar[str] = "hollow-ack"
    has_data: bool


@value
class VoteRefused(Message):
    """Refuses a failover vote because the sender can no longer vote in `election_epoch`.

    Typically it has voted for another candidate in that epoch. The receiver must retry in a later one.

    If `rival_id` is set, the sender has voted for that replica of the same primary, and a later epoch does
    not help. The rival gets a copy with `election_epoch` 0, so that it can release a vote that it no longer
    needs.
    """

    kind: ClassVar[str] = "auth-nack"
    election_epoch: int
    rival_id: str = ""


@value
class VoterListUpdate(Message):
    """Asks a member to store this list of an unsharded cluster of release 2.0, unless it has a newer one."""

    kind: ClassVar[str] = "voters"
    voters: VoterList


@value
class VoterListAck(Message):
    """Confirms that the sender has `voters` on disk. `is_fenced` says that it does not accept the receiver as
    the primary, or has voted to replace it.
    """

    kind: ClassVar[str] = "voters-ack"
    voters: VoterList
    is_fenced: bool


@value
class CrashCheck(Message):
    """A replica whose primary refuses connections asks a voter to try for itself (cluster-fast-failover)."""

    kind: ClassVar[str] = "crash-req"
    primary_id: str


@value
class CrashConfirmed(Message):
    """Answers a CrashCheck: the primary refuses the sender's connections too, and ignores its pings."""

    kind: ClassVar[str] = "crash-ack"
    primary_id: str


@value
class LastWrite(Message):
    """Sent by a primary to a replica without a link: the primary's files have writes up to `offset`."""

    kind: ClassVar[str] = "last-write"
    offset: int


@value
class ElectionEnded(Message):
    """Tells the voting primaries that the sender, a failover candidate, has given up replacing `primary_id`.

    The sender has not won, and will not win, any such election in an epoch up to `election_epoch`. The
    primaries that voted for it may therefore vote for another replica at once.
    """

    kind: ClassVar[str] = "auth-end"
    primary_id: str
    election_epoch: int


@value
class Update(Message):
    """Sends one node's current role, config epoch and slots (`claim`) directly, like Redis's UPDATE message.

    It corrects a receiver whose slot ownership is out of date. A primary also sends it to its own replicas,
    so that they need not wait for gossip.
    """

    kind: ClassVar[str] = "update"
    claim: ClaimFact


@value
class SlotsHandedOver(Message):
    """Reminds the receiver to claim `slots` (a bitmap), which the sender has assigned to it after a
    migration.

    The sender repeats the message until it sees the receiver announce these slots as its own.
    """

    kind: ClassVar[str] = "ceded"
    slots: int


@value
class StillMigrating(Message):
    """Tells a newly promoted replica about a slot migration that was in progress when it took over.

    The sender was migrating `slots` (a bitmap) to the receiver's former primary. The receiver marks those
    slots as importing, unless it already has.
    """

    kind: ClassVar[str] = "migrating"
    slots: int = field(repr=False)


@value
class EpochRequest(Message):
    """Asks the primaries that own slots to approve `config_epoch` as the sending primary's new config epoch.

    A primary needs a greater config epoch to claim an imported slot or to resolve an epoch collision. But it
    may have been replaced in a failover without knowing, and a greater epoch would then win its old slots
    back and lose its successor's writes. Redis accepts that risk. With cluster-write-acks, which must lose no
    acknowledged write, a majority has to approve the new epoch first.

    A receiver refuses if the sender has been replaced, or if it has voted to replace it. `claim` has the
    sender's current slots and config epoch, and updates the receiver's view before it decides.
    """

    kind: ClassVar[str] = "epoch-req"
    config_epoch: int
    claim: ClaimFact


@value
class EpochGrant(Message):
    """Approves the new `config_epoch` that the receiver, a primary, has asked for in an EpochRequest.

    The sender promises that any later vote to replace the receiver will be in an epoch above `config_epoch`.

    `voted_out` lists the primaries that the sender has voted to replace. They may no longer be primaries, so
    a majority that counts this approval must not count theirs.
    """

    kind: ClassVar[str] = "epoch-ack"
    config_epoch: int
    voted_out: tuple[str, ...]
    voters_version: int = 0


class MigrationReport(IntEnum):
    """What a shard tells the other shard of an atomic slot migration. Unknown numbers are ignored."""

    NO_RECORD = 0
    """The migration is over on this shard. The sender's claim shows who has the slots."""
    READY = 1
    """The target has all keys of the slots."""
    COMMITTED = 2
    """The source has stopped serving the slots, and permits the target to claim them."""
    RELEASED = 3
    """Like COMMITTED, but the source has also seen the target's claim and dropped its own."""


@value
class MigrationStatus(Message):
    """Reports the sender's state in an atomic slot migration to the primary of the other shard.

    `report` is a MigrationReport, and `claim` has the sender's current slots and config epoch. A receiver
    that has no record of the migration answers NO_RECORD. If it owns the slots, it first obtains a config
    epoch above `epoch_floor`, the greatest with which an earlier primary of the sender's shard may have
    claimed them.
    """

    kind: ClassVar[str] = "migration"
    migration_id: str
    slots: int = field(repr=False)
    report: int
    epoch_floor: int
    claim: ClaimFact


@value
class OwnerCheck(Message):
    """Asks the primaries that own slots to store `claim`, with which the sender has taken `slots` in an
    atomic slot migration. The source deletes its keys once a majority has.
    """

    kind: ClassVar[str] = "owner-req"
    migration_id: str
    slots: int = field(repr=False)
    claim: ClaimFact


@value
class OwnerConfirmed(Message):
    """Answers an OwnerCheck: the sender has the receiver's claim of version `claim_version` on disk, and has
    allowed no other node an epoch that would win the slots. `voted_out` is as in EpochGrant.
    """

    kind: ClassVar[str] = "owner-ack"
    migration_id: str
    claim_version: int
    voted_out: tuple[str, ...]
    voters_version: int = 0


TOMBSTONES_MAX = 4096


@value
class Tombstone:
    """The latest decision about a node that CLUSTER FORGET has removed.

    `generation` rises with each one. It is odd while the node is removed, and even once it has been added
    again. `serial` orders the tombstones of all nodes, so that every member drops the same oldest ones.
    """

    node_id: str
    generation: int
    serial: int


@value
class ViewRequest(Message):
    """Asks the receiver for the cluster state on which the two nodes differ, to repair missed gossip.

    Each node divides its facts (versioned statements about nodes) into a power-of-two number of buckets.
    `hashes` has the sender's hash of each bucket. The receiver replies with a View message that holds its
    facts from the differing buckets.

    `spread` is set when two clusters are being joined. It means that newly learned facts must be gossiped to
    the other nodes. The reply echoes it.
    """

    kind: ClassVar[str] = "view-req"
    hashes: tuple[int, ...]
    spread: bool
    tombstones: tuple[Tombstone, ...] = ()


@value
class View(Message):
    """Carries some of the sender's facts (versioned statements about nodes), to repair missed gossip.

    The exchange has three steps:

    1. A node divides its facts into buckets and sends a hash of each bucket in a ViewRequest.
    2. The peer replies with a View of its facts from the buckets that differ. `count` is the total number of
       buckets, and `parts` lists those included. `more` is True if further buckets differ.
    3. The first node sends back the facts of which it has newer versions, in a View with `count` 0.

    `spread` is set when two clusters are being joined. It asks the receiver to gossip the facts that it
    learns. Step 2 has the sender's `tombstones`, unless they equal those of the request.
    """

    kind: ClassVar[str] = "view"
    facts: tuple[Fact | UnknownFact, ...]
    count: int
    parts: tuple[int, ...]
    more: bool
    spread: bool
    tombstones: tuple[Tombstone, ...] = ()


@value
class TakeOverRequest(Message):
    """A primary that is shutting down or sick asks its replica to start a manual failover."""

    kind: ClassVar[str] = "mfask"


@value
class PauseRequest(Message):
    """A replica that starts a manual failover asks its primary to pause writes."""

    kind: ClassVar[str] = "mfstart"


@value
class Published(Message):
    """A batch of Pub/Sub messages that clients of node `origin` have published.

    The receiver delivers the messages to its subscribers. It also forwards them to the next nodes in node id
    order, wrapping around, up to and including node `until`. If the receiver is `until`, it forwards nothing.

    - `life` identifies the current run of `origin`, which numbers its messages from 1 after each restart.
    - `first` is the number of the first message in this batch.
    - `number` counts the batches from this sender to this receiver, so that they can be acknowledged.
    - The receiver need not wait for missing messages numbered below `floor`.
    - If `parts` is nonzero, the batch holds only fragment number `part` (from 0) of one large message.
    - In an unsharded cluster, the messages follow the writes up to `offset` under `replication_id`.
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
    replication_id: str = ""
    offset: int = 0


@value
class ShardBatch(Published):
    """A batch of SPUBLISH messages, sent directly to another node of the shard and never forwarded.

    Its messages are numbered separately from PUBLISH messages.
    """

    kind: ClassVar[str] = "publishshard"


@value
class PublishAck(Message):
    """Acknowledges the Pub/Sub batches (Published messages) whose `number` is from `first` to `last`
    inclusive.

    Their sender then stops retransmitting them.
    """

    kind: ClassVar[str] = "publish-ack"
    first: int
    last: int


@value
class PublishLoss(Message):
    """Reports that published messages for `node_id` were dropped, the last of them `age_ms` ago. Any other
    receiver passes that on to this node. It is repeated until an ack echoes `number`.
    """

    kind: ClassVar[str] = "publish-loss"
    node_id: str
    number: int
    age_ms: int


@value
class PublishLossAck(Message):
    """Acknowledges a PublishLoss."""

    kind: ClassVar[str] = "publish-loss-ack"
    node_id: str
    number: int


@value
class PausedOffset(Message):
    """A primary's reply when its replica starts a manual failover: writes are paused at this replication
    offset.
    """

    kind: ClassVar[str] = "mfoffset"
    offset: int


@value
class DiskCheckRequest(Message):
    """Asks a member to fsync its nodes.conf, as it would for an election. `number` identifies the request."""

    kind: ClassVar[str] = "disk-check"
    number: int


@value
class DiskChecked(Message):
    """Answers a DiskCheckRequest once the fsync has returned."""

    kind: ClassVar[str] = "disk-checked"
    number: int


@value
class FailureReports(Message):
    """Passes the failure (PFAIL) reports that the sender has collected to another primary.

    Each item of `groups` has some unreachable nodes and a bitmap of the primaries that report them. Bit i
    stands for the i-th id in the sorted list of all node ids, whose hash is `member_list_hash`.

    A receiver with a different list cannot tell which primary a bit stands for. It can use only the sender's
    own reports, which are marked by bit number `sender_index`.
    """

    kind: ClassVar[str] = "ballots"
    member_list_hash: int
    sender_index: int
    groups: tuple[FailureReportGroup, ...]
