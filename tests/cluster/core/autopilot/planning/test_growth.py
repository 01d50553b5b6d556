"""Tests for the planner between one shard and many."""

import pytest

from starling.cluster.core.autopilot.planning.layout import first_layout
from starling.cluster.core.autopilot.planning.refusals import why_not_configurable, why_refused
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.autopilot_state import Change, ChangeKind, Shape
from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD, Spread
from tests.cluster.core.autopilot.planning.model import Model

CACHE = Spread((1,))


def one_shard(**fields):
    return Model("0 1 2", Shape(1, 2), spread=NONE_SPREAD, **fields)


def refusal(model, shape, spread=None):
    return why_refused(model.snapshot(), Change(ChangeKind.SHAPE, shape, spread=spread))


@pytest.mark.parametrize(
    ("text", "shape", "sizes", "fewest_voters", "reason"),
    [
        ("0 1 2 ; 3 4 5", Shape(3, 1), [2, 2, 2], 3, ""),
        ("0 1 2 ; 3 4 5", Shape(2, 2), [3, 3], 3, ""),
        ("0 1 2 ; 3", Shape(2, 1), [2, 2], 2, ""),
        ("0 1 2 ; 3 4", Shape(3, 1), [2, 2], 3, "needs 1 more node"),
        ("0 1 2", Shape(3, 1), [3], 3, "needs 3 more nodes"),
        ("0 1 2", Shape(3, 0), [1, 1, 1], 1, ""),
    ],
)
def test_growth_reuses_surplus_members_and_keeps_three_voters_if_it_can(
    text, shape, sizes, fewest_voters, reason
):
    model = Model(text, shape, spread=CACHE)
    assert model.run().reason == reason
    assert [len(each) for each in model.shards()] == sizes
    replay, voters = Model(text, shape), [3]
    for step in model.steps:
        replay.syncing.clear()
        replay.apply(step)
        voters.append(sum(map(len, replay.shards())))
    assert min(voters) == fewest_voters


def test_the_home_shard_never_retires():
    text = "0- 1- | 2 3 | 4 5 ; 6 7"
    for spread, first_source in ((ALL_SPREAD, {"0"}), (CACHE, {"2", "4"})):
        model = Model(text, Shape(2, 1), spread=spread)
        assert model.run().reason == ""
        assert next(each.node_id for each in model.steps if each.kind.name == "MOVE") in first_source


def test_one_shard_is_stable_only_once_all_databases_are_whole():
    model = Model("0 1 | 2 3 | 4 5", Shape(1, 2), spread=CACHE)
    assert model.run().reason == ""
    assert [shard[0].node_id for shard in model.shards()] == ["0"]
    assert model.snapshot().spread == NONE_SPREAD


@pytest.mark.parametrize(
    ("fields", "reason"),
    [
        ({}, "to become whole"),
        ({"is_migrating": True}, "slot migration on n3"),
        ({"knows_growth": False}, "n3 runs an older release"),
    ],
)
def test_databases_become_whole_only_when_every_member_is_ready(fields, reason):
    model = Model("0 1 2 ; 3", Shape(1, 2), spread=CACHE)
    model.set(3, **fields)
    assert reason in model.plan().reason
    assert model.plan().ends_spread == (not fields)


@pytest.mark.parametrize(
    ("text", "replicas", "expected", "warnings"),
    [
        ("0a 1b 2c ; 3a 4b 5c", 2, ["abc", "abc"], 0),
        ("0a 1a 2b | 3a 4b 5c ; 6c", 2, ["abc", "abc"], 0),
        ("0a 1a | 2b 3b ; 4a", 1, ["ab", "ab"], 2),
        ("0a 1b | 2a 3c ; 4d", 1, None, 0),
    ],
)
def test_two_shards_spread_their_voters_over_the_zones(text, replicas, expected, warnings):
    model = Model(text, Shape(2, replicas), spread=CACHE)
    result = model.run()
    assert (result.reason, len(result.warnings)) == ("", warnings)
    zones = ["".join(sorted(each)) for each in model.zones()]
    assert sorted("".join(zones)) == sorted("".join(expected or "abcd"))
    assert all(len({*each}) > 1 for each in zones)


@pytest.mark.parametrize(("zones", "replicas", "expected"), [("aaabbb", 1, "ab"), ("aaabbbccc", 2, "abc")])
def test_the_first_layout_of_two_shards(zones, replicas, expected):
    nodes = [Member(str(index), ordinal=index, zone=zone) for index, zone in enumerate(zones)]
    shards = first_layout(nodes, Shape(2, replicas))
    assert ["".join(sorted(zones[int(each)] for each in shard)) for shard in shards] == [expected] * 2


@pytest.mark.parametrize(
    ("shape", "spread", "expected"),
    [
        (Shape(1, 4), None, ""),
        (Shape(3, 1), CACHE, ""),
        (Shape(2, 1), ALL_SPREAD, ""),
        (Shape(3, 1), None, "`starling scale --shards 3 --spread DATABASES`"),
        (Shape(3, 1), NONE_SPREAD, "no database is spread"),
        (Shape(1, 2), CACHE, "needs at least two shards"),
        (Shape(3, 1), Spread((1, 16)), "not all nodes have database 16"),
    ],
)
def test_changes_of_one_shard(shape, spread, expected):
    found = refusal(one_shard(), shape, spread)
    assert expected in found if expected else not found


def test_growth_waits_for_the_coordinator_and_needs_the_new_release():
    assert refusal(one_shard(spread_obstacle="busy"), Shape(3, 1), CACHE) == "TRYAGAIN busy"
    model = one_shard()
    model.set(2, knows_growth=False)
    assert refusal(model, Shape(3, 1), CACHE) == "n2 runs an older release; upgrade all nodes first"
    assert refusal(model, Shape(1, 4)) == ""


def test_several_shards_keep_their_spread_databases():
    model = Model("0 1 | 2 3 | 4 5", spread=CACHE)
    assert refusal(model, Shape(4, 1), CACHE) == refusal(model, Shape(2, 1)) == ""
    assert "first run `starling scale --shards 1" in refusal(model, Shape(3, 1), ALL_SPREAD)
    model.set(5, knows_growth=False)
    assert "older release" in refusal(model, Shape(2, 1))
    assert refusal(model, Shape(4, 1)) == ""


def test_directives_never_change_the_spread_databases():
    assert "--spread" in why_not_configurable(one_shard().snapshot(), Shape(3, 1))
    grown = Model("0 1 | 2 3 | 4 5", spread=CACHE).snapshot()
    assert "`starling scale --shards 1`" in why_not_configurable(grown, Shape(1, 2))
    assert "must manage itself" in why_not_configurable(grown, Shape())
    assert why_not_configurable(grown, Shape(2, 1)) == ""
    restarting = Model("0! 1! | 2 3 | 4 5", spread=CACHE).snapshot()
    assert why_not_configurable(restarting, Shape(2, 1)) == "n0 is down"
