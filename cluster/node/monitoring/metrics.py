"""Renders INFO and CLUSTER INFO fields as Prometheus metrics.

The metrics are a subset of redis_exporter's, with the same names, and include those that its alerts use.
Metrics that Redis does not have start with `starling_`.

Source of the names: https://github.com/oliver006/redis_exporter
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Iterable, Iterator, Mapping
from itertools import islice, starmap
from typing import Final, NamedTuple

from prometheus_client import Metric, generate_latest
from prometheus_client.registry import Collector
from prometheus_client.samples import Sample

from starling.cluster.commands.cluster.nodes import info_fields
from starling.cluster.commands.server.info import section_fields
from starling.cluster.node.monitoring.autopilot_metrics import autopilot_metrics
from starling.cluster.node.monitoring.health_metrics import health_metrics
from starling.cluster.server.context import Context
from starling.cluster.server.latency import cumulative
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.cluster.spec.command import CommandStats
from starling.protocol.gossip.health import NodeHealth

SAMPLES_PER_CHUNK = 50
"""The response to a scrape is rendered in chunks of this many samples, so that clients can be served in
between. One chunk takes less than a millisecond.
"""

BUCKETS_USEC = (1, 2, 5, 10, 20, 50, 100, 200, 500, 1000, 2000, 5000, 10_000, 100_000, 1_000_000)

_FIELDS: Final = {
    "server": {"uptime_in_seconds": ("redis_uptime_in_seconds", "Seconds since the node started")},
    "clients": {
        "connected_clients": ("redis_connected_clients", "Connected clients, excluding replicas"),
        "blocked_clients": ("redis_blocked_clients", "Clients blocked on a command"),
        "tracking_clients": ("redis_tracking_clients", "Clients with CLIENT TRACKING on"),
        "pubsub_clients": ("redis_pubsub_clients", "Clients with subscriptions"),
        "watching_clients": ("redis_watching_clients", "Clients that watch keys"),
        "maxclients": ("redis_max_clients", "The maxclients setting"),
        "relayed_clients": ("starling_relayed_clients", "Connected clients that other nodes relay"),
        "relay_connections": ("starling_relay_connections", "Connections that this node relays"),
        "relay_waiting_connections": (
            "starling_relay_waiting_connections",
            "Connections to standalone-port that wait for a primary",
        ),
    },
    "memory": {
        "used_memory": ("redis_memory_used_bytes", "Memory used by the data and its overhead"),
        "used_memory_rss": ("redis_memory_used_rss_bytes", "Resident memory of the process"),
        "used_memory_peak": ("redis_memory_used_peak_bytes", "Peak of used memory"),
        "used_memory_dataset": ("redis_memory_used_dataset_bytes", "Memory used by the data alone"),
        "total_system_memory": ("redis_total_system_memory_bytes", "Physical memory of the host"),
        "maxmemory": ("redis_memory_max_bytes", "The maxmemory setting; 0 for no limit"),
        "lazyfree_pending_objects": ("redis_lazyfree_pending_objects", "Deleted objects not yet freed"),
        "mem_fragmentation_ratio": (
            "redis_mem_fragmentation_ratio",
            "Resident memory divided by used memory",
        ),
    },
    "persistence": {
        "loading": ("redis_loading_dump_file", "1 while the node loads its data"),
        "rdb_changes_since_last_save": (
            "redis_rdb_changes_since_last_save",
            "Changes since the last RDB save",
        ),
        "rdb_bgsave_in_progress": ("redis_rdb_bgsave_in_progress", "1 while a background save runs"),
        "rdb_last_save_time": ("redis_rdb_last_save_timestamp_seconds", "Unix time of the last RDB save"),
        "rdb_last_bgsave_status": ("redis_rdb_last_bgsave_status", "0 if the last background save failed"),
        "rdb_last_bgsave_time_sec": ("redis_rdb_last_bgsave_duration_sec", "Duration of the last BGSAVE"),
        "aof_enabled": ("redis_aof_enabled", "1 if the AOF is enabled"),
        "aof_rewrite_in_progress": ("redis_aof_rewrite_in_progress", "1 while an AOF rewrite runs"),
        "aof_last_bgrewrite_status": ("redis_aof_last_bgrewrite_status", "0 if the last AOF rewrite failed"),
        "aof_last_write_status": ("redis_aof_last_write_status", "0 if the last AOF write failed"),
        "aof_delayed_fsync": ("redis_aof_delayed_fsync", "AOF writes that did not wait for a slow fsync"),
        "aof_current_size": ("redis_aof_current_size_bytes", "Size of the AOF"),
    },
    "stats": {
        "total_connections_received": ("redis_connections_received_total", "Client connections accepted"),
        "rejected_connections": ("redis_rejected_connections_total", "Connections rejected"),
        "total_relay_connections": ("starling_relay_connections_opened_total", "Connections relayed"),
        "relay_wait_timeouts": (
            "starling_relay_wait_timeouts_total",
            "Connections to standalone-port that found no primary in time",
        ),
        "total_commands_processed": ("redis_commands_processed_total", "Commands processed"),
        "total_net_input_bytes": ("redis_net_input_bytes_total", "Bytes received from clients"),
        "total_net_output_bytes": ("redis_net_output_bytes_total", "Bytes sent to clients"),
        "keyspace_hits": ("redis_keyspace_hits_total", "Key lookups that found the key"),
        "keyspace_misses": ("redis_keyspace_misses_total", "Key lookups that did not find the key"),
        "expired_keys": ("redis_expired_keys_total", "Keys deleted because they expired"),
        "expired_subkeys": ("redis_expired_subkeys_total", "Hash fields deleted because they expired"),
        "expired_stale_perc": ("redis_expired_stale_percentage", "Share of expiring keys found expired"),
        "expired_time_cap_reached_count": (
            "redis_expired_time_cap_reached_total",
            "Active expiry cycles that left expired keys for the next one",
        ),
        "client_query_buffer_limit_disconnections": (
            "redis_client_query_buffer_limit_disconnections_total",
            "Clients disconnected at client-query-buffer-limit",
        ),
        "client_output_buffer_limit_disconnections": (
            "redis_client_output_buffer_limit_disconnections_total",
            "Clients disconnected at client-output-buffer-limit",
        ),
        "acl_access_denied_auth": ("redis_acl_access_denied_auth_total", "Failed authentications"),
        "acl_access_denied_cmd": ("redis_acl_access_denied_cmd_total", "ACL denials of a command"),
        "acl_access_denied_key": ("redis_acl_access_denied_key_total", "ACL denials of a key"),
        "acl_access_denied_channel": ("redis_acl_access_denied_channel_total", "ACL denials of a channel"),
        "evicted_keys": ("redis_evicted_keys_total", "Keys evicted to stay below maxmemory"),
        "pubsub_channels": ("redis_pubsub_channels", "Channels with subscribers"),
        "pubsub_patterns": ("redis_pubsub_patterns", "Channel patterns with subscribers"),
        "latest_fork_usec": ("redis_latest_fork_seconds", "Duration of the last fork"),
        "sync_full": ("redis_replica_resyncs_full", "Full syncs served to replicas"),
        "sync_partial_ok": ("redis_replica_partial_resync_accepted", "Partial resyncs accepted"),
        "sync_partial_err": ("redis_replica_partial_resync_denied", "Partial resyncs denied"),
        "background_errors": (
            "starling_background_errors_total",
            "Exceptions caught in timers, cron steps, background jobs and socket callbacks",
        ),
    },
    "cpu": {
        "used_cpu_sys": ("redis_cpu_sys_seconds_total", "System CPU time"),
        "used_cpu_user": ("redis_cpu_user_seconds_total", "User CPU time"),
        "used_cpu_sys_children": ("redis_cpu_sys_children_seconds_total", "System CPU time of children"),
        "used_cpu_user_children": ("redis_cpu_user_children_seconds_total", "User CPU time of children"),
    },
    "modules": {
        "search_number_of_indexes": ("redis_search_number_of_indexes", "Search indexes"),
        "search_used_memory_indexes": ("redis_search_used_memory_indexes_bytes", "Memory of all indexes"),
        "search_total_num_docs_in_indexes": (
            "redis_search_total_num_docs_in_indexes",
            "Documents, added up over all indexes",
        ),
        "search_errors_indexing_failures": (
            "starling_search_indexing_failures_total",
            "Times that a document could not be indexed",
        ),
        "search_indexes_building": ("starling_search_indexes_building", "Indexes that are being built"),
        "search_indexes_loading": (
            "starling_search_indexes_loading",
            "Indexes that are being built again after a restart or a full sync",
        ),
        "search_build_percent": ("starling_search_build_percent", "Progress of the running builds, or 100"),
        "search_build_seconds": ("starling_search_build_seconds", "Age of the oldest running build, or 0"),
    },
    "replication": {
        "connected_slaves": ("redis_connected_slaves", "Connected replicas"),
        "master_repl_offset": ("redis_master_repl_offset", "Current replication offset"),
        "repl_backlog_size": ("redis_replication_backlog_bytes", "Size of the replication backlog"),
        "master_link_status": ("redis_master_link_up", "1 if this replica is connected to its primary"),
        "master_last_io_seconds_ago": (
            "redis_master_last_io_seconds_ago",
            "Seconds since this replica last received data from its primary",
        ),
        "master_sync_in_progress": (
            "redis_master_sync_in_progress",
            "1 while this replica receives a full sync",
        ),
        "slave_repl_offset": ("redis_slave_repl_offset", "Replication offset of this replica"),
    },
    "cluster": {
        "cluster_enabled": ("redis_cluster_enabled", "1 if cluster mode is enabled"),
        "cluster_state": ("redis_cluster_state", "1 if this node's cluster state is ok"),
        "cluster_slots_assigned": ("redis_cluster_slots_assigned", "Slots with an owner"),
        "cluster_slots_ok": ("redis_cluster_slots_ok", "Slots whose owner is healthy"),
        "cluster_slots_pfail": ("redis_cluster_slots_pfail", "Slots whose owner is in PFAIL state"),
        "cluster_slots_fail": ("redis_cluster_slots_fail", "Slots whose owner is in FAIL state"),
        "cluster_known_nodes": ("redis_cluster_known_nodes", "Members of the cluster"),
        "cluster_size": ("redis_cluster_size", "Primaries that own slots"),
        "cluster_voters": ("starling_voters", "Voters of an unsharded cluster"),
        "cluster_voters_reachable": ("starling_voters_reachable", "Voters that are neither PFAIL nor FAIL"),
        "cluster_current_epoch": ("redis_cluster_current_epoch", "The greatest epoch that this node knows"),
        "cluster_my_epoch": ("redis_cluster_my_epoch", "The config epoch of this node's shard"),
        "cluster_stats_messages_sent": ("redis_cluster_messages_sent_total", "Cluster bus messages sent"),
        "cluster_stats_messages_received": (
            "redis_cluster_messages_received_total",
            "Cluster bus messages received",
        ),
        "cluster_nodes_without_udp": ("starling_members_without_udp", "Members not reachable over UDP"),
        "cluster_stats_bytes_sent": ("starling_bus_sent_bytes_total", "Bytes sent on the cluster bus"),
        "cluster_stats_bytes_received": (
            "starling_bus_received_bytes_total",
            "Bytes received on the cluster bus",
        ),
        "cluster_stats_frames_dropped": (
            "starling_bus_frames_dropped_total",
            "Bus frames dropped because a send queue was full",
        ),
        "cluster_stats_publish_dropped": (
            "starling_bus_publish_dropped_total",
            "Pub/Sub messages dropped, counted once per destination node",
        ),
        "cluster_stats_publish_gaps": (
            "starling_bus_publish_gaps_total",
            "Gaps skipped in the Pub/Sub messages received from other nodes",
        ),
        "cluster_stats_frames_malformed": (
            "starling_bus_frames_malformed_total",
            "Bus frames rejected as malformed",
        ),
        "cluster_stats_frames_unauthenticated": (
            "starling_bus_frames_unauthenticated_total",
            "Bus frames rejected because they failed authentication",
        ),
        "cluster_stats_rumors_spread": ("starling_gossip_rumors_total", "Rumors that this node has spread"),
        "cluster_stats_rumors_open": (
            "starling_gossip_rumors_open",
            "Rumors that some recipient has not yet acknowledged",
        ),
        "cluster_stats_duplicates_received": (
            "starling_gossip_duplicates_total",
            "Duplicate rumors received",
        ),
        "cluster_stats_view_mismatch_ms": (
            "starling_gossip_view_mismatch_seconds_total",
            "Total time that this node's cluster view has differed from another member's",
        ),
        "cluster_stats_round_trip_ms": (
            "starling_gossip_round_trip_seconds",
            "Round-trip time of probes to other members",
        ),
        "cluster_config_save_status": (
            "starling_cluster_config_save_status",
            "0 while nodes.conf cannot be written",
        ),
        "cluster_loop_lag_ms": ("starling_loop_lag_seconds", "Delay of the most recent cron tick"),
        "cluster_loop_lag_max_ms": ("starling_loop_lag_max_seconds", "Largest delay of a cron tick so far"),
    },
}
"""Maps an INFO section and field to the metric's name and help text."""

