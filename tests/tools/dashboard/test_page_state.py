from __future__ import annotations

import pytest

from starling.tools.dashboard.page_state import PageState
from tests.support.waiting import until
from tests.tools.lib.fake_cluster import HOST
from tests.tools.lib.live.helpers import four_nodes
from tests.tools.lib.live.managed import ManagedCluster


@pytest.fixture
def watch(request):
    """Returns a function that polls a fake cluster until the test ends."""

    def start(fake):
        page_state = PageState((HOST, 1), fake.client)
        request.addfinalizer(page_state.monitor.stop)
        return page_state

    return start


def test_parts_describe_the_cluster(watch) -> None:
    fake = four_nodes()
    fake.nodes[2].flags.add("fail")
    fake.add_event(1, 1000, "fail", node=fake.nodes[2].id)
    page_state = watch(fake)
    monitor = page_state.monitor
    until(
        "the first polls",
        lambda: all(monitor.of(member).fields for member in monitor.members) and bool(monitor.events),
    )
    found = page_state.parts()
    assert (found["cluster"]["state"], found["cluster"]["tells"]) == ("ok", True)
    assert [(one["name"], one["state"], one["slots"]) for one in found["cluster"]["nodes"]] == [
        ("1", "ok", [(0, 5460)]),
        ("2", "FAIL", [(5461, 10922)]),
        ("3", "ok", [(10923, 16383)]),
        ("4", "ok", []),
    ]
    assert found["cluster"]["nodes"][3]["primary"] == fake.nodes[1].id
    assert found["figures"][fake.nodes[4].id] == {
        "requests": 4000,
        "memory_bytes": 4 << 20,
        "keys": 0,
        "lag_bytes": 3000,
    }
    assert found["curves"]["requests"].keys() == {fake.nodes[port].id for port in (1, 2, 3)}
    assert found["events"] == [{"time": 1000, "event": "fail", "seen": 1, "text": "2 is FAIL"}]
    assert found["moves"] == found["rumors"] == []
    assert found["autopilot"] is None


def test_state_is_silent_once_the_last_node_dies(watch) -> None:
    fake = four_nodes()
    page_state = watch(fake)
    for port in (1, 2, 3):
        fake.nodes[port].is_down = True
    until("the state ok", lambda: page_state.parts()["cluster"]["state"] == "ok")
    fake.nodes[4].is_down = True
    until("the state silent", lambda: page_state.parts()["cluster"]["state"] == "silent")


def test_nodes_are_drawn_beside_their_primary_or_successor(watch) -> None:
    fake = four_nodes()
    a, b = fake.nodes[2], fake.nodes[3]
    b.slots |= a.slots
    a.slots = set()
    fake.add_event(1, 1000, "slots", node=b.id, slots=[5461, 10922], **{"from": a.id})
    page_state = watch(fake)
    until("an event", lambda: bool(page_state.monitor.events))
    found = {one["name"]: one["beside"] for one in page_state.parts()["cluster"]["nodes"]}
    one = fake.nodes[1].id
    assert found == {"1": one, "2": b.id, "3": b.id, "4": one}


def test_a_node_that_was_removed_earlier_is_named_by_its_address(watch) -> None:
    fake = four_nodes()
    fake.add_event(1, 1000, "fail", node="a" * 40)
    fake.add_event(1, 2000, "forgotten", node="a" * 40, address=f"{HOST}:9")
    fake.add_event(1, 3000, "forgotten", node="b" * 40, address="10.0.0.7:1")
    page_state = watch(fake)
    until("three events", lambda: len(page_state.monitor.events) == 3)
    texts = [event["text"] for event in page_state.parts()["events"]]
    assert texts == ["9 is FAIL", "9 was removed (CLUSTER FORGET)", "10.0.0.7:1 was removed (CLUSTER FORGET)"]


def test_a_self_managing_cluster_has_an_autopilot_part_and_marked_nodes(watch) -> None:
    fake = ManagedCluster()
    fake.status |= {"state": "working", "step": {"text": "attach 5 to 3"}}
    fake.nodes[5].primary_id = fake.nodes[6].id
    page_state = watch(fake)
    until("the autopilot's status", lambda: page_state.parts()["autopilot"] is not None)
    found = page_state.parts()
    assert (found["autopilot"]["tone"], found["autopilot"]["activity"]) == ("busy", "attach 5 to 3")
    nodes = found["cluster"]["nodes"]
    assert [one["name"] for one in nodes if one["is_coordinator"]] == ["2"]
    assert [one["name"] for one in nodes if one["is_drained"]] == ["4", "6"]
    # A primary without slots that has a replica is a new shard, and no spare.
    assert not any(one["is_spare"] for one in nodes)
    assert nodes[4]["beside"] == nodes[5]["beside"] == fake.nodes[6].id


def test_nodes_have_their_announced_names(watch) -> None:
    fake = ManagedCluster().announce("db-{}.example")
    fake.add_event(1, 1000, "fail", node=fake.nodes[2].id)
    page_state = watch(fake)
    until("the first polls", lambda: bool(page_state.monitor.events and page_state.monitor.autopilot))
    found = page_state.parts()
    assert found["events"][0]["text"] == "db-2.example:7000 is FAIL"
    assert dict(found["autopilot"]["facts"])["coordinator"] == "db-2.example:7000"
    node = found["cluster"]["nodes"][1]
    assert (node["title"], node["name"], node["address"]) == ("db-2.example:7000", "db-2", f"{HOST}:2")
