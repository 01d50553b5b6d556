from __future__ import annotations

import time

import pytest

from starling.tools.admin.timeline import ClusterEvent
from starling.tools.dashboard.moves import Moves
from starling.tools.live.monitor import NodeStatus
from tests.tools.admin.fake_cluster import HOST, FakeCluster, three_primaries


def ask(moves: Moves, fake: FakeCluster, **fields: str) -> None:
    moves.poll(NodeStatus((HOST, 1), fields), fake.client((HOST, 1)))


def test_what_is_open_and_what_has_gone_the_same_way(monkeypatch: pytest.MonkeyPatch) -> None:
    fake, moves = three_primaries(), Moves()
    a, b = fake.nodes[1].id, fake.nodes[2].id
    fake.nodes[1].migrating = {1: b, 2: b}
    ask(moves, fake)
    ages_s = {b: 5, "another": 0}
    events = [
        ClusterEvent(
            {"event": "slots", "node": node, "from": a}, slots={8, 9}, last_ms=int(time.time() - age_s) * 1000
        )
        for node, age_s in ages_s.items()
    ]
    expected = {"from": a, "to": b, "open": [(1, 2)], "keys": 10, "moved": 2}
    assert moves.to_json(events) == [expected]
    events[0].last_ms -= 10_000
    assert moves.to_json(events) == [expected | {"moved": 0}]
    fake.nodes[1].migrating = {}
    ask(moves, fake)
    assert moves.to_json([]) == [expected | {"open": [], "keys": 0, "moved": 0}]
    monkeypatch.setattr("starling.tools.dashboard.moves._SHOWN_S", 0)
    assert moves.to_json([]) == []


def test_who_is_not_asked() -> None:
    fake, moves = three_primaries(), Moves()
    ask(moves, fake, role="slave")
    ask(moves, fake, cluster_known_nodes="1000")
    assert not fake.log
