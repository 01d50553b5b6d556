from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.tools.lib.client.connection import Client
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.nodes.topology import view
from tests.e2e.cluster import RunningCluster
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

SLOT, OTHER_SLOT = 4748, 3300
KEYS = [f"{{t2}}{number}" for number in range(10)]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RunningCluster]:
    """A real cluster in which the second primary has imported seven of the first primary's ten keys."""
    with RunningCluster(tmp_path, 3, 1) as running:
        source, target = source_and_target(running)
        source.call_all([("SET", key, "v") for key in KEYS])
        target.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", view(source)[0].id)
        source.call("MIGRATE", HOST, running.port + 1, "", 0, 5000, "KEYS", *KEYS[:7])
        yield running


def source_and_target(cluster: RunningCluster) -> tuple[Client, Client]:
    return cluster.client(cluster.port), cluster.client(cluster.port + 1)


def test_an_import_in_progress_can_be_fixed_after_the_target_fails_over(cluster: RunningCluster) -> None:
    cluster.terminate(cluster.port + 1)
    cluster.restart(cluster.port + 1)
    until("the nodes to agree", lambda: cluster.health().agreed)
    assert cluster.health().open_slots.keys() == {SLOT}
    cluster.starling("fix", f"{HOST}:{cluster.port}")
    (owner,) = [member for member in cluster.primaries() if SLOT in member.slots]
    assert cluster.client(owner.address[1]).call("EXISTS", *KEYS) == len(KEYS)


@pytest.mark.parametrize("action", ["IMPORTING", "NODE"])
def test_keys_of_a_lost_slot_are_deleted_unless_setslot_reopens_it(
    cluster: RunningCluster, action: str
) -> None:
    source, target = source_and_target(cluster)
    source.call("SET", "b", "of the other slot")
    target_id = view(target)[0].id
    target.call_all([("CLUSTER", "SETSLOT", slot, "NODE", target_id) for slot in (SLOT, OTHER_SLOT)])
    until("the source to learn the new owner", lambda: SLOT not in view(source)[0].slots)
    source.call("CLUSTER", "SETSLOT", SLOT, action, target_id)
    wait_until(
        "the keys to be deleted",
        lambda: "not yet" * source.call("CLUSTER", "COUNTKEYSINSLOT", OTHER_SLOT),
        30,
    )
    assert source.call("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 3
