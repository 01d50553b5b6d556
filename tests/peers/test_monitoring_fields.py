"""Compares the fields of INFO, CLUSTER INFO, CLIENT LIST, MEMORY STATS and LATENCY with those of Redis 7.4.

Every field that Redis reports must move on Starling, unless the monitoring reference lists it as not
applicable. Whether it moved on Redis does not matter, because some fields move there only by chance.
"""

from __future__ import annotations

import tempfile
from concurrent.futures import ThreadPoolExecutor

from tests.peers.monitored import Workload
from tests.support.monitoring_fields import LATENCY_EVENTS, not_applicable
from tests.support.peers import peer_program
from tests.support.server_process import STARLING, Launch

REDIS = "redis-7.4"

FACTS = """
    arch_bits config_file executable master_host master_port monotonic_clock multiplexing_api os
    mem_allocator process_supervised redis_version slave.ip total_system_memory total_system_memory_human
"""
"""These describe the program, its host or how it was started."""

NOT_DRIVEN = """
    active_defrag_running active_defrag_hits active_defrag_misses active_defrag_key_hits
    active_defrag_key_misses total_active_defrag_time current_active_defrag_time
    aof_delayed_fsync aof_last_write_status aof_pending_bio_fsync async_loading cluster_slots_fail
    current_cow_size_age master_failover_state master_link_down_since_seconds master_sync_last_io_seconds_ago
    master_sync_left_bytes slave.lag slave.state total_cluster_links_buffer_limit_exceeded uptime_in_days
"""
"""These are measured, but need a slow disk, a fault or much time, which the workload does not provide."""


def _run(kind: str, launch: Launch) -> Workload:
    with tempfile.TemporaryDirectory() as folder:  # The path of a Unix socket must be short.
        workload = Workload(kind, launch, f"{folder}/socket")
        workload.run()
    return workload


def test_every_field_of_redis_is_measured_or_listed(launch: Launch) -> None:
    peer_program(REDIS)
    with ThreadPoolExecutor() as pool:
        theirs, ours = pool.map(_run, (REDIS, STARLING), (launch, launch))
    moved = {name for name, values in ours.seen.items() if len(values) > 1}
    listed = not_applicable()
    problems = {
        "missing": theirs.seen.keys() - ours.seen.keys(),
        "constant": theirs.seen.keys() - moved - listed - {*FACTS.split(), *NOT_DRIVEN.split()},
        "listed, but it moves": listed & (moved | ours.events),
        "listed, but unknown": listed - ours.seen.keys() - LATENCY_EVENTS,
        "unknown event": (theirs.events | ours.events) - LATENCY_EVENTS,
        "reset differently": {
            name for name, is_reset in theirs.resets.items() if ours.resets.get(name, is_reset) != is_reset
        },
    }
    assert {problem: sorted(names) for problem, names in problems.items() if names} == {}
    for name in ("arch_bits", "total_system_memory"):
        assert ours.seen[name] == theirs.seen[name]
