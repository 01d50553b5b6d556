"""Tests for how `starling check --data` finds the shards."""

from types import SimpleNamespace

from starling.tools.admin.data_check.shards import find_shards
from starling.tools.lib.nodes.layout import Shard
from starling.tools.lib.nodes.topology import Member


def test_a_dead_primary_is_a_shard_only_until_its_successor_claims_its_slots():
    dead = Member("a", ("a", 1), 0, frozenset({"master", "fail"}), None, 1, {0})
    replica = Member("b", ("b", 1), 0, frozenset({"slave"}), "a", 1)
    cluster = SimpleNamespace(members=[replica], absent={"a": dead}, is_standalone=False)
    assert find_shards(cluster) == [Shard(dead.address, [replica.address])]
    cluster.members = [Member("b", ("b", 1), 0, frozenset({"master"}), None, 2, {0})]
    assert find_shards(cluster) == [Shard(replica.address, [])]
