"""The options that the core goes by."""

from __future__ import annotations

from dataclasses import dataclass

ELECTION_MIN_MS = 2000


@dataclass(slots=True)
class Settings:
    """The node updates it in place on CONFIG SET, and then calls Core.settings_changed().

    `announce_ip` is the address that this node has been given; without one it is where others reach it.
    `announce_port` and `announce_tls_port` are what it tells of its ports for clients, 0 for one that it does
    not have; both 0 leave them as they are. So does `announce_bus_port`. `replicates_by_tls`: replicas follow
    their primary at its port for TLS.

    `preferred_endpoint` is cluster-preferred-endpoint-type: ip, hostname or unknown-endpoint.
    """

    node_timeout_ms: int = 15000
    gossip_fanout: int = 3
    link_sendbuf_limit: int = 0
    replica_validity_factor: int = 10
    allow_replica_migration: bool = True
    migration_barrier: int = 1
    replica_no_failover: bool = False
    write_acks: int = 0
    require_full_coverage: bool = True
    allow_reads_when_down: bool = False
    allow_pubsub_when_down: bool = True
    announce_ip: str = ""
    announce_port: int = 0
    announce_tls_port: int = 0
    announce_bus_port: int = 0
    announce_hostname: str = ""
    replicates_by_tls: bool = False
    preferred_endpoint: str = "ip"

    @property
    def election_ms(self) -> int:
        """How long a candidate waits for votes."""
        return max(2 * self.node_timeout_ms, ELECTION_MIN_MS)
