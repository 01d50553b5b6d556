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
from tests.tools.bench.conftest import needs_cc

TRANSACTION = [(b"MULTI",), (b"INCR", b"played"), (b"EXEC",)]


def test_wait_follows_each_write_or_transaction():
    chunks = round_trips([(b"GET", b"k"), *TRANSACTION, (b"INCR", b"k")], {b"INCR", b"EXEC"})
    assert [each.requests for each in chunks] == [1, 1, 1, 2, 2]


@pytest.mark.slow
def test_each_operation_runs_once_on_one_connection(node):
    waits_s = play(node.server.port, 8, [list(round_trips(TRANSACTION, set()))] * 50).waits_s
    assert (len(waits_s), node.client.call("GETDEL", "played")) == (150, b"50")
    with pytest.raises(RejectedError, match="without MULTI"):
        play(node.server.port, 8, [list(round_trips([(b"EXEC",)], set()))])


@pytest.mark.slow
def test_the_reader_reads_until_the_other_clients_have_finished(node):
    write, read = round_trips([(b"BLPOP", b"absent", b"0.01"), (b"INCR", b"reads")], set())
    played = play(node.server.port, 2, [[write]] * 6, read)
    assert (len(played.waits_s), played.reads) == (6, int(node.client.call("GETDEL", "reads")))
    assert played.reads > 1


def test_the_default_durability_has_targets_of_its_own():
    rates = {"slow-disk:set:50": 8, "always-acks:set:8": 4}
    rates |= {"always-acks:queue:1": 2, "always-acks:queue:8": 4, "always-acks:cache:50": 16}
    rows = [
        row_of(f"deployed:{name}:rate", "/s", {"Starling": each, "Redis": 4}) for name, each in rates.items()
    ]
    rows.append(row_of("deployed:slow-disk:set:8:read-share", "x", {"Starling": 0.4, "Redis": 0.1}))
    found = {each.id: (round(each.value, 2), each.at_least) for each in headlines({"deployed": rows})}
    assert found["deployed:slow-disk:set:50:rate"] == (2, 2)
    assert found["deployed:slow-disk:set:8:read-share"] == (0.4, 0.5)
    assert (found["durable-worst"], found["durable-mean"]) == ((0.5, 0.9), (2, 1.5))
    assert found["deployed-mean"] == (round(2**0.25, 2), 1)


def test_the_summary_names_the_worst_row_against_the_baseline():
    rows = [
        row_of(f"deployed:cache-conf:{name}:rate", "/s", {"Starling": 4, "baseline": earlier, "Redis": peer})
        for name, earlier, peer in (("set:1", 8, 1), ("get:1", 2, 16))
    ]
    found = {each.id: (each.value, each.row) for each in headlines({"deployed": rows})}
    assert found["baseline-deployed-worst"] == (0.5, rows[0].id)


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
def test_a_selected_setting_has_five_rows():
    redis, name = Program("Redis", (str(peer_program("redis-8.8")),)), "deployed:relayed-acks:set:8"
    rows = list(run_deployed(Plan([STARLING, redis], 1, 0.001, 0, rows=[name])))
    figures = ("rate", "p99", "cpu", "primary-cpu", "client-cpu")
    assert [row.id for row in rows if row.ratio()] == [f"{name}:{each}" for each in figures]
    assert rows[3].value("Redis") < rows[2].value("Redis")


@pytest.mark.e2e
@pytest.mark.parametrize(
    "name", ["cache-conf:set:1:rate", pytest.param("cluster-port-slow-disk:set:8:read-share", marks=needs_cc)]
)
def test_other_servers_and_ports_are_measured(name):
    redis = Program("Redis", (str(peer_program("redis-8.8")),))
    (row,) = run_deployed(Plan([STARLING, redis], 1, 0.001, 0, rows=[f"deployed:{name}"]))
    assert row.ratio()


@pytest.mark.e2e
@pytest.mark.parametrize("name", ["aof-size", "standalone-aof-size"])
def test_the_aof_grows_by_at_least_the_size_of_each_write(name):
    redis = Program("Redis", (str(peer_program("redis-8.8")),))
    (row,) = run_deployed(Plan([STARLING, redis], 1, 0, 0, requests=200, rows=[f"deployed:{name}"]))
    assert round(row.value("Redis")) == 41 <= row.value("Starling")
