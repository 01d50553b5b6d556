from __future__ import annotations

from dataclasses import replace
from types import SimpleNamespace

import pytest

from starling.tools.dashboard.moves import Moves
from starling.tools.lib.health.reports import NodeReport, Reshard, Route
from starling.tools.lib.live.monitor import NodeStatus
from starling.tools.lib.nodes.migrations import Dialect, Outcome, SlotMigration
from starling.tools.lib.nodes.topology import view
from tests.tools.lib.fake_cluster import HOST, FakeCluster, three_primaries


def poll(moves: Moves, fake: FakeCluster, reshard: Reshard | None = None) -> NodeStatus:
    client = fake.client((HOST, 1))
    node = NodeStatus(client.address, report=NodeReport(view=view(client), reshard=reshard))
    moves.poll(node, client)
    return node


def test_open_and_moved_slots_are_reported_per_source_and_target() -> None:
    fake, moves = three_primaries(), Moves()
    a, b = fake.nodes[1].id, fake.nodes[2].id
    node = poll(moves, fake, Reshard(frozenset(), [Route(b, [1, 2], 11, 3)], is_running=True))
    assert moves.to_json([node]) == [{"from": a, "to": b, "open": [(1, 2)], "keys": 11, "moved": 3}]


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
