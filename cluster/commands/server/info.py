"""The INFO command, with the same sections and field names as Redis.

Fields for mechanisms that Starling lacks, such as modules and I/O threads, are constant.
docs/reference/monitoring.md lists them.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from functools import lru_cache
from operator import attrgetter

from starling.cluster.commands.server.info_text import info_text
from starling.cluster.server.client_info import ClientCounts
from starling.cluster.server.context import Context
from starling.cluster.server.host import Usage
from starling.cluster.server.latency import percentiles_usec
from starling.cluster.server.overhead import overhead
from starling.cluster.spec.command import command
from starling.cluster.spec.options import ServerOptions
from starling.cluster.spec.version import REDIS_VERSION, STARLING_VERSION
from starling.hot_path import FORM
from starling.protocol.resp.types import Reply, Verbatim

Fields = dict[str, object]

_EXPIRED, _HITS, _MISSES = attrgetter("expired"), attrgetter("hits"), attrgetter("misses")
_LOCAL_EXPIRIES = attrgetter("expiry.local")

_FIELD_NAME_ESCAPES = str.maketrans("#:\r\n", "____")
"""Replaces the characters that would break the INFO format if they appeared in a field name."""


def _server(ctx: Context) -> Fields:
    server, host = ctx.server, ctx.server.host
    up_s = max(0, ctx.clock.monotonic_ms() - server.started_ms) // 1000
    return {
        "redis_version": REDIS_VERSION,
        "redis_git_sha1": "00000000",
        "redis_git_dirty": 0,
        "redis_build_id": "0",
        "redis_mode": "cluster" if ctx.shows_cluster() else "standalone",
        "starling_version": STARLING_VERSION,
        "starling_hot_path": FORM,
        "os": host.os_name,
        "arch_bits": sys.maxsize.bit_length() + 1,
        "monotonic_clock": "POSIX clock_gettime",
        "multiplexing_api": "none",
        "atomicvar_api": "none",
        "gcc_version": "0.0.0",
        "process_id": host.pid,
        "process_supervised": "no",
        "run_id": host.run_id,
        "tcp_port": _tcp_port(ctx),
        "server_time_usec": host.unix_us(),
        "uptime_in_seconds": up_s,
        "uptime_in_days": up_s // 86400,
        "hz": server.options.hz,
        "configured_hz": server.options.hz,
        "lru_clock": ctx.clock.monotonic_ms() // 1000 & 0xFFFFFF,
        "executable": host.executable,
        "config_file": host.config_path,
        "io_threads_active": 0,
        **_listeners(server.options),
        **({"availability_zone": zone} if (zone := server.options.availability_zone) else {}),
        **({"tls_reload_error": " ".join(error.split())} if (error := server.tls_reload_error) else {}),
        **host.info_fields("server"),
    }


def _listeners(options: ServerOptions) -> Fields:
    """Describes where clients can connect. As in Redis, each kind of listener has a fixed number."""
    binds = "".join([f"bind={address}," for address in options.bind])
    fields: Fields = {}
    if options.port:
        fields["listener0"] = f"name=tcp,{binds}port={options.port}"
    if options.unixsocket:
        fields["listener1"] = f"name=unix,bind={options.unixsocket}"
    if options.tls_port:
        fields["listener2"] = f"name=tls,{binds}port={options.tls_port}"
    return fields


def _tcp_port(ctx: Context) -> int:
    if ctx.client.origin.is_standalone:
        return int(ctx.client.local_address.rpartition(":")[2])
    return ctx.server.options.client_port()


def _clients(ctx: Context) -> Fields:
    counts, watches, waiters = ClientCounts(ctx.server), ctx.server.watches, ctx.server.waiters
    return {
        "connected_clients": counts.connected,
        "cluster_connections": len(ctx.server.host.bus_links()),
        "maxclients": ctx.server.options.maxclients,
        "client_recent_max_input_buffer": 0,
        "client_recent_max_output_buffer": 0,
        "blocked_clients": counts.blocked,
        "tracking_clients": len(ctx.server.tracking.clients),
        "pubsub_clients": counts.pubsub,
        "watching_clients": counts.watching,
        "clients_in_timeout_table": waiters.timed_count,
        "total_watched_keys": len(watches.sessions),
        "total_blocking_keys": waiters.key_count,
        "total_blocking_keys_on_nokey": waiters.deletion_key_count,
        **ctx.server.host.info_fields("clients"),
    }


@lru_cache(maxsize=64)
def human(count: int) -> str:
    """Formats a byte count for INFO's *_human fields, such as 1.50M."""
    if count < 1024:
        return f"{count}B"
    value, units = float(count), "KMGTP"
    for unit in units:
        value /= 1024
        if value < 1024:
            return f"{value:.2f}{unit}"
    return f"{count}B"


