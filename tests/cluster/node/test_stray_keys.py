from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from starling.tools.admin.client import Client
from starling.tools.admin.form import view
from starling.tools.admin.waiting import wait_until
from starling.tools.up.local import HOST
from tests.e2e.cluster import RunningCluster

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("e2e")]

SLOT, OTHER_SLOT = 4748, 3300
KEYS = [f"{{t2}}{number}" for number in range(10)]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[RunningCluster]:
    """The second primary has imported seven of the first one's ten keys."""
    running = RunningCluster(tmp_path, 3, 1)
    source, target = ends(running)
    source.call_all([("SET", key, "v") for key in KEYS])
    target.call("CLUSTER", "SETSLOT", SLOT, "IMPORTING", view(source)[0].id)
    source.call("MIGRATE", HOST, running.port + 1, "", 0, 5000, "KEYS", *KEYS[:7])
    yield running
    running.stop()


def ends(cluster: RunningCluster) -> tuple[Client, Client]:
    return cluster.client(cluster.port), cluster.client(cluster.port + 1)


def test_what_a_primary_was_importing_is_found_at_its_successor(cluster: RunningCluster) -> None:
    cluster.terminate(cluster.port + 1)
    cluster.restart(cluster.port + 1)
    wait_until("the nodes to agree", lambda: "" if cluster.health().agreed else "not yet", 30)
    assert cluster.health().open_slots.keys() == {SLOT}
    cluster.starling("fix", f"{HOST}:{cluster.port}")
    (owner,) = [member for member in cluster.primaries() if SLOT in member.slots]
    assert cluster.client(owner.address[1]).call("EXISTS", *KEYS) == len(KEYS)


@pytest.mark.parametrize("word", ["IMPORTING", "NODE"])
def test_keys_of_a_lost_slot_go_unless_a_tool_comes_for_them(cluster: RunningCluster, word: str) -> None:
    source, target = ends(cluster)
    source.call("SET", "b", "of the other slot")
    target_id = view(target)[0].id
    target.call_all([("CLUSTER", "SETSLOT", slot, "NODE", target_id) for slot in (SLOT, OTHER_SLOT)])
    wait_until("the news", lambda: "not yet" if SLOT in view(source)[0].slots else "", 30)
    source.call("CLUSTER", "SETSLOT", SLOT, word, target_id)
    wait_until("keys to go", lambda: "not yet" * source.call("CLUSTER", "COUNTKEYSINSLOT", OTHER_SLOT), 30)
    assert source.call("CLUSTER", "COUNTKEYSINSLOT", SLOT) == 3
