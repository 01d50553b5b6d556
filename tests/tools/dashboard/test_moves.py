from __future__ import annotations

import time

import pytest

from starling.tools.admin.timeline import ClusterEvent
from starling.tools.dashboard.moves import Moves
from starling.tools.live.monitor import NodeStatus
from tests.tools.admin.fake_cluster import HOST, FakeCluster, three_primaries


def poll(moves: Moves, fake: FakeCluster, **fields: str) -> None:
    moves.poll(NodeStatus((HOST, 1), fields), fake.client((HOST, 1)))


def test_open_and_moved_slots_are_reported_per_source_and_target(monkeypatch: pytest.MonkeyPatch) -> None:
    fake, moves = three_primaries(), Moves()
    a, b = fake.nodes[1].id, fake.nodes[2].id
    fake.nodes[1].migrating = {1: b, 2: b}
    poll(moves, fake)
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
    poll(moves, fake)
    assert moves.to_json([]) == [expected | {"open": [], "keys": 0, "moved": 0}]
    monkeypatch.setattr("starling.tools.dashboard.moves._SHOWN_S", 0)
    assert moves.to_json([]) == []


def test_replicas_and_large_clusters_are_not_polled() -> None:
    fake, moves = three_primaries(), Moves()
    poll(moves, fake, role="slave")
    poll(moves, fake, cluster_known_nodes="1000")
    assert not fake.log
