"""Tests for the INFO counters of requests that a sharded cluster would refuse."""

import pytest

from tests.cluster.node.simulated import info_fields
from tests.support.local import Local


def script(*keys):
    return "".join(f"redis.call('GET','{key}');" for key in keys)


def counts(local):
    fields = info_fields(local.raw("INFO", "stats"))
    return int(fields["cross_slot_requests"]), int(fields["other_database_requests"])


@pytest.mark.parametrize("unsharded", [False, True])
@pytest.mark.parametrize(
    ("lines", "cross_slot", "other_database"),
    [
        ("GET a | SET b 1 | MGET {t}a {t}b | SELECT 0 | COPY a {a}2 DB 0", 0, 0),
        ("MGET a b | GET a | PING", 1, 0),
        ("MSET a 1 b 2 | ZUNIONSTORE z 1 y | XREAD STREAMS x y 0 0", 3, 0),
        ("MULTI | SET {t}a 1 | SET {t}b 1 | EXEC", 0, 0),
        ("MULTI | SET a 1 | SET b 1 | MGET a b | EXEC | GET a", 1, 0),
        ("MULTI | SET a 1 | PING | SET b 1 | EXEC", 1, 0),
        ("MULTI | MGET a b | DISCARD", 0, 0),
        ("WATCH a | MULTI | SET b 1 | EXEC", 1, 0),
        ("WATCH a | MULTI | SET a 1 | EXEC", 0, 0),
        (f"EVAL {script('a', 'a')} 1 a | EVAL {script('b')} 0", 0, 0),
        (f"EVAL {script('b')} 1 a | EVAL {script('a', 'b', 'c')} 0 | EVAL {script('a', 'b')} 2 a b", 3, 0),
        ("SORT ids BY w:* GET n:* | SORT {t}ids BY {t}w:* GET # | SORT ids BY nosort", 1, 0),
        ("SELECT 1 | MOVE a 0 | SWAPDB 0 1 | COPY a a DB 2", 0, 4),
    ],
)
def test_each_request_counts_once(unsharded, lines, cross_slot, other_database):
    local = Local(unsharded=unsharded)
    for _ in ("slow path", "fast path"):
        for line in lines.split("|"):
            assert not local.raw(*line.split()).startswith(b"-")
        assert counts(local) == (cross_slot, other_database)
        local.call("CONFIG", "RESETSTAT")


def test_a_sharded_cluster_counts_nothing_because_it_refuses():
    local = Local(cluster=True)
    for line in ("MGET a b", "SELECT 1", "SORT ids BY w:*"):
        assert local.raw(*line.split()).startswith(b"-")
    assert counts(local) == (0, 0)