_PRIMARY_FIELDS: Final = re.compile("master_(link|last|sync)|slave_repl")
"""Matches the fields whose metrics are labelled with the primary's address."""

_BY_KIND: Final = re.compile("cluster_stats_(messages|bytes)_(.+)_(sent|received)")
_SICKNESSES = [each for each in NodeHealth if each.is_sick and each is not NodeHealth.UNKNOWN]
_STATUS_VALUES: Final = {"ok": 1.0, "up": 1.0, "err": 0.0, "fail": 0.0, "down": 0.0}
_SCALES: Final = {"ms": 1e-3, "usec": 1e-6}
"""Factors that convert a field to seconds, as Prometheus expects, keyed by the field's unit suffix."""

Fields = Mapping[str, object]
Labels = Mapping[str, object]


class MetricFamily(NamedTuple):
    """A metric and its samples.

    Unless `kind` is set, a name ending in `_total` is a counter and any other is a gauge.
    """

    name: str
    text: str
    samples: Iterable[Sample]
    kind: str = ""


class _SingleMetricCollector(Collector):
    def __init__(self, metric: Metric) -> None:
        self._metric = metric

    def collect(self) -> Iterable[Metric]:
        return [self._metric]


def exposition(server: Server) -> Iterator[bytes]:
    """Yields the response to a scrape in small chunks, so that clients can be served in between."""
    for family in _families(server):
        samples = iter(family.samples)
        kind = family.kind or ("counter" if family.name.endswith("_total") else "gauge")
        skipped_lines = 0
        while batch := list(islice(samples, SAMPLES_PER_CHUNK)):
            metric = Metric(family.name.removesuffix("_total"), family.text, kind)
            metric.samples = batch
            yield generate_latest(_SingleMetricCollector(metric)).split(b"\n", skipped_lines)[-1]
            skipped_lines = 2  # Later chunks omit the HELP and TYPE lines.


