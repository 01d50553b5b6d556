"""The INFO command, with the same sections and field names as Redis.

Fields for mechanisms that Starling lacks, such as module forks and I/O threads, are constant.
docs/reference/monitoring.md lists them.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from collections.abc import Set as AbstractSet

from starling.cluster.server.client_info import ClientCounts
from starling.cluster.server.context import Context
from starling.cluster.server.host import Usage
from starling.cluster.server.info_text import InfoText, fixed
from starling.cluster.server.latency import percentiles_usec
from starling.cluster.server.overhead import Overhead
from starling.cluster.spec.command import command
from starling.cluster.spec.modules import MODULES
from starling.cluster.spec.options import ServerOptions
from starling.cluster.spec.version import REDIS_VERSIONS, STARLING_VERSION
from starling.hot_path import FORM
from starling.protocol.resp.types import Reply, Verbatim

Fields = dict[str, str | int]

_ARCH_BITS = sys.maxsize.bit_length() + 1
_MODULES = [
    f"name={name},ver={version},api=1,filters=0,usedby=[],using=[],options=[handle-io-errors]"
    for name, version in MODULES
]
_FIELD_NAME_ESCAPES = str.maketrans("#:\r\n", "____")
"""Replaces the characters that would break the INFO format if they appeared in a field name."""


def _server(ctx: Context, out: InfoText) -> None:
    server, host = ctx.server, ctx.server.host
    hosted, now_ms = host.info_fields("server"), ctx.clock.monotonic_ms()
    up_s = max(0, now_ms - server.started_ms) // 1000
    out.add("redis_version", REDIS_VERSIONS[server.options.reported_redis_version])
    out.add("redis_git_sha1", "00000000")
    out.add("redis_git_dirty", 0)
    out.add("redis_build_id", "0")
    out.add("redis_mode", "cluster" if ctx.shows_cluster() else "standalone")
    out.add("starling_version", STARLING_VERSION)
    out.add("starling_hot_path", FORM)
    out.add("os", host.os_name)
    out.add("arch_bits", _ARCH_BITS)
    out.add("monotonic_clock", "POSIX clock_gettime")
    out.add("multiplexing_api", hosted.pop("multiplexing_api", "none"))
    out.add("atomicvar_api", "none")
    out.add("gcc_version", "0.0.0")
    out.add("process_id", host.pid)
    out.add("process_supervised", hosted.pop("process_supervised", "no"))
    out.add("run_id", host.run_id)
    out.add("tcp_port", _tcp_port(ctx))
    out.add("server_time_usec", host.unix_us())
    out.add("uptime_in_seconds", up_s)
    out.add("uptime_in_days", up_s // 86400)
    out.add("hz", server.options.hz)
    out.add("configured_hz", server.options.hz)
    out.add("lru_clock", now_ms // 1000 & 0xFFFFFF)
    out.add("executable", host.executable)
    out.add("config_file", host.config_path)
    out.add("io_threads_active", 0)
    _listeners(out, server.options)
    if zone := server.options.availability_zone:
        out.add("availability_zone", zone)
    if error := server.tls_reload_error:
        out.add("tls_reload_error", " ".join(error.split()))
    out.extend(hosted)


def _listeners(out: InfoText, options: ServerOptions) -> None:
    """Describes where clients can connect. As in Redis, each kind of listener has a fixed number."""
    binds = "".join([f"bind={address}," for address in options.bind])
    if options.port:
        out.add("listener0", f"name=tcp,{binds}port={options.port}")
    if options.unixsocket:
        out.add("listener1", f"name=unix,bind={options.unixsocket}")
    if options.tls_port:
        out.add("listener2", f"name=tls,{binds}port={options.tls_port}")


def _tcp_port(ctx: Context) -> int:
    if ctx.client.origin.is_standalone:
        return int(ctx.client.local_address.rpartition(":")[2])
    return ctx.server.options.client_port()


def _clients(ctx: Context, out: InfoText) -> None:
    counts, watches, waiters = ClientCounts(ctx.server), ctx.server.watches, ctx.server.waiters
    hosted = ctx.server.host.info_fields("clients")
    out.add("connected_clients", counts.connected)
    out.add("cluster_connections", ctx.server.host.bus_link_count())
    out.add("maxclients", ctx.server.options.maxclients)
    out.add("client_recent_max_input_buffer", hosted.pop("client_recent_max_input_buffer", 0))
    out.add("client_recent_max_output_buffer", hosted.pop("client_recent_max_output_buffer", 0))
    out.add("blocked_clients", counts.blocked)
    out.add("tracking_clients", len(ctx.server.tracking.clients))
    out.add("pubsub_clients", counts.pubsub)
    out.add("watching_clients", counts.watching)
    out.add("clients_in_timeout_table", waiters.timed_count)
    out.add("total_watched_keys", len(watches.sessions))
    out.add("total_blocking_keys", waiters.key_count)
    out.add("total_blocking_keys_on_nokey", waiters.deletion_key_count)
    if "relay_connections" in hosted:
        out.add("relayed_clients", counts.relayed)
    out.extend(hosted)


def human(count: int) -> str:
    """Formats a byte count for INFO's *_human fields, such as 1.50M."""
    if count < 1024:
        return f"{count}B"
    value = float(count)
    for unit in ("K", "M", "G", "T", "P"):
        value /= 1024
        if value < 1024:
            return fixed(value, 2) + unit
    return f"{count}B"


