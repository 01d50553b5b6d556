"""The keys of CMS.MERGE, and counts that overflow."""

import pytest

from starling.protocol.resp.types import OK

pytestmark = pytest.mark.both_builds

INT64_MAX = (1 << 63) - 1


@pytest.fixture(autouse=True)
def sketches(local):
    for count, key in enumerate(("a", "b", "weights"), 1):
        local.call("CMS.INITBYDIM", key, 700, 3)
        local.call("CMS.INCRBY", key, "x", count)


def test_the_keys_of_a_merge(local):
    keys = local.call("COMMAND", "GETKEYS", "CMS.MERGE", "a", 2, "b", "c", "WEIGHTS", 1, 2)
    assert keys == [b"a", b"b", b"c"]
    assert local.call("CMS.MERGE", "a", 3, "a", "weights", "a", "WEIGHTS", 1, 10, 100) == OK
    assert local.call("CMS.QUERY", "a", "x") == [131]


def test_a_merge_needs_permission_to_read_its_sources(local):
    local.call("ACL", "SETUSER", "ann", "on", "nopass", "+@cms", "~a", "%R~b")
    local.call("AUTH", "ann", "any")
    assert local.call("CMS.MERGE", "a", 1, "b") == OK
    assert local.call("CMS.MERGE", "b", 1, "a").startswith(b"NOPERM")
    assert local.call("CMS.MERGE", "a", 1, "weights").startswith(b"NOPERM")
    for count in ("x", 0, 2):  # Such a request has no keys for the ACL check, so it must reveal nothing.
        assert local.call("CMS.MERGE", "weights", count, "b") == local.call("CMS.MERGE", "no", count, "b")


@pytest.mark.parametrize("weights", [(1 << 32, 0), (1, -1), (INT64_MAX, INT64_MAX), (-INT64_MAX - 1, 0)])
def test_a_merge_that_overflows_changes_nothing(local, weights):
    before = local.call("DUMP", "a")
    assert local.call("CMS.MERGE", "a", 2, "a", "b", "WEIGHTS", *weights) == b"CMS: MERGE overflow"
    assert local.call("DUMP", "a") == before


def test_large_weights_may_cancel_out(local):
    assert local.call("CMS.MERGE", "a", 2, "a", "b", "WEIGHTS", INT64_MAX, -(INT64_MAX // 2)) == OK
    assert local.call("CMS.QUERY", "a", "x") == [1]


def test_the_total_stays_at_its_maximum(local):
    assert local.call("CMS.INCRBY", "a", "x", INT64_MAX, "x", INT64_MAX) == [b"CMS: INCRBY overflow"] * 2
    assert local.call("CMS.QUERY", "a", "x") == [(1 << 32) - 1]
    assert local.call("CMS.INFO", "a")[-1] == INT64_MAX


@pytest.mark.parametrize(("probability", "depth"), [("0.999999999", b"1"), ("1e-300", b"997")])
def test_extreme_probabilities_give_a_depth_that_the_replicas_are_sent(local, probability, depth):
    assert local.call("CMS.INITBYPROB", "k", "0.5", probability) == OK
    assert local.written[-1] == [b"CMS.INITBYDIM", b"k", b"4", depth]
