"""Tests for the digests of `starling check --data`."""

import pytest

from starling.cluster.store import data_summary
from starling.cluster.store.data_summary import DataSummary
from starling.protocol.data_check import BUCKETS
from tests.cluster.commands.preparing import prepared

STREAM = "XADD k 1 f v; XADD k 2 f v; XGROUP CREATE k g 0; XREADGROUP GROUP g c COUNT 1 STREAMS k >"


def data(script):
    """Returns the data that the commands leave after one second."""
    local = prepared(*filter(None, script.split("; ")))
    return DataSummary(local.server.databases, {}, local.now_ms + 1000)


def are_equal(one, other):
    return b"".join(data(one).summary()) == b"".join(data(other).summary())


@pytest.mark.parametrize(
    ("common", "change"),
    [
        ("SET k a", "SET k b"),
        ("SET k a", "RENAME k l"),
        ("SET k a", "MOVE k 1"),
        ("SET k a", "DEL k; RPUSH k a"),
        ("SET k a PX 5000", "PEXPIRE k 5001"),
        ("RPUSH k a b", "LMOVE k k LEFT RIGHT"),
        ("RPUSH k a bc", "LSET k 0 ab; LSET k 1 c"),
        ("SADD k a", "SADD k b"),
        ("ZADD k 1 a", "ZADD k 1.0000000000000002 a"),
        ("HSET k a 1 b 2", "HSET k a 2 b 1"),
        ("HSET k a 1; HPEXPIRE k 5000 FIELDS 1 a", "HPEXPIRE k 5001 FIELDS 1 a"),
        ("PFADD k a", "PFADD k b"),
        (STREAM, "XDEL k 2"),
        (STREAM, "XSETID k 9"),
        (STREAM, "XREADGROUP GROUP g c STREAMS k 0"),
        (STREAM, "XACK k g 1"),
        (STREAM, "XGROUP SETID k g 2"),
        (STREAM, "XGROUP CREATE k h 0"),
        (STREAM, "XGROUP CREATECONSUMER k g d"),
        (f"{STREAM}; XGROUP CREATECONSUMER k g d", "XCLAIM k g d 0 1 JUSTID"),
    ],
)
def test_a_change_is_seen(common, change):
    assert not are_equal(common, f"{common}; {change}")


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("SET k ab", "SET k a; APPEND k b"),
        ("SET k a PX 500", ""),
        ("HSET k a 1; HPEXPIRE k 500 FIELDS 1 a", ""),
        ("HSET k a 1 b 2; HPEXPIRE k 500 FIELDS 1 a", "HSET k b 2"),
        ("HSET k a 1 b 2", "CONFIG SET hash-max-listpack-entries 0; HSET k b 2 a 1"),
        ("SADD k 1 2", "SADD k x 2 1; SREM k x"),
        ("ZADD k -0 a", "CONFIG SET zset-max-listpack-entries 0; ZADD k -0 a"),
        ("PFADD k a; PFCOUNT k", "CONFIG SET hll-sparse-max-bytes 0; PFADD k a"),
        (STREAM, f"CONFIG SET stream-node-max-entries 1; {STREAM}; XCLAIM k g c 0 1 IDLE 9 JUSTID"),
    ],
)
def test_correct_copies_are_equal(one, other):
    assert are_equal(one, other)


def test_a_listing_is_bounded(monkeypatch):
    monkeypatch.setattr(data_summary, "LISTED_KEYS_MAX", 2)
    assert len(b"".join(data(f"SET {'k' * 100_000} v").listing(range(BUCKETS)))) < 300
    with pytest.raises(ValueError, match="more than 2 keys"):
        list(data("MSET a 1 b 2 c 3").listing(range(BUCKETS)))
