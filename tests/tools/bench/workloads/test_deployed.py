"""Tests for the rows of the recommended deployment, and for their clients."""

from __future__ import annotations

import pytest

from starling.tools.bench.harness.results import Plan, row_of
from starling.tools.bench.harness.servers import STARLING, Program
from starling.tools.bench.reports.workload_report import headlines
from starling.tools.bench.workloads.connections import RejectedError
from starling.tools.bench.workloads.deployed import round_trips, run_deployed
from starling.tools.bench.workloads.unpipelined import play
from tests.support.peers import peer_program

TRANSACTION = [(b"MULTI",), (b"INCR", b"played"), (b"EXEC",)]


def test_wait_follows_each_write_or_transaction():
    chunks = round_trips([(b"GET", b"k"), *TRANSACTION, (b"INCR", b"k")], {b"INCR", b"EXEC"})
    assert [each.requests for each in chunks] == [1, 1, 1, 2, 2]


@pytest.mark.slow
def test_each_operation_runs_once_on_one_connection(node):
    _, waits_s = play(node.server.port, 8, [list(round_trips(TRANSACTION, set()))] * 50)
    assert (len(waits_s), node.client.call("GETDEL", "played")) == (150, b"50")
    with pytest.raises(RejectedError, match="without MULTI"):
        play(node.server.port, 8, [list(round_trips([(b"EXEC",)], set()))])


def test_the_mean_compares_rates_at_the_primary_with_the_better_peer():
    rates = {"async:set:1": 8, "acks:set:1": 2, "relayed-acks:set:1": 1}
    rows = [
        row_of(f"deployed:{name}:rate", "/s", {"Starling": rate, "Redis": 1, "Valkey": 4})
        for name, rate in rates.items()
    ]
    found = {each.id: each.value for each in headlines({"deployed": rows})}
    assert [found[f"deployed-{name}"] for name in ("mean", "worst", "relayed")] == pytest.approx(
        [1, 0.5, 0.5]
    )


def test_the_primary_s_cpu_time_is_a_multiple_of_the_better_peer_s():
    rows = [
        row_of(f"deployed:{name}:primary-cpu", " us CPU", {"Starling": cost, "Redis": 9, "Valkey": 4})
        for name, cost in {"async:set:1": 8, "acks:set:1": 2, "relayed-acks:set:1": 50}.items()
    ]
    found = {each.id: each.value for each in headlines({"deployed": rows})}
    assert found == pytest.approx({"primary-cpu-mean": 1, "primary-cpu-worst": 2})


@pytest.mark.e2e
def test_a_selected_setting_has_four_rows():
    redis, name = Program("Redis", (str(peer_program("redis-8.8")),)), "deployed:relayed-acks:set:8"
    rows = list(run_deployed(Plan([STARLING, redis], 1, 0.001, 0, rows=[name])))
    figures = ("rate", "p99", "cpu", "primary-cpu")
    assert [row.id for row in rows if row.ratio()] == [f"{name}:{each}" for each in figures]
    assert rows[3].value("Redis") < rows[2].value("Redis")


@pytest.mark.e2e
@pytest.mark.parametrize("name", ["aof-size", "standalone-aof-size"])
def test_the_aof_grows_by_at_least_the_size_of_each_write(name):
    redis = Program("Redis", (str(peer_program("redis-8.8")),))
    (row,) = run_deployed(Plan([STARLING, redis], 1, 0, 0, requests=200, rows=[f"deployed:{name}"]))
    assert round(row.value("Redis")) == 41 <= row.value("Starling")
