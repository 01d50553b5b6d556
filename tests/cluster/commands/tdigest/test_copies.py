"""All copies of a t-digest give the same answers, whichever of them is read or saved."""

import pytest

from starling.protocol.resp.types import OK
from tests.support.local import Local
from tests.support.types.tdigest import KEYS, Requests, fields_of, payload

pytestmark = pytest.mark.both_builds

WRITES = {b"TDIGEST.CREATE", b"TDIGEST.ADD", b"TDIGEST.MERGE", b"TDIGEST.RESET", b"DEL"}


def state(node, key):
    reads = [
        ("DUMP",),
        ("TDIGEST.INFO",),
        ("TDIGEST.QUANTILE", 0, "0.1", "0.5", "0.9"),
        ("TDIGEST.CDF", 2, 5),
    ]
    return [node.raw(name, key, *args) for name, *args in reads], node.call("DEBUG", "DIGEST-VALUE", key)


@pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.slow) for seed in (1, 2, 3))])
def test_reads_and_reloads_change_no_later_answer(seed):
    """One node is never read, one gets all reads, and one is reloaded in the middle of its buffers."""
    requests, unread, read, reloaded = Requests(seed), Local(), Local(), Local()
    for _ in range(600 if seed else 150):
        argv = requests.request()
        assert read.raw(*argv) == reloaded.raw(*argv), argv
        if argv[0] in WRITES:
            unread.call(*argv)
        key = requests.choice(KEYS)
        if saved := reloaded.call("DUMP", key):
            assert reloaded.call("RESTORE", key, 0, saved, "REPLACE") == OK
    assert read.written == unread.written
    for key in KEYS:
        assert state(unread, key) == state(read, key) == state(reloaded, key)


def test_a_copy_is_independent(local):
    local.call("TDIGEST.CREATE", "a", "COMPRESSION", 1)
    local.call("TDIGEST.ADD", "a", *range(20, 0, -1))
    local.call("COPY", "a", "b")
    before = state(local, "a")
    local.call("TDIGEST.ADD", "a", 7)
    assert state(local, "b") == before != state(local, "a")


def test_a_merge_leaves_its_sources_alone(local):
    local.call("TDIGEST.CREATE", "a", "COMPRESSION", 5)
    local.call("TDIGEST.ADD", "a", *range(30))
    before = state(local, "a")
    local.events.clear()
    assert local.call("TDIGEST.MERGE", "b", 2, "a", "a") == OK
    assert state(local, "a") == before and local.events == [(b"b", b"tdigest.merge", 1)]


def test_a_replica_of_redis_keeps_inexact_counts_the_same_across_a_reload(replica):
    replica.call("RESTORE", "a", 0, payload(fields_of(2, [(1, 1), (2, 2**60), (3, 2**55 + 8), (4, 1)])))
    replica.call("COPY", "a", "b")
    for step in range(30):
        for key in "ab":
            assert replica.call("TDIGEST.ADD", key, *[step % 7] * 50) == OK
        replica.call("RESTORE", "b", 0, replica.call("DUMP", "b"), "REPLACE")
        assert state(replica, "a") == state(replica, "b")
