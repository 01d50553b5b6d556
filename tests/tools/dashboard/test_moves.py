from __future__ import annotations

import time
from dataclasses import replace
from types import SimpleNamespace

import pytest

from starling.tools.dashboard.moves import Moves
from starling.tools.lib.live.monitor import NodeStatus
from starling.tools.lib.monitoring.timeline import ClusterEvent
from starling.tools.lib.nodes.migrations import Dialect, Outcome, SlotMigration
from tests.tools.lib.fake_cluster import HOST, FakeCluster, three_primaries


def poll(moves: Moves, fake: FakeCluster, **fields: str) -> None:
    moves.poll(NodeStatus((HOST, 1), fields), fake.client((HOST, 1)))


def test_open_and_moved_slots_are_reported_per_source_and_target(monkeypatch: pytest.MonkeyPatch) -> None:
    fake, moves = three_primaries(), Moves()
    a, b = fake.nodes[1].id, fake.nodes[2].id
    fake.nodes[1].migrating = {1: b, 2: b}
    fake.nodes[1].other_databases = {3: {1: {b"k": b"v"}}}
    poll(moves, fake)
    ages_s = {b: 5, "another": 0}
    events = [
        ClusterEvent(
            {"event": "slots", "node": node, "from": a}, slots={8, 9}, last_ms=int(time.time() - age_s) * 1000
        )
        for node, age_s in ages_s.items()
    ]
    expected = {"from": a, "to": b, "open": [(1, 2)], "keys": 11, "moved": 2}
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


def test_an_atomic_migration_has_a_total_and_a_time_left(monkeypatch: pytest.MonkeyPatch) -> None:
    fake, moves, now_s = three_primaries(), Moves(), [100.0]
    a, b = fake.nodes[1].id, fake.nodes[2].id
    export = SlotMigration(
        "m", a, b, ((0, 9),), "snapshot", Outcome.RUNNING, sent_bytes=100, total_bytes=1000
    )
    listed = [export, replace(export, id="import", source_id=b, target_id=a)]
    monkeypatch.setattr("starling.tools.dashboard.moves.dialect_of", lambda _: Dialect.STARLING)
    monkeypatch.setattr("starling.tools.dashboard.moves.running_migrations", lambda *_: listed)
    monkeypatch.setattr("starling.tools.dashboard.moves.time", SimpleNamespace(monotonic=lambda: now_s[0]))
    poll(moves, fake)
    progress = {"sent_bytes": 100, "total_bytes": 1000, "left_s": None}
    assert moves.to_json([]) == [{"from": a, "to": b, "open": ((0, 9),), "atomic": progress}]
    now_s[0], listed[0] = 102.0, replace(export, sent_bytes=300)
    poll(moves, fake)
    assert moves.to_json([])[0]["atomic"] == progress | {"sent_bytes": 300, "left_s": 7}
    now_s[0] = 110.0
    assert moves.to_json([]) == []