def _families(server: Server) -> Iterator[MetricFamily]:
    context = Context(server, Session(0, "", "", lambda _: None, lambda: None, 0))
    yield _family("redis_up", "Always 1: the node answers", [({}, 1)])
    yield _instance(context)
    is_refused = int(bool(server.tls_reload_error))
    yield _family("starling_tls_reload_failed", "1 while new TLS files are refused", [({}, is_refused)])
    all_fields: dict[str, object] = {}
    for section, rows in _FIELDS.items():
        fields = section_fields(context, section)
        if section == "cluster" and server.core is not None:
            fields |= info_fields(server.core, server.host)
            yield from _gossip(fields)
            causes = [({"cause": each.label}, int(each is server.health)) for each in _SICKNESSES]
            yield _family("starling_node_sick", "1 while this node is sick for this cause", causes)
            unstored = len(server.core.shared.unstored.entries)
            yield _family("starling_unstored_settings", "Shared directives not stored yet", [({}, unstored)])
            yield from starmap(_family, autopilot_metrics(server.core, fields))
        all_fields |= fields
        primary = {name: fields[name] for name in fields if name in ("master_host", "master_port")}
        for field, (name, text) in rows.items():
            if field in fields:
                labels: Labels = primary if _PRIMARY_FIELDS.match(field) else {}
                yield _family(name, text, [(labels, _number(field, fields[field]))])
    yield from starmap(_family, health_metrics(server, all_fields))
    yield from _without_info_fields(server)
    yield from _databases(server)
    yield from _replicas(server)
    yield from _commands(server)
    errors = [({"err": code}, count) for code, count in server.statistics.errors.items()]
    yield _family("redis_errors_total", "Error replies", errors)


