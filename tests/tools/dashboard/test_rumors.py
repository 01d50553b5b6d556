from __future__ import annotations

from typing import Any

import pytest

from starling.tools.dashboard.rumors import Rumors
from starling.tools.live.monitor import NodeStatus
from tests.tools.admin.fake_cluster import HOST, FakeCluster, three_primaries


@pytest.fixture(autouse=True)
def settled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("starling.tools.dashboard.rumors._SETTLING_S", 0)


def ask(rumors: Rumors, fake: FakeCluster, *ports: int) -> None:
    for port in ports:
        rumors.poll(NodeStatus((HOST, port)), fake.client((HOST, port)))


def test_the_way_of_a_rumor_is_put_together() -> None:
    fake, rumors = three_primaries(), Rumors()
    a, b, c = (fake.nodes[port].id for port in (1, 2, 3))
    fail = {"rumor": "fail", "node": "dead", "version": 7}
    fake.nodes[2].rumors = [{"id": 5, "time": 1004, **fail, "from": a}]
    fake.nodes[1].rumors = [{"id": 9, "time": 1000, **fail}]
    ask(rumors, fake, 1, 2, 3)
    fake.nodes[3].rumors = [{"id": 1, "time": 1009, **fail, "from": b}]
    ask(rumors, fake, 1, 2, 3)
    assert rumors.to_json({"dead": "7000"}, 3) == [
        {
            "key": "fail dead 7",
            "kind": "fail",
            "text": "7000 is dead",
            "time": 1000,
            "alive": 3,
            "tellings": [(a, "", 0), (b, a, 4), (c, b, 9)],
        }
    ]


def test_each_is_read_on_from_where_it_was_left() -> None:
    fake, rumors = three_primaries(), Rumors()
    fake.nodes[1].rumors = [{"id": 5, "time": 1, "rumor": "member", "node": "x", "version": 1}]
    ask(rumors, fake, 1, 1)
    assert [line for _, line in fake.log if "RUMORS" in line] == ["CLUSTER RUMORS 0", "CLUSTER RUMORS 5"]


def test_a_redis_server_is_asked_once() -> None:
    fake, rumors = three_primaries(), Rumors()
    fake.fail_once = {(1, "CLUSTER RUMORS"): "ERR unknown subcommand 'RUMORS'"}
    ask(rumors, fake, 1, 1)
    assert fake.sent("CLUSTER RUMORS") == [1]


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ({"rumor": "doubt"}, "7000 does not answer me"),
        ({"rumor": "claim", "primary": "y"}, "7000 is a replica of y"),
        ({"rumor": "claim", "slots": 5}, "7000 has 5 slots"),
        ({"rumor": "member"}, "7000 is alive"),
    ],
)
def test_what_is_said(fields: dict[str, Any], text: str) -> None:
    fake, rumors = three_primaries(), Rumors()
    fake.nodes[1].rumors = [{"id": 1, "time": 1, "node": "x", "version": 1, **fields}]
    ask(rumors, fake, 1)
    assert rumors.to_json({"x": "7000"}, 3)[0]["text"] == text


def test_the_latest_about_a_node_that_says_most() -> None:
    fake, rumors = three_primaries(), Rumors()
    told = {"node": "x", "time": 1}
    fake.nodes[1].rumors = [
        {"id": 1, "rumor": "member", "version": 1, **told},
        {"id": 2, "rumor": "member", "version": 2, **told},
        {"id": 3, "rumor": "claim", "version": 2, "slots": 1, **told},
        {"id": 4, "rumor": "claim", "version": 3, "slots": 2, **told},
    ]
    ask(rumors, fake, 1)
    assert [rumor["key"] for rumor in rumors.to_json({}, 3)] == ["member x 1", "claim x 3"]


def test_how_many_could_hear_is_that_of_the_time() -> None:
    fake, rumors = three_primaries(), Rumors()
    fake.nodes[1].rumors = [{"id": 1, "time": 1, "rumor": "member", "node": "x", "version": 1}]
    ask(rumors, fake, 1)
    assert [rumors.to_json({}, alive)[0]["alive"] for alive in (2, 3)] == [2, 2]


def test_only_the_latest_are_kept() -> None:
    fake, rumors = three_primaries(), Rumors()
    told = {"rumor": "member", "version": 1}
    fake.nodes[1].rumors = [{"id": at, "time": at, "node": str(at), **told} for at in range(1, 100)]
    ask(rumors, fake, 1)
    assert [rumor["time"] for rumor in rumors.to_json({}, 3)] == list(range(80, 100))
