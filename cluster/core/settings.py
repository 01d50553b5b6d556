"""The configuration directives that the cluster state machine uses."""

from __future__ import annotations

from collections.abc import Callable
from typing import Final, NamedTuple

from starling.cluster.spec.option_kinds import AUTO
from starling.protocol.gossip.autopilot_state import NO_SHAPE, Shape
from starling.protocol.gossip.health import DEFAULT_PRIORITY
from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD, Spread
from starling.protocol.values import mutable

ELECTION_MIN_MS = 2000
FAST_TAKEOVER_MS = 2000
REPLICA_LEASE_MAX_MS = 1000


class ClientEndpoint(NamedTuple):
    """The address that a node announces to clients (cluster-announce-client-*). For a part that is "" or 0,
    clients get the node's internal address.
    """

    ipv4: str = ""
    ipv6: str = ""
    port: int = 0
    tls_port: int = 0


NO_CLIENT_ENDPOINT: Final = ClientEndpoint()


class StandalonePorts(NamedTuple):
    """A node's standalone-port, sentinel-port and standalone-replica-port, each with its TLS variant, as
    clients reach them. 0 means that it has none.
    """

    port: int = 0
    tls_port: int = 0
    sentinel_port: int = 0
    sentinel_tls_port: int = 0
    replica_port: int = 0
    replica_tls_port: int = 0

    def for_writes(self, *, by_tls: bool) -> int:
        return _preferred(self.port, self.tls_port, by_tls)

    def for_sentinel(self, *, by_tls: bool) -> int:
        return _preferred(self.sentinel_port, self.sentinel_tls_port, by_tls)

    def for_reads(self, *, by_tls: bool) -> int:
        """Returns the port at which a replica is listed. standalone-port relays the reads to the primary."""
        return _preferred(self.replica_port, self.replica_tls_port, by_tls) or self.for_writes(by_tls=by_tls)


def _preferred(port: int, tls_port: int, by_tls: bool) -> int:
    return tls_port or port if by_tls else port or tls_port


NO_STANDALONE_PORTS: Final = StandalonePorts()


@mutable
class Settings:
    """The cluster-* directives. On CONFIG SET the node updates them in place and calls
    Core.settings_changed().

    - `announce_ip`: this node's fixed address. If it is "", the node learns its address from other members.
    - `announce_port`, `announce_tls_port`: the announced client ports, with 0 for a port that the node lacks.
      If both are 0, the current ports stay.
    - `announce_bus_port`: the announced bus port. If it is 0, the current port stays.
    - `has_external_port`: cluster-external-port or cluster-external-tls-port is set.
    - `relay_key`: if standalone-port is in use, the secret that a member needs to relay clients to this node.
    - `secret`: returns that many secure random bytes. Without it, as in simulations, keys are predictable.
    - `replicates_by_tls`: replicas connect to their primary's TLS port.
    - `preferred_endpoint`: cluster-preferred-endpoint-type, which is ip, hostname or unknown-endpoint.
    - `disk_failover`: a primary whose disk fails hands over. That is so with cluster-sick-failover, and with
      `appendfsync always`.
    - `databases`: this node's number of databases.
    - `allows_databases`: every member has had several databases (membership/database_switch.py).
    """

    node_timeout_ms: int = 15000
    gossip_fanout: int = 3
    link_sendbuf_limit: int = 0
    replica_validity_factor: int = 10
    allow_replica_migration: bool = True
    migration_barrier: int = 1
    replica_no_failover: bool = False
    replica_priority: int = DEFAULT_PRIORITY
    fast_failover: bool = False
    sick_failover: bool = False
    disk_failover: bool = False
    write_acks: int = 0
    require_full_coverage: bool = True
    allow_reads_when_down: bool = False
    allow_pubsub_when_down: bool = True
    announce_ip: str = ""
    announce_port: int = 0
    announce_tls_port: int = 0
    announce_bus_port: int = 0
    announce_hostname: str = ""
    client_endpoint: ClientEndpoint = NO_CLIENT_ENDPOINT
    standalone_ports: StandalonePorts = NO_STANDALONE_PORTS
    relay_key: bytes = b""
    secret: Callable[[int], bytes] | None = None
    has_external_port: bool = False
    replicates_by_tls: bool = False
    preferred_endpoint: str = "ip"
    seeds: tuple[str, ...] = ()
    cluster_name: str = ""
    may_found: bool = True
    databases: int = 0
    allows_databases: bool = False
    shards: int = 0
    replicas: int = 1
    zone: str = ""
    ordinal: int = -1
    settle_ms: int = 10_000
    replace_after_ms: int = 300_000
    balance: str = "slots"

    @property
    def first_spread(self) -> Spread:
        """The spread databases of a cluster that is founded with these directives."""
        return NONE_SPREAD if self.shards == 1 else ALL_SPREAD

    @property
    def acks_alone(self) -> bool:
        """Whether a primary that is the only in-sync copy acknowledges writes."""
        return self.write_acks == AUTO

    @property
    def uses_replica_leases(self) -> bool:
        """With `auto` too, or a forced failover would wait a node timeout for the old primary's lease."""
        return self.fast_failover or self.acks_alone

    @property
    def required_replicas(self) -> int:
        return max(0, self.write_acks)

    @property
    def shape(self) -> Shape:
        """The shape that this node's directives ask for."""
        return Shape(self.shards, self.replicas) if self.shards else NO_SHAPE

    @property
    def election_ms(self) -> int:
        """The election timeout: how long a candidate waits for votes."""
        return max(2 * self.node_timeout_ms, ELECTION_MIN_MS)

    @property
    def candidate_silence_ms(self) -> int:
        """How long a candidate may leave probes unanswered before its voters admit another one."""
        return self.election_ms // 8

    @property
    def takeover_ms(self) -> int:
        """How long the replicas of a FAIL primary get to take over, even if it has returned."""
        return FAST_TAKEOVER_MS if self.fast_failover else 2 * self.node_timeout_ms


def replica_lease_ms(node_timeout_ms: int) -> int:
    """Returns how long a replica's probe ack lets its primary serve reads (read_lease.py)."""
    return min(REPLICA_LEASE_MAX_MS, node_timeout_ms // 2)
