"""Tests for CLUSTER SLOT-STATS. The hash tags {06S} and {5L5} belong to slots 0 and 2."""

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.protocol.resp.writer import encoded
from tests.support.local import Local


def test_slot_stats_reports_key_counts() -> None:
    local = Local(cluster=True)
    for name in ("{06S}1", "{06S}2", "{5L5}1"):
        local.call("SET", name, "v")
    counts = [[slot, {b"key-count": count}] for slot, count in ((0, 2), (1, 0), (2, 1))]
    assert local.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, 2) == counts
    assert local.raw("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, 2) == encoded(counts, 2)
    fullest = local.call("CLUSTER", "SLOT-STATS", "ORDERBY", "key-count", "LIMIT", 3)
    assert fullest == [counts[0], counts[2], counts[1]]
    emptiest = local.call("CLUSTER", "SLOT-STATS", "ORDERBY", "KEY-COUNT", "ASC", "LIMIT", 1)
    assert emptiest == [counts[1]]
    local.call("CLUSTER", "DELSLOTS", 1)
    assert local.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, 2) == [counts[0], counts[2]]


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("SLOTSRANGE 2 1", "Start slot number 2 is greater than end slot number 1"),
        ("SLOTSRANGE 0 16384", "Invalid or out of range slot"),
        ("ORDERBY cpu-usec", "Unrecognized sort metric for ORDERBY."),
        ("ORDERBY key-count LIMIT 0", "Limit has to lie in between 1 and 16384 (maximum number of slots)."),
        ("ORDERBY key-count LIMIT x", "value is not an integer or out of range"),
        ("ORDERBY key-count LIMIT", "syntax error"),
        ("ORDERBY key-count ASC DESC", "Multiple filters of the same type are disallowed."),
        ("WHAT key-count", "syntax error"),
    ],
)
def test_slot_stats_rejects_invalid_arguments(args: str, error: str) -> None:
    reply = Local(cluster=True).call("CLUSTER", "SLOT-STATS", *args.split())
    assert reply == ErrorReply(f"ERR {error}".encode())


@pytest.mark.parametrize(
    ("setting", "names"),
    [
        ("yes", "key-count memory-bytes cpu-usec network-bytes-in network-bytes-out"),
        ("cpu", "key-count cpu-usec"),
        ("net mem", "key-count memory-bytes network-bytes-in network-bytes-out"),
        ("no", "key-count"),
    ],
)
def test_the_directive_selects_the_metrics(setting, names):
    local = Local(cluster=True)
    assert local.call("CONFIG", "SET", "cluster-slot-stats-enabled", setting) == b"OK"
    ((_, metrics),) = local.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, 0)
    assert list(metrics) == names.encode().split()


def test_memory_ranks_a_slot_with_one_large_key_above_one_with_many_small_keys():
    local = Local(cluster=True)
    local.call("CONFIG", "SET", "cluster-slot-stats-enabled", "mem")
    for number in range(100):
        local.call("SET", f"{{06S}}{number}", "v" * 100)
    local.call("RPUSH", "{5L5}list", *["v" * 100] * 1000)
    large, small = local.call("CLUSTER", "SLOT-STATS", "ORDERBY", "memory-bytes", "LIMIT", 2)
    assert (large[0], small[0]) == (2, 0)
    assert 100_000 < large[1][b"memory-bytes"] < 200_000
    assert 10_000 < small[1][b"memory-bytes"] < 40_000
