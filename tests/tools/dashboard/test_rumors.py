from __future__ import annotations

from typing import Any

import pytest

from starling.tools.dashboard.rumors import Rumors
from starling.tools.lib.live.monitor import NodeStatus
from starling.tools.lib.nodes.topology import Member
from tests.tools.lib.fake_cluster import HOST, FakeCluster


@pytest.fixture
def rumors(monkeypatch: pytest.MonkeyPatch) -> Rumors:
    monkeypatch.setattr("starling.tools.dashboard.rumors._SETTLING_S", 0)
    return Rumors()


def poll(rumors: Rumors, fake: FakeCluster, *ports: int) -> None:
    for port in ports:
        rumors.poll(NodeStatus((HOST, port)), fake.client((HOST, port)))


def x(primary_id=None, slots=0, *flags):
    """Returns a member list with the node "x"."""
    return [Member("x", (HOST, 7000), 0, frozenset(flags), primary_id, 0, set(range(slots)))]


def test_path_of_a_rumor_is_reconstructed(fake, rumors) -> None:
    a, b, c = (fake.nodes[port].id for port in (1, 2, 3))
    fail = {"rumor": "fail", "node": "dead", "version": 7}
    fake.nodes[2].rumors = [{"id": 5, "time": 1004, **fail, "from": a}]
    fake.nodes[1].rumors = [{"id": 9, "time": 1000, **fail}]
    poll(rumors, fake, 1, 2, 3)
    fake.nodes[3].rumors = [{"id": 1, "time": 1009, **fail, "from": b}]
    poll(rumors, fake, 1, 2, 3)
    assert rumors.to_json({"dead": "7000"}, 3, []) == [
        {
            "key": "fail dead 7",
            "kind": "fail",
            "text": "7000 is dead",
            "time": 1000,
            "alive": 3,
            "tellings": [(a, "", 0), (b, a, 4), (c, b, 9)],
            "is_outdated": False,
        }
    ]


def test_a_sender_counts_as_reached_without_its_own_report(fake, rumors) -> None:
    a, b = fake.nodes[1].id, fake.nodes[2].id
    fake.nodes[2].rumors = [{"id": 5, "time": 1004, "rumor": "fail", "node": "x", "version": 7, "from": a}]
    poll(rumors, fake, 1, 2)
    assert rumors.to_json({}, 2, [])[0]["tellings"] == [(a, "", 0), (b, a, 0)]


def test_each_poll_resumes_after_the_nodes_last_rumor(fake, rumors) -> None:
    fake.nodes[1].rumors = [{"id": 5, "time": 1, "rumor": "member", "node": "x", "version": 1}]
    poll(rumors, fake, 1, 1)
    assert [line for _, line in fake.log if "RUMORS" in line] == ["CLUSTER RUMORS 0", "CLUSTER RUMORS 5"]


def test_node_without_cluster_rumors_is_queried_only_once(fake, rumors) -> None:
    fake.fail_once = {(1, "CLUSTER RUMORS"): "ERR unknown subcommand 'RUMORS'"}
    poll(rumors, fake, 1, 1)
    assert fake.sent("CLUSTER RUMORS") == [1]


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"rumor": "doubt"}, "7000 is suspected (PFAIL)"),
        ({"rumor": "claim", "primary": "y"}, "7000 is a replica of y"),
        ({"rumor": "claim", "slots": 5}, "7000 owns 5 slots"),
        ({"rumor": "member"}, "7000 is alive"),
    ],
)
def test_rumor_descriptions(fake, rumors, fields: dict[str, Any], text: str) -> None:
    fake.nodes[1].rumors = [{"id": 1, "time": 1, "node": "x", "version": 1, **fields}]
    poll(rumors, fake, 1)
    assert (
        rumors.to_json({"x": "7000"}, 3, x(fields.get("primary"), fields.get("slots", 0)))[0]["text"] == text
    )


def test_only_the_latest_non_redundant_rumors_about_a_node_are_shown(fake, rumors) -> None:
    common = {"node": "x", "time": 1}
    fake.nodes[1].rumors = [
        {"id": 1, "rumor": "member", "version": 1, **common},
        {"id": 2, "rumor": "member", "version": 2, **common},
        {"id": 3, "rumor": "claim", "version": 2, "slots": 1, **common},
        {"id": 4, "rumor": "claim", "version": 3, "slots": 2, **common},
    ]
    poll(rumors, fake, 1)
    assert [rumor["key"] for rumor in rumors.to_json({}, 3, x(slots=2))] == ["member x 1", "claim x 3"]


def test_alive_count_is_fixed_when_the_rumor_is_first_shown(fake, rumors) -> None:
    fake.nodes[1].rumors = [{"id": 1, "time": 1, "rumor": "member", "node": "x", "version": 1}]
    poll(rumors, fake, 1)
    assert [rumors.to_json({}, alive, [])[0]["alive"] for alive in (2, 3)] == [2, 2]


def test_only_the_20_latest_rumors_are_shown(fake, rumors) -> None:
    common = {"rumor": "member", "version": 1}
    fake.nodes[1].rumors = [{"id": at, "time": at, "node": str(at), **common} for at in range(1, 100)]
    poll(rumors, fake, 1)
    assert [rumor["time"] for rumor in rumors.to_json({}, 3, [])] == list(range(80, 100))


def test_a_former_role_is_hidden_and_a_former_failure_is_marked(fake, rumors) -> None:
    fake.nodes[1].rumors = [
        {"id": 1, "time": 1, "node": "x", "rumor": "claim", "version": 2, "slots": 5},
        {"id": 2, "time": 2, "node": "x", "rumor": "claim", "version": 1, "primary": "y"},
        {"id": 3, "time": 3, "node": "x", "rumor": "fail", "version": 1},
    ]
    poll(rumors, fake, 1)

    def shown(members):
        return [(each["text"], each["is_outdated"]) for each in rumors.to_json({}, 3, members)]

    assert shown(x(None, 5)) == [("x owns 5 slots", False), ("x is dead", True)]
    assert shown(x(None, 0, "fail")) == [("x is dead", False)]
