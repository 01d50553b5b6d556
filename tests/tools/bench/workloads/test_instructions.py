"""Tests for the rows that count instructions."""

from __future__ import annotations

import shlex
import shutil
from pathlib import Path

import pytest

from starling.tools.bench.harness.callgrind import parse
from starling.tools.bench.harness.results import Plan, row_of
from starling.tools.bench.harness.run import run
from starling.tools.bench.harness.servers import STARLING, Program
from starling.tools.bench.reports.workload_report import headlines
from starling.tools.bench.workloads.catalog import WORKLOADS
from starling.tools.bench.workloads.instructions import SETUPS, directives, run_instructions
from tests.support.peers import peer_program

BY_NAME = {each.name: each for each in SETUPS}


@pytest.mark.parametrize("name", ["cache", "durable"])
def test_the_settings_equal_the_shipped_file(name):
    text = (Path(__file__).parents[4] / f"deploy/{name}.conf").read_text()
    lines = filter(None, (shlex.split(line, comments=True) for line in text.splitlines()))
    shipped = {first: " ".join(rest) for first, *rest in lines if first not in ("port", "dir")}
    assert shipped.pop("cluster-shards") == "1"
    shipped["cluster-unsharded"] = "yes"
    ours = directives(BY_NAME[name], STARLING, 7000, 7000, Path("secret"))
    assert ours == shipped | {key: ours[key] for key in shipped if key.endswith(("-port", "-file", "-seeds"))}


def test_a_peer_gets_the_password_and_the_settings_for_memory_and_persistence(tmp_path):
    (secret := tmp_path / "secret").write_text("word")
    assert directives(BY_NAME["durable"], Program("Redis", ()), 7000, 7001, secret) == {
        "maxmemory": "2gb", "maxmemory-clients": "640mb", "maxmemory-policy": "noeviction",
        "appendonly": "yes", "appendfsync": "always", "save": "",
        "requirepass": "word", "masterauth": "word", "replicaof": "127.0.0.1 7000",
    }  # fmt: skip


def test_the_target_is_a_multiple_of_redis_s_count():
    counts = {"Starling": 12, "Redis": 10, "Valkey": 8, "baseline": 24}
    rows = [
        row_of("instructions:aof:set:replica:executed", " instr", counts),
        row_of("instructions:aof:set:replica:data-misses", " misses", counts | {"Starling": 99}),
    ]
    assert {each.id: each.cells()[1:] for each in headlines({"instructions": rows})} == {
        "instructions:aof:set:replica:executed": ("1.20", "<= 1.15", "missed"),
        "instructions-mean": ("1.50", "", ""),
        "baseline-instructions-mean": ("0.50", "<= 1.03", ""),
    }


def test_a_missing_valgrind_is_explained(tmp_path, monkeypatch):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert "apt install valgrind" in run(WORKLOADS["instructions"], Plan([STARLING], 1, 0, 0), print)


@pytest.mark.e2e
@pytest.mark.timeout(900)
@pytest.mark.skipif(shutil.which("valgrind") is None, reason="needs valgrind")
@pytest.mark.parametrize("name", ["Redis", pytest.param("Starling", marks=pytest.mark.release)])
def test_a_write_is_counted_on_the_primary_and_a_replica(name, tmp_path):
    program = STARLING if name == STARLING.name else Program(name, (str(peer_program("redis-8.8")),))
    plan = Plan(
        [program], 1, 0, 0, requests=300, rows=["*:durable:set:*:executed"], profiles=tmp_path / "new"
    )
    for role, row in zip(("primary", "replica"), run_instructions(plan), strict=True):
        assert row.id == f"instructions:durable:set:{role}:executed"
        kept = parse((plan.profiles / f"{name.lower()}-durable-set-{role}.busy").read_text())
        assert 0 < row.value(name) <= kept.instructions / plan.requests
