"""Tests for the changes that the planner refuses."""

import pytest

from starling.cluster.core.autopilot.planning.refusals import why_refused
from starling.cluster.core.autopilot.snapshot import Policy
from starling.protocol.gossip.autopilot_state import Change, ChangeKind, Shape
from starling.protocol.gossip.usage import Usage
from tests.cluster.core.autopilot.planning.model import Model

CLUSTER = "0 4 | 1 5 | 2 6 | 3 7"


def reshape(model, shape):
    return why_refused(model.snapshot(), Change(ChangeKind.SHAPE, shape))


@pytest.mark.parametrize(
    ("shape", "expected"),
    [
        (Shape(3, 1, 6), ""),
        (Shape(16384, 64), ""),
        (Shape(2, 1), ""),
        (Shape(1, 2), ""),
        (Shape(16385, 1), "a cluster has at most 16384 shards, one for each slot"),
        (Shape(3, 65), "a shard has at most 64 replicas"),
        (Shape(3, 0), "cluster-write-acks is 1, so the number of replicas cannot be 0"),
        (Shape(3, 1, 5), "3 shards of 2 nodes each need 6 nodes, not 5"),
    ],
)
def test_shapes(shape, expected):
    assert reshape(Model(CLUSTER, policy=Policy(write_acks=1)), shape) == expected


def test_the_number_of_nodes_needs_ordinals():
    model = Model(CLUSTER)
    for node_id in model.members:
        model.set(node_id, ordinal=-1)
    assert "cluster-ordinal" in reshape(model, Shape(3, 1, 6))


@pytest.mark.parametrize(("megabytes", "is_refused"), [(50, False), (70, True)])
def test_the_data_must_fit_into_fewer_shards(megabytes, is_refused):
    model = Model(CLUSTER)
    for node_id in model.members:
        size = megabytes << 20
        model.set(node_id, usage=Usage(keys=1000, data_bytes=size, used_bytes=size, maxmemory=100 << 20))
    assert ("maxmemory" in reshape(model, Shape(3, 1))) == is_refused
    assert not reshape(model, Shape(5, 1))


@pytest.mark.parametrize(
    ("kind", "node_id", "expected"),
    [
        (ChangeKind.DRAIN, "0", ""),
        (ChangeKind.DRAIN, "gone", "unknown node gone"),
        (ChangeKind.UNDRAIN, "gone", ""),
        (ChangeKind.UNDRAIN, "9", "unknown node 9"),
        (ChangeKind.PAUSE, "", ""),
    ],
)
def test_node_ids(kind, node_id, expected):
    model = Model(CLUSTER)
    model.drained.add("gone")
    assert why_refused(model.snapshot(), Change(kind, node_id=node_id)) == expected