def _ratio(part: float, whole: float) -> str:
    return fixed(part / max(1, whole), 2)


_HUMAN_FIELDS = {
    "used_memory_vm_eval": "used_memory_lua_human",
    "used_memory_vm_total": "used_memory_vm_total_human",
    "used_memory_scripts": "used_memory_scripts_human",
}
"""Maps an INFO field to the *_human field that is printed after it."""


def _scripts(ctx: Context, out: InfoText) -> None:
    fields = ctx.server.scripting.info_fields()
    for name, value in fields.items():
        out.add(name, value)
        if name in _HUMAN_FIELDS:
            out.add(_HUMAN_FIELDS[name], human(value))


def _memory(ctx: Context, out: InfoText, usage: Usage) -> None:
    """Builds the Memory section.

    used_memory comes from the server's memory accounting. RSS is higher because it also includes the
    interpreter, Starling's code, and free memory that the allocators retain.
    """
    rss, options = usage.rss_bytes, ctx.server.options
    used, peak = ctx.server.memory.reported_bytes(), ctx.server.memory.peak_bytes
    active = ctx.server.memory.active_bytes(used, rss)
    overheads, hosted = Overhead(ctx.server), ctx.server.host.info_fields("memory")
    total = overheads.total
    dataset = max(0, used - total)
    out.add("used_memory", used)
    out.add("used_memory_human", human(used))
    out.add("used_memory_rss", rss)
    out.add("used_memory_rss_human", human(rss))
    out.add("used_memory_peak", peak)
    out.add("used_memory_peak_human", human(peak))
    out.add("used_memory_peak_perc", _ratio(100 * used, peak) + "%")
    out.add("used_memory_overhead", total)
    out.add("used_memory_startup", 0)
    out.add("used_memory_dataset", dataset)
    out.add("used_memory_dataset_perc", _ratio(100 * dataset, used) + "%")
    out.add("allocator_allocated", used)
    out.add("allocator_active", active)
    out.add("allocator_resident", rss)
    out.add("allocator_muzzy", 0)
    out.add("total_system_memory", usage.system_memory_bytes)
    out.add("total_system_memory_human", human(usage.system_memory_bytes))
    _scripts(ctx, out)
    out.add("maxmemory", options.maxmemory)
    out.add("maxmemory_human", human(options.maxmemory))
    out.add("maxmemory_policy", options.maxmemory_policy)
    out.add("allocator_frag_ratio", _ratio(active, used))
    out.add("allocator_frag_bytes", max(0, active - used))
    out.add("allocator_rss_ratio", "1.00")
    out.add("allocator_rss_bytes", 0)
    out.add("rss_overhead_ratio", "1.00")
    out.add("rss_overhead_bytes", 0)
    out.add("mem_fragmentation_ratio", _ratio(rss, used))
    out.add("mem_fragmentation_bytes", max(0, rss - used))
    out.add("mem_not_counted_for_evict", ctx.server.memory.reported_waiting_bytes())
    out.add("mem_replication_backlog", overheads.backlog)
    out.add("mem_total_replication_buffers", overheads.backlog + overheads.replicas)
    out.add("mem_replica_full_sync_buffer", ctx.server.replica_side.sync_buffer_bytes)
    out.add("mem_clients_slaves", overheads.replicas)
    out.add("mem_clients_normal", overheads.clients)
    out.add("mem_cluster_links", overheads.cluster_links)
    out.add("mem_aof_buffer", overheads.append_only)
    out.add("mem_tracking_table", overheads.tracking)
    out.add("mem_write_acks", overheads.write_acks)
    out.add("mem_allocator", hosted.pop("mem_allocator", "libc"))
    out.add("mem_overhead_db_hashtable_rehashing", 0)
    out.add("active_defrag_running", hosted.pop("active_defrag_running", 0))
    out.add("lazyfree_pending_objects", ctx.server.lazy_free.pending_objects)
    out.add("lazyfreed_objects", ctx.server.lazy_free.freed_objects)
    out.extend(hosted)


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


