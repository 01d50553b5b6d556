from __future__ import annotations

from dataclasses import replace

import pytest

from starling.tools.bench.harness.servers import REFERENCE, STARLING, Program
from starling.tools.bench.sections import manual_cluster, slots
from starling.tools.lib.errors import AdminError
from tests.conftest import NO_SERVER, REQUIRED
from tests.e2e.cluster import REDIS_CLI
from tests.support.peers import peer_program


@pytest.fixture(autouse=True)
def _small_cluster(monkeypatch):
    monkeypatch.setattr(manual_cluster, "NODES", 6)
    monkeypatch.setattr(manual_cluster, "SHARES", [(0, 3), (4, 8193), (8194, 16383)])
    monkeypatch.setattr(manual_cluster, "NODE_TIMEOUT_MS", 1000)


def test_the_median_and_the_worst_cover_the_hangs_of_all_rounds(plan, monkeypatch):
    rounds = iter([[1, 2, 9], [5, 5, 5], [3, 4, 4], [6, 6, 7]])
    monkeypatch.setattr(manual_cluster, "hangs_s", lambda _: next(rounds))
    rows = manual_cluster.run_hangs(replace(plan, programs=(STARLING, *plan.programs), rounds=2))
    assert [(row.value(STARLING.name), row.value(REFERENCE)) for row in rows] == [(3.5, 5.5), (9, 7)]


@pytest.mark.e2e
@pytest.mark.release
def test_each_primary_hangs_once_and_the_time_includes_the_node_timeout():
    times = list(manual_cluster.hangs_s(STARLING))
    assert len(times) == 3 and min(times) * 1000 >= manual_cluster.NODE_TIMEOUT_MS / 2


@pytest.mark.e2e
@pytest.mark.skipif(REDIS_CLI is None and not REQUIRED, reason=NO_SERVER)
def test_a_rebalance_is_reported_per_moved_slot(monkeypatch):
    monkeypatch.setattr(manual_cluster, "NODES", 3)
    elapsed, cpu = manual_cluster.read_rebalance(STARLING)
    assert elapsed.value > 0 and elapsed.cpu_s > 0
    assert cpu.value == pytest.approx(elapsed.cpu_s * 1000 / 4)


@pytest.mark.e2e
def test_a_rebalance_that_moves_nothing_has_no_result(monkeypatch):
    monkeypatch.setattr(manual_cluster, "NODES", 3)
    monkeypatch.setattr(manual_cluster, "redis_cli_cluster", lambda *_, **__: None)
    with pytest.raises(AdminError, match="left 4 slots"):
        manual_cluster.read_rebalance(Program(REFERENCE, (str(peer_program("redis-8.8")),)))


@pytest.mark.e2e
@pytest.mark.skipif(REDIS_CLI is None and not REQUIRED, reason=NO_SERVER)
def test_six_nodes_move_the_slots_that_hold_the_keys(monkeypatch):
    for name, size in (("EMPTY_SLOTS", 3), ("FILLED_SLOTS", 200), ("FILLED_KEYS", 50), ("IDLE_S", 0.1)):
        monkeypatch.setattr(slots, name, size)
    moved, move = [], slots._by_starling

    def counted(topology, source, target, count, method):
        move(topology, source, target, count, method)
        moved.append(topology.client(target).call("DBSIZE"))

    monkeypatch.setattr(slots, "_by_starling", counted)
    assert [each.value > 0 for each in slots.read_six_nodes(STARLING)] == [True] * 4
    assert moved == [50]
