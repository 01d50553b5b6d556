"""Tests for the planner's zones in an unsharded cluster."""

import pytest

from starling.cluster.core.autopilot.planning.layout import first_layout
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.autopilot_state import Shape
from tests.cluster.core.autopilot.planning.model import Model


@pytest.mark.parametrize(
    ("zones", "replicas", "expected"),
    [("aabbcc", 2, "abc"), ("aaab", 2, "aab"), ("aaaabbbc", 4, "aabbc"), ("aaa", 2, "aaa")],
)
def test_the_first_voters_are_spread_over_the_zones(zones, replicas, expected):
    nodes = [Member(str(index), ordinal=index, zone=zone) for index, zone in enumerate(zones)]
    (shard,) = first_layout(nodes, Shape(1, replicas))
    assert "".join(sorted(zones[int(each)] for each in shard)) == expected


@pytest.mark.parametrize(
    ("text", "replicas", "expected", "warning"),
    [
        ("0a 1b 2c ; 3a", 2, "abc", ""),
        ("0a 1a 2b ; 3b 4c", 2, "abc", ""),
        ("0a 1a 2a ; 3b 4c", 2, "abc", ""),
        ("0a 1b 2c!! ; 3a 4b 5c", 2, "abc", ""),
        ("0a- 1b 2c ; 3b 4a", 2, "abc", ""),
        ("0a 1b 2c ; 3a 4a 5b", 4, "aabbc", ""),
        ("0a 1a 2b 3b 4c", 2, "abc", ""),
        ("0a 1a 2b ; 3b", 2, "aab", "zone a has 2 of 3 voters; without it, the rest is no majority"),
        ("0a 1b 2c", 1, "ab", "the shape has 2 voters, but a failover needs 3"),
    ],
)
def test_no_zone_keeps_half_of_the_voters_if_a_spare_can_help(text, replicas, expected, warning):
    model = Model(text, Shape(1, replicas))
    result = model.run()
    assert "".join(sorted(model.zones()[0])) == expected
    assert (result.reason, "".join(result.warnings)) == ("", warning)
