"""Translates the directives into the settings of the cluster core."""

from __future__ import annotations

from starling.cluster.core.settings import ClientEndpoint, Settings, StandalonePorts
from starling.cluster.spec.options import ServerOptions


def update_settings(settings: Settings, options: ServerOptions, bus_port: int) -> None:
    """Copies the cluster-* directives from `options` into `settings`, which the gossip and failover state
    machine reads. `bus_port` is the port that the cluster bus listens on.
    """
    settings.node_timeout_ms = options.cluster_node_timeout
    settings.gossip_fanout = options.cluster_gossip_fanout
    settings.link_sendbuf_limit = options.cluster_link_sendbuf_limit
    settings.replica_validity_factor = options.cluster_replica_validity_factor
    settings.allow_replica_migration = options.cluster_allow_replica_migration
    settings.fast_failover = options.cluster_fast_failover
    settings.write_acks = options.cluster_write_acks
    settings.migration_barrier = options.cluster_migration_barrier
    settings.sick_failover = options.cluster_sick_failover
    settings.disk_failover = options.cluster_sick_failover or options.fsyncs_always()
    if options.wanted_shards() == 1:  # Redis Cluster ignores the priority.
        settings.replica_priority = options.replica_priority
    settings.replica_no_failover = options.cluster_replica_no_failover or not settings.replica_priority
    settings.require_full_coverage = options.cluster_require_full_coverage
    settings.allow_reads_when_down = options.cluster_allow_reads_when_down
    settings.allow_pubsub_when_down = options.cluster_allow_pubsubshard_when_down
    settings.announce_ip = options.cluster_announce_ip
    settings.announce_port = options.cluster_announce_port or options.port
    settings.announce_tls_port = options.cluster_announce_tls_port or options.tls_port
    settings.replicates_by_tls = options.tls_replication
    settings.announce_bus_port = options.cluster_announce_bus_port or bus_port
    settings.announce_hostname = options.cluster_announce_hostname
    settings.client_endpoint = ClientEndpoint(
        options.cluster_announce_client_ipv4,
        options.cluster_announce_client_ipv6,
        options.cluster_announce_client_port or options.cluster_external_port,
        options.cluster_announce_client_tls_port or options.cluster_external_tls_port,
    )
    settings.standalone_ports = StandalonePorts(
        options.standalone_port and (options.standalone_announce_port or options.standalone_port),
        options.standalone_tls_port and (options.standalone_announce_tls_port or options.standalone_tls_port),
        options.sentinel_port and (options.sentinel_announce_port or options.sentinel_port),
        options.sentinel_tls_port and (options.sentinel_announce_tls_port or options.sentinel_tls_port),
        options.standalone_replica_port
        and (options.standalone_replica_announce_port or options.standalone_replica_port),
        options.standalone_replica_tls_port
        and (options.standalone_replica_announce_tls_port or options.standalone_replica_tls_port),
    )
    settings.has_external_port = bool(options.cluster_external_port or options.cluster_external_tls_port)
    settings.preferred_endpoint = options.cluster_preferred_endpoint_type
    settings.seeds = options.cluster_seeds
    settings.cluster_name = options.cluster_name
    settings.may_found = options.cluster_found
    settings.databases = options.database_count()
    settings.shards = options.wanted_shards()
    settings.replicas = options.cluster_replicas
    # The bus carries only ASCII text, in which two other zone names could become the same.
    settings.zone = options.availability_zone.encode("ascii", "backslashreplace").decode()
    settings.ordinal = options.cluster_ordinal
    settings.settle_ms = options.cluster_settle_ms
    settings.replace_after_ms = options.cluster_replace_after_ms
    settings.balance = options.cluster_balance