_HUMAN_FIELDS = {
    "used_memory_vm_eval": "used_memory_lua_human",
    "used_memory_vm_total": "used_memory_vm_total_human",
    "used_memory_scripts": "used_memory_scripts_human",
}
"""Maps an INFO field to the *_human field that is printed after it."""


def _scripts(ctx: Context) -> Fields:
    fields: Fields = {}
    for name, value in ctx.server.scripting.info_fields().items():
        fields[name] = value
        if name in _HUMAN_FIELDS:
            fields[_HUMAN_FIELDS[name]] = human(value)
    return fields


def _memory(ctx: Context, usage: Usage | None = None) -> Fields:
    """Builds the Memory section.

    used_memory comes from the server's memory accounting. RSS is higher because it also includes the
    interpreter, Starling's code, and free memory that the allocators retain.
    """
    usage, options = usage or ctx.server.host.usage(), ctx.server.options
    used, peak = ctx.server.memory.reported_bytes(), ctx.server.memory.peak_bytes
    active = ctx.server.memory.active_bytes(used, usage.rss_bytes)
    overheads = overhead(ctx.server)
    dataset = max(0, used - overheads.total)
    spare = max(0, usage.rss_bytes - used)
    ratio = f"{usage.rss_bytes / max(1, used):.2f}"
    return {
        "used_memory": used,
        "used_memory_human": human(used),
        "used_memory_rss": usage.rss_bytes,
        "used_memory_rss_human": human(usage.rss_bytes),
        "used_memory_peak": peak,
        "used_memory_peak_human": human(peak),
        "used_memory_peak_perc": f"{100 * used / max(1, peak):.2f}%",
        "used_memory_overhead": overheads.total,
        "used_memory_startup": 0,
        "used_memory_dataset": dataset,
        "used_memory_dataset_perc": f"{100 * dataset / max(1, used):.2f}%",
        "allocator_allocated": used,
        "allocator_active": active,
        "allocator_resident": usage.rss_bytes,
        "allocator_muzzy": 0,
        "total_system_memory": usage.system_memory_bytes,
        "total_system_memory_human": human(usage.system_memory_bytes),
        **_scripts(ctx),
        "maxmemory": options.maxmemory,
        "maxmemory_human": human(options.maxmemory),
        "maxmemory_policy": options.maxmemory_policy,
        "allocator_frag_ratio": f"{active / max(1, used):.2f}",
        "allocator_frag_bytes": max(0, active - used),
        "allocator_rss_ratio": "1.00",
        "allocator_rss_bytes": 0,
        "rss_overhead_ratio": "1.00",
        "rss_overhead_bytes": 0,
        "mem_fragmentation_ratio": ratio,
        "mem_fragmentation_bytes": spare,
        "mem_not_counted_for_evict": ctx.server.waiting_bytes(),
        "mem_replication_backlog": overheads.backlog,
        "mem_total_replication_buffers": overheads.backlog + overheads.replicas,
        "mem_replica_full_sync_buffer": ctx.server.replication.sync_buffer_bytes,
        "mem_clients_slaves": overheads.replicas,
        "mem_clients_normal": overheads.clients,
        "mem_cluster_links": overheads.cluster_links,
        "mem_aof_buffer": overheads.append_only,
        "mem_tracking_table": overheads.tracking,
        "mem_write_acks": overheads.write_acks,
        "mem_allocator": "libc",
        "mem_overhead_db_hashtable_rehashing": 0,
        "active_defrag_running": 0,
        "lazyfree_pending_objects": ctx.server.lazy_free.pending_objects,
        "lazyfreed_objects": ctx.server.lazy_free.freed_objects,
        **ctx.server.host.info_fields("memory"),
    }


