"""The record that a node keeps for each cluster member, including itself."""

from __future__ import annotations

import random
from dataclasses import dataclass, field, fields
from operator import attrgetter

from starling.cluster.core.data.view_hash import digest
from starling.cluster.core.settings import (
    NO_CLIENT_ENDPOINT,
    NO_STANDALONE_PORTS,
    ClientEndpoint,
    StandalonePorts,
)
from starling.protocol.gossip.health import DEFAULT_PRIORITY, IndexState, NodeHealth
from starling.protocol.gossip.messages import REPLICA_LOADING, Ack, ClaimFact, FailFact, MemberFact, Probe


@dataclass(eq=False, slots=True)
class Peer:
    """This node's knowledge of one member. Fields ending in `_ms` are timestamps, in which 0 means never.

    Address:

    - `port`, `tls_port`: the client ports, or 0 if the member has no such port.
    - `client_endpoint`: the address that it announces to clients, if that differs (client_addresses.py).
    - `standalone_ports`, `relay_key`: see Settings. They are not stored, and the key is None until the member
      has reported both.
    - `handshake`: the peer is not a member yet, and its id is a random placeholder.
    - `capabilities`: the optional bus features that it supports, or None until it has told us.
    - `is_refused`: they show a release that is too old (membership/capabilities.py).

    Liveness:

    - `incarnation`: SWIM's incarnation number. Only the member raises it, to refute a suspicion or to
      announce a change.
    - `suspected`: this node considers the member unreachable (PFAIL).
    - `failed`: a majority does (FAIL), since `failed_since_ms`. The verdict applies to `failed_incarnation`,
      so a higher incarnation proves that the member is alive.
    - `ping_sent_ms`: when the oldest unanswered probe was sent.

    Slots and role:

    - `claims`: the bitmap of the slots that the member announces as its own, as of `claim_version`.
    - `owned`: the bitmap of the slots that it owns after conflicting claims are resolved.
    - `shard_id`: the id of a primary's shard, or "" if that is the primary's own id.
    - `wants_replicas`: the primary had or should have replicas, so a spare replica may migrate to it.
    - `is_loading`: the replica has no usable copy of its primary's data.

    Failover:

    - `health`, `indexes`, `priority`, `link_down`, `saved_id`, `saved_offset`: as in its last Probe or Ack.
    - `voted_epoch`: the last epoch in which this node voted in an election about the member.
    - `granted_epoch`: the greatest config epoch that this node has approved for it
      (failover/write_acks/epoch_grants.py).
    - `demoted_ms`: when this node saw it change from a primary to a replica.
    - `returned_ms`: when this node last saw it raise its incarnation, as it does after a restart.
    - `missed_ms`: how long its primary ran while it was FAIL. It is 0 again once it reaches `missed_offset`.

    `line` caches the member's line of CLUSTER NODES, and `line_key` holds the values it was built from.
    """

    node_id: str
    host: str
    port: int
    bus_port: int
    hostname: str = ""
    tls_port: int = 0
    incarnation: int = 0
    is_replica: bool = False
    primary_id: str | None = None
    shard_id: str = ""
    config_epoch: int = 0
    claim_version: int = 0
    claims: int = field(default=0, repr=False)
    owned: int = field(default=0, repr=False)
    replication_offset: int = 0
    suspected: bool = False
    failed: bool = False
    failed_since_ms: int = 0
    failed_incarnation: int = 0
    failed_primary_count: int = 0
    failed_members_hash: int = 0
    failed_voters: int = field(default=0, repr=False)
    handshake: bool = False
    handshake_since_ms: int = 0
    no_address: bool = False
    no_failover: bool = False
    ping_sent_ms: int = 0
    pong_received_ms: int = 0
    reachable: bool = False
    voted_epoch: int = 0
    granted_epoch: int = 0
    demoted_ms: int = 0
    returned_ms: int = 0
    missed_ms: int = 0
    missed_offset: int = 0
    wants_replicas: bool = False
    is_loading: bool = False
    health: NodeHealth = NodeHealth.OK
    indexes: IndexState = IndexState.BUILT
    priority: int = DEFAULT_PRIORITY
    link_down: bool = False
    saved_id: str = ""
    saved_offset: int = 0
    capabilities: int | None = None
    capabilities_valid_until: int = 0
    is_refused: bool = False
    client_endpoint: ClientEndpoint = NO_CLIENT_ENDPOINT
    standalone_ports: StandalonePorts = NO_STANDALONE_PORTS
    relay_key: bytes | None = field(default=None, repr=False)
    record_hash: int = 0
    line: str = field(default="", repr=False)
    line_key: tuple[object, ...] = field(default=(), repr=False)

    def __copy__(self) -> Peer:
        """Copies the fields directly. The default is many times slower, and simulations make millions."""
        return Peer(*_values(self))

    def supports(self, capabilities: int) -> bool:
        """Returns whether the member has told us its bus features, and these are among them."""
        return self.capabilities is not None and self.capabilities & capabilities == capabilities

    def note_status(self, message: Probe | Ack) -> None:
        self.replication_offset = message.offset
        if message.offset >= self.missed_offset:
            self.missed_ms = 0
        self.priority, self.link_down = message.priority, message.link_down
        self.saved_id, self.saved_offset = message.saved_id, message.saved_offset
        if self.health != message.health:
            self.health = NodeHealth(message.health)
        if self.indexes != message.indexes:
            self.indexes = IndexState(message.indexes)

    def note_missed(self, primary: Peer) -> None:
        """Notes how far `primary` has got while this replica was FAIL."""
        self.missed_ms = max(self.missed_ms, primary.pong_received_ms - self.failed_since_ms)
        self.missed_offset = primary.replication_offset

    def member_fact(self) -> MemberFact:
        """Returns the gossip record with the member's address and SWIM incarnation number."""
        return MemberFact(
            self.node_id,
            self.incarnation,
            self.host,
            self.port,
            self.bus_port,
            self.hostname,
            self.no_failover,
            self.tls_port,
        )

    @property
    def client_address(self) -> str:
        """The host:port that clients connect to. It has the TLS port only if there is no plain one."""
        return f"{self.host}:{self.port_for(by_tls=False)}"

    @property
    def machine(self) -> str:
        """The name that stays the same when a node returns with an empty disk, and so with a new id."""
        return f"{self.hostname or self.host}:{self.port_for(by_tls=False)}"

    def port_for(self, *, by_tls: bool) -> int:
        """Returns the client port for TLS or for plain TCP, or the other port if the member has only that."""
        return self.tls_port or self.port if by_tls else self.port or self.tls_port

    def claim_fact(self) -> ClaimFact:
        """Returns the gossip record with the member's role, config epoch and claimed slots."""
        return ClaimFact(
            self.node_id,
            self.claim_version,
            self.config_epoch,
            self.primary_id or "",
            REPLICA_LOADING if self.is_loading and self.primary_id else self.claims,
            self.shard_id,
        )

    def fail_fact(self) -> FailFact:
        """Returns the gossip record that says the member is FAIL, including which primaries reported it."""
        return FailFact(
            self.node_id,
            self.failed_incarnation,
            self.failed_primary_count,
            self.failed_members_hash,
            self.failed_voters,
        )

    def fail_holds(self) -> bool:
        """Returns whether the member is FAIL and has not since announced a higher incarnation."""
        return self.failed and self.failed_incarnation >= self.incarnation

    def seems_down(self) -> bool:
        """Returns whether the member is PFAIL, or FAIL without a sign of life since."""
        return self.suspected or self.fail_holds()

    @property
    def failing(self) -> bool:
        """Whether the member is PFAIL or FAIL."""
        return self.suspected or self.failed

    def stale(self) -> bool:
        """Returns whether the member claims slots that it does not own in our view."""
        return self.claims != self.owned and self.claims | self.owned != self.owned

    def digest(self) -> int:
        """Returns a 64-bit hash of what we know about this member: the versions of its address and slots, and
        whether it is FAIL. Nodes combine these hashes to compare their views of the cluster.
        """
        text = f"{self.node_id} {self.incarnation} {self.claim_version} {int(self.fail_holds())}"
        if not self.claim_version:
            # A claim loaded from nodes.conf has no version, so hash its contents.
            text += f" {self.config_epoch} {self.primary_id or ''} {self.claims:x}"
        return digest(text)


_values = attrgetter(*(one.name for one in fields(Peer)))


def make_node_id(rng: random.Random) -> str:
    return f"{rng.getrandbits(160):040x}"
