"""Tests for the layout with which a cluster is founded."""

from random import Random

import pytest

from starling.cluster.core.autopilot.planning.layout import first_layout
from starling.cluster.core.autopilot.snapshot import Member
from starling.protocol.gossip.autopilot_state import Shape
from tests.cluster.core.autopilot.planning.zones import can_be_safe, is_safe


def lay_out(zones, shape):
    """The layout as ordinals, of nodes whose ordinals are the indexes of `zones`."""
    nodes = [Member(str(ordinal), zone=zone, ordinal=ordinal) for ordinal, zone in enumerate(zones)]
    return [[int(node_id) for node_id in shard] for shard in first_layout(nodes[::-1], shape)]


@pytest.mark.parametrize(
    ("zones", "shape", "expected"),
    [
        ([""] * 8, Shape(3, 1), [[0, 3], [1, 4], [2, 5]]),
        ("aabbcc", Shape(3, 1), [[0, 3], [2, 5], [4, 1]]),
        ("aabbc", Shape(3, 0), [[0], [2], [4]]),
        ("aabbc", Shape(3, 0, nodes=4), [[0], [1], [2]]),
    ],
)
def test_the_lowest_ordinals_are_used_where_zones_allow(zones, shape, expected):
    assert lay_out(zones, shape) == expected


def test_too_few_nodes_are_an_error():
    with pytest.raises(ValueError, match="needs 6 nodes, but there are 5"):
        lay_out("abcab", Shape(3, 1))


def test_three_members_get_three_zones():
    zones = "abc" * 333
    assert all({zones[node] for node in shard} == set("abc") for shard in lay_out(zones, Shape(333, 2)))


def test_the_layout_is_safe_whenever_one_can_be():
    random = Random(1)
    for _ in range(600):
        shape = Shape(random.randint(3, 6), random.randint(0, 2))
        zones = random.choices(random.choice(["abc", "aabc", "aaabbcd"]), k=shape.size + random.randint(0, 3))
        layout = lay_out(zones, shape)
        seated = {node for shard in layout for node in shard}
        assert len(seated) == shape.size
        assert is_safe([[zones[node] for node in shard] for shard in layout]) == can_be_safe(zones, shape)
        if can_be_safe(zones[: shape.size], shape):
            assert seated == set(range(shape.size))