_PERSISTENCE: Fields = {
    "loading": 0,
    "async_loading": 0,
    "current_cow_peak": 0,
    "current_cow_size": 0,
    "current_cow_size_age": 0,
    "current_fork_perc": "0.00",
    "current_save_keys_processed": 0,
    "current_save_keys_total": 0,
}
_AOF: Fields = {
    "aof_enabled": 0,
    "aof_rewrite_in_progress": 0,
    "aof_rewrite_scheduled": 0,
    "aof_last_rewrite_time_sec": -1,
    "aof_current_rewrite_time_sec": -1,
    "aof_last_bgrewrite_status": "ok",
    "aof_rewrites": 0,
    "aof_rewrites_consecutive_failures": 0,
    "aof_last_write_status": "ok",
    "aof_last_cow_size": 0,
    "module_fork_in_progress": 0,
    "module_fork_last_cow_size": 0,
}


def _persistence(ctx: Context) -> Fields:
    host_fields = ctx.server.host.info_fields("persistence")
    return {**_persistence_defaults(tuple(host_fields)), **host_fields}


@lru_cache(maxsize=8)
def _persistence_defaults(host_names: tuple[str, ...]) -> Fields:
    """Returns the section's fields in Redis's order, which has the host's RDB fields before the AOF's."""
    return _PERSISTENCE | {name: 0 for name in host_names if name.startswith("rdb_")} | _AOF


def _stats(ctx: Context, usage: Usage | None = None) -> Fields:
    server, statistics = ctx.server, ctx.server.statistics
    usage, loop, rates = usage or server.host.usage(), statistics.loop, statistics.rates()
    now_ms = ctx.clock.monotonic_ms()
    exceeded_ms = now_ms - (statistics.memory_exceeded_since_ms or now_ms)
    fields: Fields = {
        "total_connections_received": statistics.connections,
        "total_commands_processed": statistics.calls,
        "instantaneous_ops_per_sec": rates.ops_per_second,
        **_NET,
        "rejected_connections": 0,
        "sync_full": server.replication.full_syncs,
        "sync_partial_ok": server.replication.partial_syncs,
        "sync_partial_err": server.replication.partial_refusals,
        "expired_subkeys": statistics.expired_fields,
        "expired_keys": sum(map(_EXPIRED, server.databases)),
        "expired_stale_perc": f"{100 * statistics.expired_stale_share:.2f}",
        "expired_time_cap_reached_count": statistics.expiry_time_caps,
        "expire_cycle_cpu_milliseconds": statistics.expiry_ns // 1_000_000,
        "evicted_keys": statistics.evicted_keys,
        "evicted_clients": statistics.evicted_clients,
        "evicted_scripts": statistics.evicted_scripts,
        "total_eviction_exceeded_time": statistics.memory_exceeded_ms + exceeded_ms,
        "current_eviction_exceeded_time": exceeded_ms,
        "keyspace_hits": sum(map(_HITS, server.databases)),
        "keyspace_misses": sum(map(_MISSES, server.databases)),
        "pubsub_channels": server.pubsub.channel_count,
        "pubsub_patterns": server.pubsub.pattern_count,
        "pubsubshard_channels": server.pubsub.shard_channel_count,
        "latest_fork_usec": usage.last_fork_us,
        "total_forks": usage.forks,
        "migrate_cached_sockets": 0,
        "slave_expires_tracked_keys": sum(map(len, filter(None, map(_LOCAL_EXPIRIES, server.databases)))),
        **_DEFRAG,
        "tracking_total_keys": server.tracking.key_count,
        "tracking_total_items": server.tracking.item_count,
        "tracking_total_prefixes": server.tracking.prefix_count,
        "unexpected_error_replies": statistics.unexpected_errors,
        "total_error_replies": statistics.error_count,
        "dump_payload_sanitizations": statistics.validated_payloads,
        **_IO,
        "eventloop_cycles": loop.cycles,
        "eventloop_duration_sum": loop.total_ns // 1000,
        "eventloop_duration_cmd_sum": loop.command_ns // 1000,
        "instantaneous_eventloop_cycles_per_sec": rates.cycles_per_second,
        "instantaneous_eventloop_duration_usec": rates.cycle_usec,
        "acl_access_denied_auth": statistics.acl_denials.get("auth", 0),
        "acl_access_denied_cmd": statistics.acl_denials.get("command", 0),
        "acl_access_denied_key": statistics.acl_denials.get("key", 0),
        "acl_access_denied_channel": statistics.acl_denials.get("channel", 0),
        "cross_slot_requests": statistics.cross_slot_requests,
        "other_database_requests": statistics.other_database_requests,
    }
    fields.update(server.host.info_fields("stats"))
    return fields