def _persistence(ctx: Context, out: InfoText) -> None:
    hosted = ctx.server.host.info_fields("persistence")
    out.take(hosted, _PERSISTENCE)
    for name in list(hosted):
        if name.startswith("rdb_"):
            out.add(name, hosted.pop(name))
    out.take(hosted, _AOF)
    out.extend(hosted)


def _stats(ctx: Context, out: InfoText, usage: Usage) -> None:
    server, statistics = ctx.server, ctx.server.statistics
    hosted, loop, rates = server.host.info_fields("stats"), statistics.loop, statistics.rates()
    now_ms = ctx.clock.monotonic_ms()
    exceeded_ms = now_ms - (statistics.memory_exceeded_since_ms or now_ms)
    expired = hits = misses = local_expiries = 0
    for database in server.databases:
        expired, hits, misses = expired + database.expired, hits + database.hits, misses + database.misses
        if database.expiry.local is not None:
            local_expiries += len(database.expiry.local)
    out.add("total_connections_received", statistics.connections)
    out.add("total_commands_processed", statistics.calls)
    out.add("instantaneous_ops_per_sec", rates.ops_per_second)
    out.take(hosted, _NET)
    out.add("rejected_connections", hosted.pop("rejected_connections", 0))
    out.add("sync_full", server.primary_side.full_syncs)
    out.add("sync_partial_ok", server.primary_side.partial_syncs)
    out.add("sync_partial_err", server.primary_side.partial_refusals)
    out.add("expired_subkeys", statistics.expired_fields)
    out.add("expired_keys", expired)
    out.add("expired_stale_perc", fixed(100 * statistics.expired_stale_share, 2))
    out.add("expired_time_cap_reached_count", statistics.expiry_time_caps)
    out.add("expire_cycle_cpu_milliseconds", statistics.expiry_ns // 1_000_000)
    out.add("evicted_keys", statistics.evicted_keys)
    out.add("evicted_clients", statistics.evicted_clients)
    out.add("evicted_scripts", statistics.evicted_scripts)
    out.add("total_eviction_exceeded_time", statistics.memory_exceeded_ms + exceeded_ms)
    out.add("current_eviction_exceeded_time", exceeded_ms)
    out.add("keyspace_hits", hits)
    out.add("keyspace_misses", misses)
    out.add("pubsub_channels", server.pubsub.channel_count)
    out.add("pubsub_patterns", server.pubsub.pattern_count)
    out.add("pubsubshard_channels", server.pubsub.shard_channel_count)
    out.add("latest_fork_usec", usage.last_fork_us)
    out.add("total_forks", usage.forks)
    out.add("migrate_cached_sockets", hosted.pop("migrate_cached_sockets", 0))
    out.add("slave_expires_tracked_keys", local_expiries)
    out.take(hosted, _DEFRAG)
    out.add("tracking_total_keys", server.tracking.key_count)
    out.add("tracking_total_items", server.tracking.item_count)
    out.add("tracking_total_prefixes", server.tracking.prefix_count)
    out.add("unexpected_error_replies", statistics.unexpected_errors)
    out.add("total_error_replies", statistics.error_count)
    out.add("dump_payload_sanitizations", statistics.validated_payloads)
    out.take(hosted, _IO)
    out.add("eventloop_cycles", loop.cycles)
    out.add("eventloop_duration_sum", loop.total_ns // 1000)
    out.add("eventloop_duration_cmd_sum", loop.command_ns // 1000)
    out.add("instantaneous_eventloop_cycles_per_sec", rates.cycles_per_second)
    out.add("instantaneous_eventloop_duration_usec", rates.cycle_usec)
    out.add("acl_access_denied_auth", statistics.acl_denials.get("auth", 0))
    out.add("acl_access_denied_cmd", statistics.acl_denials.get("command", 0))
    out.add("acl_access_denied_key", statistics.acl_denials.get("key", 0))
    out.add("acl_access_denied_channel", statistics.acl_denials.get("channel", 0))
    out.add("cross_slot_requests", server.shard_log.cross_slot_requests)
    out.add("other_database_requests", statistics.other_database_requests)
    out.extend(hosted)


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
_NET: Fields = dict.fromkeys(_NET_BYTES, 0) | dict.fromkeys(_NET_RATES, "0.00")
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
_DEFRAG: Fields = dict.fromkeys(_DEFRAG_NAMES, 0)
_IO: Fields = dict.fromkeys(_IO_NAMES, 0)


def _replication(ctx: Context, out: InfoText) -> None:
    server = ctx.server
    out.extend(server.replica_side.info_fields(ctx.clock.monotonic_ms()))
    out.extend(server.primary_side.info_fields(ctx.clock.monotonic_ms(), ctx.replica_port))
    if server.core is not None and server.core.settings.write_acks and server.replication.primary is None:
        out.add("write_acks", server.core.settings.required_replicas or "auto")
        out.add("write_acks_status", "noreplicas" if server.lacks_in_sync_replicas else "ok")
    out.extend(server.primary_side.archive.info_fields(ctx.clock.monotonic_ms()))
    if streams := len([each for each in server.primary_side.links if each.archive_id]):
        out.add("archive_streams", streams)


def _cpu(_ctx: Context, out: InfoText, usage: Usage) -> None:
    out.add("used_cpu_sys", fixed(usage.cpu_system_s, 6))
    out.add("used_cpu_user", fixed(usage.cpu_user_s, 6))
    out.add("used_cpu_sys_children", fixed(usage.cpu_system_children_s, 6))
    out.add("used_cpu_user_children", fixed(usage.cpu_user_children_s, 6))
    out.add("used_cpu_sys_main_thread", fixed(usage.cpu_system_main_thread_s, 6))
    out.add("used_cpu_user_main_thread", fixed(usage.cpu_user_main_thread_s, 6))


def _commandstats(ctx: Context, out: InfoText) -> None:
    for name, stats in ctx.server.statistics.commands.items():
        if stats.calls or stats.rejected_calls or stats.failed_calls:
            usec = stats.usec
            out.add(
                f"cmdstat_{name}",
                f"calls={stats.calls},usec={int(usec)},usec_per_call={_ratio(usec, stats.calls)},"
                f"rejected_calls={stats.rejected_calls},failed_calls={stats.failed_calls}",
            )


def _latencystats(ctx: Context, out: InfoText) -> None:
    percents = [*map(float, ctx.server.options.latency_tracking_info_percentiles)]
    if not ctx.server.options.latency_tracking or not percents:
        return
    labels = [f"p{percent:g}=" for percent in percents]
    for name, stats in ctx.server.statistics.commands.items():
        if stats.calls and (durations := stats.durations):
            found = percentiles_usec(durations, percents)
            texts = [labels[index] + fixed(usec, 3) for index, usec in enumerate(found)]
            out.add(f"latency_percentiles_usec_{name}", ",".join(texts))


def _errorstats(ctx: Context, out: InfoText) -> None:
    errors = ctx.server.statistics.errors
    for _, code in sorted([(each.encode("utf-8", "surrogateescape"), each) for each in errors]):
        out.add(f"errorstat_{code.translate(_FIELD_NAME_ESCAPES)}", f"count={errors[code]}")


def _cluster(ctx: Context, out: InfoText) -> None:
    core = ctx.server.core if ctx.shows_cluster() else None
    out.add("cluster_enabled", 0 if core is None else 1)
    if core is not None and core.management.is_managed:
        out.add("cluster_autopilot_enabled", 1)
        out.add("cluster_spread_databases", str(core.management.spread))
    if stage := ctx.server.import_stage.name:
        out.add("import_stage", stage)
        out.add("import_connected", int(ctx.server.import_stage.importer[0] in ctx.server.sessions))


def _keyspace(ctx: Context, out: InfoText) -> None:
    databases, indexed = [], 0
    for database in ctx.server.databases:
        if len(database):
            databases.append(database)
            indexed += len(database.field_expiry)
    for database in databases:
        out.add(
            f"db{database.index}",
            f"keys={len(database)},expires={database.expiry.count},"
            f"avg_ttl={ctx.server.ttl_samples.average_ttl_ms(database)},"
            f"subexpiry={database.count_expiring_hashes(indexed) if indexed else 0}",
        )


def _debug(ctx: Context, out: InfoText) -> None:
    loop = ctx.server.statistics.loop
    out.add("eventloop_duration_aof_sum", loop.aof_ns // 1000)
    out.add("eventloop_duration_cron_sum", loop.cron_ns // 1000)
    out.add("eventloop_duration_max", loop.max_ns // 1000)
    out.add("eventloop_cmd_per_cycle_max", loop.commands_max)
    out.add("allocator_allocated_lua", ctx.server.scripting.allocated_bytes)
    out.add("allocator_active_lua", 0)
    out.add("allocator_resident_lua", 0)
    out.add("allocator_frag_bytes_lua", 0)


def _modules(ctx: Context, out: InfoText) -> None:
    for text in _MODULES:
        out.add("module", text)
    _search(ctx, out)


def _search(ctx: Context, out: InfoText) -> None:
    # These name no index, because ACL rules can hide one from the user.
    search = ctx.server.search
    totals = search.totals()
    out.add("search_number_of_indexes", len(search.indexes))
    out.add("search_definitions_version", search.definitions().version.decode())
    out.add("search_definitions_origin", search.stamp.origin)
    out.add("search_indexes_building", totals.building)
    out.add("search_build_percent", totals.build_percent)
    out.add("search_build_seconds", totals.build_seconds)
    out.add("search_indexes_loading", totals.loading)
    out.add("search_used_memory_indexes", totals.memory_bytes)
    out.add("search_total_num_docs_in_indexes", totals.documents)
    out.add("search_errors_indexing_failures", totals.failures)


def _hot_keys(ctx: Context, out: InfoText) -> None:
    if ctx.server.hot_keys is not None:
        out.add("hotkeys-tracking-active", int(ctx.server.hot_keys.is_tracking()))


Sections = dict[str, tuple[str, Callable[..., None]]]

SECTIONS: Sections = {
    "server": ("Server", _server),
    "clients": ("Clients", _clients),
    "memory": ("Memory", _memory),
    "persistence": ("Persistence", _persistence),
    "stats": ("Stats", _stats),
    "replication": ("Replication", _replication),
    "cpu": ("CPU", _cpu),
    "modules": ("Modules", _modules),
    "commandstats": ("Commandstats", _commandstats),
    "errorstats": ("Errorstats", _errorstats),
    "latencystats": ("Latencystats", _latencystats),
    "cluster": ("Cluster", _cluster),
    "keyspace": ("Keyspace", _keyspace),
}
_ALL_SECTIONS: Sections = SECTIONS | {
    "debug": ("Debug", _debug),
    "hotkeys": ("Hotkeys", _hot_keys),
    "search": ("Search", _search),
}
"""Includes the sections that INFO returns only if they are named. Search is also a part of Modules."""
ON_REQUEST = ("commandstats", "latencystats")
"""Sections that INFO returns only if they are named, or for INFO ALL and INFO EVERYTHING."""
_BY_DEFAULT = frozenset(SECTIONS).difference(ON_REQUEST)
_WITH_USAGE = frozenset(("memory", "stats", "cpu"))
"""The sections that accept the process's resource usage, so that one request measures it only once."""


def _text(ctx: Context, selected: AbstractSet[str]) -> bytes:
    out = InfoText()
    usage = None if _WITH_USAGE.isdisjoint(selected) else ctx.server.host.usage()
    for name, (title, write) in _ALL_SECTIONS.items():
        if name in selected:
            out.section(title)
            if name in _WITH_USAGE:
                write(ctx, out, usage)
            else:
                write(ctx, out)
    return out.encoded()


def section_fields(ctx: Context, name: str) -> dict[str, object]:
    """Returns the fields of one section, with their values as text."""
    lines = _text(ctx, {name}).decode(errors="surrogateescape").split("\r\n")[1:-1]
    return dict([line.partition(":")[::2] for line in lines])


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
    if not sections:
        return Verbatim(_text(ctx, _BY_DEFAULT))
    selected: set[str] = set()
    for arg in sections:
        name = arg.decode(errors="replace").lower()
        if name in ("all", "everything"):
            selected.update(SECTIONS)
        elif name == "default":
            selected.update(_BY_DEFAULT)
        else:
            selected.add(name)
    if "modules" in selected:
        selected.discard("search")
    return Verbatim(_text(ctx, selected))
