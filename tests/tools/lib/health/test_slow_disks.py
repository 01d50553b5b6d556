"""Tests the finding that names a slow disk."""

import pytest

from tests.tools.lib.health.reported import findings

PRIMARY, REPLICA = "a" * 40, "b" * 40


@pytest.mark.parametrize(
    ("copy", "in_sync", "node_id", "effect"),
    [
        ("disk", REPLICA, PRIMARY, "a hand-over would leave too few"),
        (REPLICA, REPLICA, REPLICA, "too few other replicas remain"),
        (REPLICA, "", REPLICA, "out of the in-sync set"),
    ],
)
def test_the_finding_names_the_node_and_the_effect(copy, in_sync, node_id, effect):
    found = findings({"slow_copies": copy, "cluster_in_sync_ids": in_sync}, {}, {})
    (finding,) = (each for each in found if each.kind.code == "slow-disk")
    assert finding.nodes == (node_id,)
    assert effect in finding.text