def _family(name: str, text: str, values: Iterable[tuple[Labels, float]]) -> MetricFamily:
    return MetricFamily(name, text, (Sample(name, _labels(labels), value) for labels, value in values))


def _labels(labels: Labels) -> dict[str, str]:
    """Converts label values to valid UTF-8. Clients control some of them, such as error codes."""
    return {
        name: str(value).encode(errors="surrogateescape").decode(errors="backslashreplace")
        for name, value in labels.items()
    }


def _number(field: str, value: object) -> float:
    text = str(value)
    return (
        _STATUS_VALUES[text]
        if text in _STATUS_VALUES
        else float(text) * _SCALES.get(field.rpartition("_")[2], 1)
    )


def _instance(context: Context) -> MetricFamily:
    server = context.server
    fields = section_fields(context, "server") | section_fields(context, "replication")
    names = "role redis_version redis_mode os tcp_port run_id process_id master_replid starling_version"
    labels = {name: fields[name] for name in names.split()}
    labels["maxmemory_policy"] = server.options.maxmemory_policy
    return _family("redis_instance_info", "Always 1; the labels describe this node", [(labels, 1)])


def _without_info_fields(server: Server) -> Iterator[MetricFamily]:
    """Yields the metrics that redis_exporter computes, or gets from CONFIG GET and SLOWLOG."""
    options, slow = server.options, server.statistics.slow
    for name, text, value in (
        ("redis_start_time_seconds", "Unix time at which the node started", server.started_ms // 1000),
        ("redis_config_maxclients", "The maxclients setting", options.maxclients),
        ("redis_config_maxmemory", "The maxmemory setting; 0 for no limit", options.maxmemory),
        ("redis_slowlog_length", "Entries in SLOWLOG", len(slow)),
        ("redis_slowlog_last_id", "The id of the newest SLOWLOG entry", slow[0].id if slow else 0),
    ):
        yield _family(name, text, [({}, value)])


def _gossip(fields: Fields) -> Iterator[MetricFamily]:
    states = {state: int(str(fields[f"cluster_nodes_{state}"])) for state in ("pfail", "fail")}
    states["ok"] = int(str(fields["cluster_known_nodes"])) - sum(states.values())
    members = [({"state": state}, count) for state, count in states.items()]
    yield _family(
        "starling_members", "Members by state: ok, pfail (this node suspects them) or fail", members
    )
    found = [(match, fields[match[0]]) for match in map(_BY_KIND.fullmatch, fields) if match is not None]
    for unit in ("messages", "bytes"):
        for direction in ("sent", "received"):
            values = [
                ({"type": match[2]}, float(str(value)))
                for match, value in found
                if (match[1], match[3]) == (unit, direction)
            ]
            yield _family(
                f"starling_gossip_{direction}_{unit}_total",
                f"{unit.title()} {direction}, by type of message",
                values,
            )


def _databases(server: Server) -> Iterator[MetricFamily]:
    found = [({"db": f"db{each.index}"}, each) for each in server.databases if len(each) or not each.index]
    yield _family("redis_db_keys", "Keys", [(labels, len(each)) for labels, each in found])
    expiring = [(labels, len(each.expiry)) for labels, each in found]
    yield _family("redis_db_keys_expiring", "Keys with an expiry", expiring)
    ttls = [(labels, server.ttl_samples.average_ttl_ms(each) / 1000) for labels, each in found]
    yield _family("redis_db_avg_ttl_seconds", "Average TTL of the keys with an expiry", ttls)


def _replicas(server: Server) -> Iterator[MetricFamily]:
    now_ms = server.clock.monotonic_ms()
    # Deduplicate: two replicas that have not announced their ports yet would get identical labels, which
    # Prometheus rejects.
    found = {(*each.name, each.state): each for each in server.primary_side.replicas}
    labelled = [
        ({"slave_ip": host, "slave_port": port, "slave_state": state}, each)
        for (host, port, state), each in found.items()
    ]
    offsets = [(labels, each.ack_offset) for labels, each in labelled]
    lags = [(labels, each.lag_s(now_ms)) for labels, each in labelled if each.is_online]
    yield _family("redis_connected_slave_offset_bytes", "Offset that a replica has acknowledged", offsets)
    yield _family("redis_connected_slave_lag_seconds", "Seconds since a replica's last ack", lags)


def _commands(server: Server) -> Iterator[MetricFamily]:
    """Yields the per-command call and latency metrics. The command statistics are copied first, because
    clients run while the response is being rendered and may add entries.
    """
    found = [
        ({"cmd": name}, stats)
        for name, stats in server.statistics.commands.items()
        if stats.calls or stats.rejected_calls or stats.failed_calls
    ]
    calls = ((labels, stats.calls) for labels, stats in found)
    seconds = ((labels, stats.usec / 1e6) for labels, stats in found)
    rejected = ((labels, stats.rejected_calls) for labels, stats in found)
    failed = ((labels, stats.failed_calls) for labels, stats in found)
    yield _family("redis_commands_total", "Calls of a command", calls)
    yield _family("redis_commands_duration_seconds_total", "Time spent in a command", seconds)
    yield _family("redis_commands_rejected_calls_total", "Calls rejected before execution", rejected)
    yield _family("redis_commands_failed_calls_total", "Calls that ended with an error", failed)
    name = "redis_commands_latencies_usec"
    samples = (
        sample for labels, stats in found if stats.durations for sample in _histogram(name, labels, stats)
    )
    yield MetricFamily(name, "Command latency in microseconds", samples, "histogram")


def _histogram(name: str, labels: dict[str, str], stats: CommandStats) -> Iterator[Sample]:
    usecs, calls = cumulative(stats.durations)
    seen = [0, *calls]
    for limit in BUCKETS_USEC:
        yield Sample(f"{name}_bucket", labels | {"le": f"{limit}"}, seen[bisect_right(usecs, limit)])
    yield Sample(f"{name}_bucket", labels | {"le": "+Inf"}, seen[-1])
    yield Sample(f"{name}_count", labels, seen[-1])
    yield Sample(f"{name}_sum", labels, stats.usec)
