"""Runs the sections of `starling bench` at their smallest sizes."""

from __future__ import annotations

from dataclasses import replace

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import REFERENCE, STARLING, Program, RunningServer
from starling.tools.bench.sections import atomic_migration, slots
from starling.tools.bench.sections.acl import run_acl
from starling.tools.bench.sections.catalog import SECTIONS
from starling.tools.bench.sections.failover import NODE_TIMEOUT_MS, run_failover
from starling.tools.bench.sections.latency import paced, run_latency
from starling.tools.bench.sections.replica_cost import run_replica_cost
from starling.tools.bench.sections.scripts import SCRIPTS, run_scripts
from starling.tools.bench.sections.startup import ROUNDS_FACTOR, read, run_startup
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.ports import free_port
from tests.conftest import NO_SERVER, REQUIRED
from tests.e2e.cluster import REDIS_CLI
from tests.support.peers import peer_program
from tests.tools.bench.conftest import REDIS_STAND_IN, LocalClient, needs_redis_benchmark


def test_the_whole_run_takes_a_quarter_of_an_hour_at_most() -> None:
    assert sum(section.limit_s for section in SECTIONS.values() if not section.is_optional) <= 15 * 60


def test_section_titles_are_unique() -> None:
    assert len({section.title for section in SECTIONS.values()}) == len(SECTIONS)


@needs_redis_benchmark
@pytest.mark.slow
def test_acl_throughput_is_a_multiple_of_the_default_users(plan: Plan) -> None:
    rows = list(run_acl(plan))
    assert [row.title for row in rows] == [
        f"{command}, ACL key patterns vs. none{suffix}"
        for command in ("SET", "GET")
        for suffix in ("", ", pipeline 16")
    ]
    assert rows[1].id == "SET, key patterns beside none, 16 at a time"
    for row in rows:
        assert (row.unit, 0 < (row.value(REFERENCE) or 0) < 100) == ("x", True)


@pytest.mark.e2e
def test_the_cpu_time_and_the_waits_are_measured(plan: Plan, monkeypatch: pytest.MonkeyPatch) -> None:
    peer_program("redis-8.8")
    monkeypatch.setattr(atomic_migration, "KEYS", 500)
    rows = list(atomic_migration.run_atomic_migration(replace(plan, programs=(STARLING, *plan.programs))))
    assert [row.unit for row in rows] == [" s", " ms", " ms"]
    assert all((row.value(name) or 0) > 0 for row in rows for name in (STARLING.name, REFERENCE))


@pytest.mark.e2e
def test_each_round_kills_another_primary(plan: Plan) -> None:
    (row,) = run_failover(replace(plan, rounds=2))
    assert row.id == "from a kill to the next write, node-timeout 1000 ms"
    assert len(row.rounds) == 2
    assert all(each[REFERENCE].value * 1000 >= NODE_TIMEOUT_MS / 2 for each in row.rounds)


@needs_redis_benchmark
@pytest.mark.slow
def test_p50_and_p99_are_measured_for_each_command(plan: Plan) -> None:
    rows = list(run_latency(plan))
    assert [row.title.split()[0] + row.title.split()[-1] for row in rows] == [
        "SET,p50", "SET,p99", "GET,p50", "GET,p99"
    ]  # fmt: skip
    for median, late in zip(rows[::2], rows[1::2], strict=True):
        assert 0 < (median.value(REFERENCE) or 0) <= (late.value(REFERENCE) or 0)


def test_latency_client_failure_is_reported() -> None:
    with pytest.raises(AdminError, match="refused"):
        paced(RunningServer(REDIS_STAND_IN, free_port(), LocalClient()), "any", 100, 0.1, ["PING"])


@needs_redis_benchmark
@pytest.mark.slow
def test_replica_cpu_time_per_write_is_measured(plan: Plan) -> None:
    (row,) = run_replica_cost(plan)
    assert row.unit == " us CPU"
    assert (row.value(REFERENCE) or 0) > 0


@needs_redis_benchmark
@pytest.mark.slow
def test_each_script_gets_a_row_with_its_cpu_time(plan: Plan) -> None:
    rows = list(run_scripts(plan))
    assert [row.title for row in rows] == [script.name for script in SCRIPTS]
    short, _, loop = (row.value(REFERENCE) or 0.0 for row in rows)
    assert loop > short >= 0


@pytest.mark.e2e
@pytest.mark.skipif(REDIS_CLI is None and not REQUIRED, reason=NO_SERVER)
def test_each_tool_moves_slots_without_and_with_keys(plan: Plan, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slots, "SLOTS", 5)
    monkeypatch.setattr(slots, "KEYS", 16384)
    rows = list(slots.run_slots(plan))
    assert [row.title for row in rows] == [
        "empty slots, redis-cli",
        "empty slots, starling reshard",
        "slots with 1 small keys each, redis-cli",
        "slots with 1 small keys each, starling reshard",
    ]
    assert all((row.value(REFERENCE) or 0) > 0 for row in rows)


@pytest.mark.e2e
def test_both_methods_move_slots_with_fsyncs(plan: Plan, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slots, "DURABLE_SLOTS", 5)
    monkeypatch.setattr(slots, "KEYS", 16384)
    rows = slots.run_durable_reshard(plan)
    assert [row.title.split()[-1] for row in rows if row.value(REFERENCE)] == ["keys", "auto"]


@pytest.mark.slow
def test_startup_time_and_cpu_time_are_measured(plan: Plan) -> None:
    (row,) = run_startup(plan)
    assert row.id == "until a node listens"
    assert len(row.rounds) == ROUNDS_FACTOR
    for each in row.rounds:
        assert 0 < each[REFERENCE].cpu_s * 1000 < each[REFERENCE].value * 2


def test_failed_start_reports_the_log() -> None:
    with pytest.raises(AdminError, match="did not start: no such luck"):
        read(Program("other", ("sh", "-c", "echo no such luck")))