_NET_BYTES = (
    "total_net_input_bytes",
    "total_net_output_bytes",
    "total_net_repl_input_bytes",
    "total_net_repl_output_bytes",
)
_NET_RATES = (
    "instantaneous_input_kbps",
    "instantaneous_output_kbps",
    "instantaneous_input_repl_kbps",
    "instantaneous_output_repl_kbps",
)
_NET = dict.fromkeys(_NET_BYTES, 0) | dict.fromkeys(_NET_RATES, "0.00")
_DEFRAG_NAMES = (
    "active_defrag_hits",
    "active_defrag_misses",
    "active_defrag_key_hits",
    "active_defrag_key_misses",
    "total_active_defrag_time",
    "current_active_defrag_time",
)
_IO_NAMES = (
    "total_reads_processed",
    "total_writes_processed",
    "io_threaded_reads_processed",
    "io_threaded_writes_processed",
    "client_query_buffer_limit_disconnections",
    "client_output_buffer_limit_disconnections",
    "reply_buffer_shrinks",
    "reply_buffer_expands",
)
_DEFRAG, _IO = dict.fromkeys(_DEFRAG_NAMES, 0), dict.fromkeys(_IO_NAMES, 0)


def _replication(ctx: Context) -> Fields:
    server = ctx.server
    fields: Fields = dict(server.replication.info_fields(ctx.clock.monotonic_ms(), ctx.replica_port))
    if server.core is not None and server.options.cluster_write_acks and server.replication.primary is None:
        fields["write_acks"] = server.options.cluster_write_acks
        fields["write_acks_status"] = "noreplicas" if server.lacks_in_sync_replicas else "ok"
    return fields


def _cpu(ctx: Context, usage: Usage | None = None) -> Fields:
    usage = usage or ctx.server.host.usage()
    return {
        "used_cpu_sys": f"{usage.cpu_system_s:.6f}",
        "used_cpu_user": f"{usage.cpu_user_s:.6f}",
        "used_cpu_sys_children": f"{usage.cpu_system_children_s:.6f}",
        "used_cpu_user_children": f"{usage.cpu_user_children_s:.6f}",
        "used_cpu_sys_main_thread": f"{usage.cpu_system_main_thread_s:.6f}",
        "used_cpu_user_main_thread": f"{usage.cpu_user_main_thread_s:.6f}",
    }


def _no_fields(_ctx: Context) -> Fields:
    return {}


def _commandstats(ctx: Context) -> Fields:
    return {
        f"cmdstat_{name}": (
            f"calls={stats.calls},usec={int(stats.usec)},"
            f"usec_per_call={stats.usec / max(1, stats.calls):.2f},"
            f"rejected_calls={stats.rejected_calls},failed_calls={stats.failed_calls}"
        )
        for name, stats in ctx.server.statistics.commands.items()
        if stats.calls or stats.rejected_calls or stats.failed_calls
    }


def _latencystats(ctx: Context) -> Fields:
    percentiles = [*map(float, ctx.server.options.latency_tracking_info_percentiles)]
    if not ctx.server.options.latency_tracking:
        return {}
    return {
        f"latency_percentiles_usec_{name}": ",".join(
            f"p{percent:g}={usec:.3f}"
            for percent, usec in zip(percentiles, percentiles_usec(stats.durations, percentiles), strict=True)
        )
        for name, stats in ctx.server.statistics.commands.items()
        if stats.durations and percentiles
    }


