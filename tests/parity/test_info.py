"""Tests INFO counters and SLOWLOG settings. Each test must pass on both Starling and redis-server."""

from __future__ import annotations

from contextlib import closing

import pytest

from tests.support.server_process import Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity
REQUESTS = 100
VALUE_BYTES = 20_000


def test_reads_and_writes_are_counted(server: ServerProcess) -> None:
    def count(name: str) -> int:
        return int(server.info("stats", name))

    names = ("total_reads_processed", "total_writes_processed")
    before = [count(name) for name in names]
    for _ in range(REQUESTS):
        server.ok("SET", "key", b"x" * VALUE_BYTES)
    assert all(REQUESTS <= count(name) - old < 20 * REQUESTS for name, old in zip(names, before, strict=True))
    until("a rate", lambda: float(server.info("stats", "instantaneous_input_kbps")) > 0)
    server.ok("CONFIG", "RESETSTAT")
    assert all(count(name) < REQUESTS for name in names)


def test_the_traffic_of_replication_is_counted(server: ServerProcess, make: Launch) -> None:
    replica = make("--replicaof", f"127.0.0.1 {server.port}")
    replica.wait_for("replication", "master_link_status", "up")
    server.ok("SET", "key", b"x" * VALUE_BYTES)
    for each, way in ((server, "output"), (replica, "input")):

        def has_come(each: ServerProcess = each, way: str = way) -> bool:
            return int(each.info("stats", f"total_net_repl_{way}_bytes")) > VALUE_BYTES

        until("the write to pass", has_come)
        total = int(each.info("stats", f"total_net_{way}_bytes"))
        assert total > int(each.info("stats", f"total_net_repl_{way}_bytes"))


def test_clients_blocked_with_a_timeout_are_counted(server: ServerProcess) -> None:
    with closing(server.connect()) as client:
        client.send("BLPOP", "nokey", 100)
        server.wait_for("clients", "clients_in_timeout_table", "1")


def test_latencystats_say_nothing_while_latency_is_not_tracked(server: ServerProcess) -> None:
    server.ok("SET", "key", "value")
    assert b"latency_percentiles_usec_set:" in server.do("INFO", "latencystats")
    server.ok("CONFIG", "SET", "latency-tracking", "no")
    assert server.do("INFO", "latencystats") == b"$16\r\n# Latencystats\r\n\r\n"
    server.ok("CONFIG", "SET", "latency-tracking", "yes")
    assert b"latency_percentiles_usec_set:" in server.do("INFO", "latencystats")


def test_lowering_slowlog_max_len_trims_the_log_at_once(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "slowlog-log-slower-than", 0)
    for _ in range(10):
        server.ok("SET", "key", "value")
    server.ok("CONFIG", "SET", "slowlog-log-slower-than", 1_000_000)
    server.ok("CONFIG", "SET", "slowlog-max-len", 3)
    server.ok("CONFIG", "SET", "slowlog-max-len", 100)
    assert server.do("SLOWLOG", "LEN") == b":3\r\n"
    server.ok("CONFIG", "SET", "slowlog-max-len", 0)
    assert server.do("SLOWLOG", "GET") == b"*0\r\n"
