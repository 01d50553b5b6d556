"""Tests the values of INFO fields and latency events on a simulated node."""

from __future__ import annotations

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.simulated import info_fields
from tests.cluster.node.single import RawClient, SingleNode, slow
from tests.support.monitoring_fields import LATENCY_EVENTS, not_applicable

LARGE_SET = [b"%0100d" % number for number in range(6000)]


def info(raw: RawClient, *names: str) -> list[str]:
    found = info_fields(raw.send(b"INFO everything debug\r\n"))
    return [found[name] for name in names]


def test_every_latency_event_is_recorded_or_listed() -> None:
    single, raw = slow(latency_monitor_threshold="1", appendonly="yes", appendfsync="always")
    single.connect().send(b"BLPOP list 0\r\n")
    raw.send(b"RPUSH list a\r\nSET short v PX 1\r\nKEYS *\r\n", 300)
    raw.send(b"BGSAVE\r\nSET a b\r\n", 1000)
    raw.send(b"CONFIG SET appendfsync everysec\r\nBGREWRITEAOF\r\n", 1000)
    for _ in range(2):  # The second write meets the fsync of the first.
        single.node.server.aof_buffer.pending += encode_command([b"PING"])
        single.node.persistence.aof.flush(force=True)
        single.node.persistence.aof.sync_soon()
    assert single.node.engine_host.info_fields("persistence")["aof_pending_bio_fsync"] == 1
    raw.send(encode_command([b"SADD", b"set", *LARGE_SET]), 500)
    single.node.server.databases[0].delete(b"set")
    single.node.options.set("maxmemory", ["1"])
    single.node.server.perform_evictions()
    raw.send(b"CONFIG SET maxmemory-policy allkeys-random\r\nSET a b\r\nSET a b\r\n", 1000)
    single.node.server.loading = True
    single.simulation.run_for(200)
    in_real_processes = {"fork", "rdb-unlink-temp-file"}  # see os/test_timings.py
    in_real_processes.add("active-defrag-cycle")  # see runtime/test_defrag.py
    assert set(single.node.server.statistics.latency) == LATENCY_EVENTS - not_applicable() - in_real_processes


def test_no_latency_event_is_recorded_below_the_threshold() -> None:
    _, raw = slow(latency_monitor_threshold="1000", appendonly="yes", appendfsync="always")
    raw.send(b"SET short v PX 1\r\n", 300)
    assert raw.send(b"LATENCY LATEST\r\n") == b"*0\r\n"


def test_lazily_freed_objects_are_pending_and_then_freed(raw: RawClient) -> None:
    names = ("lazyfree_pending_objects", "lazyfreed_objects")
    raw.send(encode_command([b"SADD", b"set", *LARGE_SET]) + b"RENAME set renamed\r\n", 500)
    assert info(raw, *names) == ["0", "0"]
    assert info_fields(raw.send(b"UNLINK renamed\r\nINFO memory\r\n"))[names[0]] == "1"
    assert info(raw, *names) == ["0", "1"]
    raw.send(encode_command([b"MSET", *LARGE_SET]), 500)
    assert info_fields(raw.send(b"FLUSHALL ASYNC\r\nINFO memory\r\n"))[names[0]] == "3000"
    assert info(raw, *names) == ["0", "3001"]
    raw.send(b"SET a b\r\nFLUSHALL ASYNC\r\nSET a b\r\nFLUSHALL SYNC\r\n")
    assert info(raw, *names) == ["0", "3002"]


def test_blocked_and_watched_keys_count_once(single: SingleNode, raw: RawClient) -> None:
    raw.send(b"XGROUP CREATE s g $ MKSTREAM\r\n")
    for request in (
        *(b"BLPOP a b 0", b"BLPOP b 0", b"XREAD BLOCK 0 STREAMS t $"),
        *(b"XREADGROUP GROUP g c BLOCK 0 STREAMS s >", b"WATCH a b", b"WATCH b c", b"SUBSCRIBE a b"),
    ):
        single.connect().send(request + b"\r\n")
    assert info(raw, "total_blocking_keys", "total_blocking_keys_on_nokey") == ["4", "1"]
    assert info(raw, "watching_clients", "total_watched_keys", "pubsub_clients") == ["2", "3", "1"]


def test_hashes_with_field_ttls_and_their_expired_fields_are_counted(raw: RawClient) -> None:
    for key in (b"a", b"b", b"c"):
        raw.send(b"HSET %b f 1 g 2 h 3\r\nHEXPIRE %b 100 FIELDS 1 f\r\n" % (key, key))
    raw.send(b"DEL a\r\nRENAME b d\r\nHPEXPIRE c 1 FIELDS 1 g\r\nHPEXPIREAT c 1 FIELDS 1 h\r\n", 300)
    assert info(raw, "db0", "expired_subkeys") == ["keys=2,expires=0,avg_ttl=0,subexpiry=2", "2"]


def test_a_backlog_of_expired_keys_shows_as_stale_keys_and_time_caps() -> None:
    single, raw = slow()
    database, now_ms = single.node.server.databases[0], single.node.clock.now_ms
    for number in range(20_000):
        database.put(b"%d" % number, b"v", now_ms + 1)
    raw.take(400)
    assert len(database) > 0
    stale, caps, cpu_ms = info(
        raw, "expired_stale_perc", "expired_time_cap_reached_count", "expire_cycle_cpu_milliseconds"
    )
    assert float(stale) > 9  # two ticks that found all keys expired
    assert min(int(caps), int(cpu_ms)) > 10


def test_resetstat_forgets_keys_that_expired_since_the_last_tick(raw: RawClient) -> None:
    raw.send(b"SET a b PX 1\r\n")
    assert any(info(raw, "expired_keys") == ["1"] for _ in range(1000))
    raw.send(b"CONFIG RESETSTAT\r\n", 300)
    assert info(raw, "expired_stale_perc") == ["0.00"]


def test_the_time_over_maxmemory_stops_when_the_limit_is_lifted(raw: RawClient) -> None:
    raw.send(b"SET a b\r\nCONFIG SET maxmemory 1\r\nSET a b\r\nSET a b\r\n", 1000)
    raw.send(b"CONFIG SET maxmemory 0\r\n", 5000)
    current, total = info(raw, "current_eviction_exceeded_time", "total_eviction_exceeded_time")
    assert (current, 800 <= int(total) <= 1100) == ("0", True)


def test_errors_beyond_the_limit_of_errorstats_still_count(raw: RawClient) -> None:
    raw.send(b"".join(b"EVAL \"return {err='E%d x'}\" 0\r\n" % number for number in range(200)), 500)
    assert info(raw, "total_error_replies") == ["200"]


def test_nested_commands_count_once_in_the_time_of_commands() -> None:
    single, raw = slow()
    raw.send(b"MULTI\r\nPING\r\nPING\r\nEXEC\r\n")
    statistics = single.node.server.statistics
    assert statistics.loop.command_ns == statistics.of("multi").spent_ns + statistics.of("exec").spent_ns


def test_uptime_in_days(single: SingleNode) -> None:
    single.node.server.started_ms -= 2 * 86_400_000
    assert info(single.connect(), "uptime_in_days") == ["2"]