def _errorstats(ctx: Context) -> Fields:
    errors = ctx.server.statistics.errors
    if not errors:
        return {}
    codes = sorted(errors, key=lambda code: code.encode(errors="surrogateescape"))
    return {f"errorstat_{code.translate(_FIELD_NAME_ESCAPES)}": f"count={errors[code]}" for code in codes}


def _cluster(ctx: Context) -> Fields:
    core = ctx.server.core if ctx.shows_cluster() else None
    managed = {"cluster_autopilot_enabled": 1} if core is not None and core.management.is_managed else {}
    stage = ctx.server.import_stage.name
    return {"cluster_enabled": int(core is not None), **managed, **({"import_stage": stage} if stage else {})}


def _keyspace(ctx: Context) -> Fields:
    databases = list(filter(len, ctx.server.databases))
    indexed = sum([len(each.field_expiry) for each in databases])
    return {
        f"db{database.index}": (
            f"keys={len(database)},expires={len(database.expiry)},"
            f"avg_ttl={ctx.server.ttl_samples.average_ttl_ms(database)},"
            f"subexpiry={database.count_expiring_hashes(indexed)}"
        )
        for database in databases
    }


def _debug(ctx: Context) -> Fields:
    loop = ctx.server.statistics.loop
    return {
        "eventloop_duration_aof_sum": loop.aof_ns // 1000,
        "eventloop_duration_cron_sum": loop.cron_ns // 1000,
        "eventloop_duration_max": loop.max_ns // 1000,
        "eventloop_cmd_per_cycle_max": loop.commands_max,
        "allocator_allocated_lua": ctx.server.scripting.allocated_bytes,
        "allocator_active_lua": 0,
        "allocator_resident_lua": 0,
        "allocator_frag_bytes_lua": 0,
    }


Sections = dict[str, tuple[str, Callable[..., Fields]]]

SECTIONS: Sections = {
    "server": ("Server", _server),
    "clients": ("Clients", _clients),
    "memory": ("Memory", _memory),
    "persistence": ("Persistence", _persistence),
    "stats": ("Stats", _stats),
    "replication": ("Replication", _replication),
    "cpu": ("CPU", _cpu),
    "modules": ("Modules", _no_fields),
    "commandstats": ("Commandstats", _commandstats),
    "errorstats": ("Errorstats", _errorstats),
    "latencystats": ("Latencystats", _latencystats),
    "cluster": ("Cluster", _cluster),
    "keyspace": ("Keyspace", _keyspace),
}
_ALL_SECTIONS: Sections = SECTIONS | {"debug": ("Debug", _debug)}
"""Includes the Debug section, which INFO returns only if it is named."""
ON_REQUEST = ("commandstats", "latencystats")
"""Sections that INFO returns only if they are named, or for INFO ALL and INFO EVERYTHING."""
_BY_DEFAULT = frozenset(SECTIONS).difference(ON_REQUEST)
_WITH_USAGE = frozenset(("memory", "stats", "cpu"))
"""The sections that accept the process's resource usage, so that one request measures it only once."""


@command(
    "INFO",
    "[section+]",
    group="server",
    since="1.0.0",
    flags="LOADING STALE",
    acl="DANGEROUS",
    tips=("nondeterministic_output", "request_policy:all_shards", "response_policy:special"),
    history=(("7.0.0", "Accepts several sections."),),
)
def info(ctx: Context, *sections: bytes) -> Reply:
    """Reports the server's state and statistics."""
    selected: set[str] = set()
    for arg in sections or (b"default",):
        name = arg.decode(errors="replace").lower()
        if name in ("all", "everything"):
            selected.update(SECTIONS)
        elif name == "default":
            selected.update(_BY_DEFAULT)
        else:
            selected.add(name)
    usage = None if _WITH_USAGE.isdisjoint(selected) else ctx.server.host.usage()
    built = [
        (title, build(ctx, usage) if name in _WITH_USAGE else build(ctx))
        for name, (title, build) in _ALL_SECTIONS.items()
        if name in selected
    ]
    return Verbatim(info_text(built))
