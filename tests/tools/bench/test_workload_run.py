"""Tests of `starling bench --workloads` and `--rows` as a user runs them."""

from __future__ import annotations

import json
import math
import shlex
import sys
from collections.abc import Generator
from dataclasses import replace
from pathlib import Path

import pytest

from starling.tools.bench import workload_run
from starling.tools.bench.harness.results import Plan, Reading, Row
from starling.tools.bench.harness.run import Section
from starling.tools.bench.harness.servers import Program
from starling.tools.bench.reports.page import MARKERS
from starling.tools.bench.workloads.catalog import WORKLOADS
from starling.tools.cli import main
from starling.tools.lib.local.processes import NODE_COMMAND


@pytest.fixture(autouse=True)
def peer(monkeypatch: pytest.MonkeyPatch) -> None:
    """Lets a Starling node without GETDEL stand in for Redis."""
    command = (*NODE_COMMAND, "--rename-command", "GETDEL", "")
    monkeypatch.setattr(workload_run, "newest_peers", lambda: {Program("Redis", command): "8.0.0"})


@pytest.mark.e2e
def test_selected_rows_of_each_kind_are_measured(starling) -> None:
    rows = "getd*l:large,strlen:large,memory:hash-100:ttl,large:sort:cpu,flat:zset:*:read"
    rows += ",growth:zcount,empty:cluster:memory,aged:shrink:set:resident,wait:bgsave:p99"
    found = json.loads(starling("bench", "--json", "--quick", "--keys", "10000", "--rows", rows).out)
    assert found["machine"].endswith("Redis 8.0.0")
    assert {each["failure"] for each in found["sections"].values()} == {""}
    measured = {row["id"]: row for section in found["sections"].values() for row in section["rows"]}
    assert list(measured) == [
        "getdel:large", "strlen:large", "memory:hash-100:ttl", "aged:shrink:set:resident", "wait:bgsave:p99",
        "large:sort:cpu", "growth:zcount", "empty:cluster:memory", "flat:zset:x10:read",
    ]  # fmt: skip
    alone = measured.pop("getdel:large")
    assert (list(alone["rounds"][0]), alone["ratio"]) == (["Starling"], None)
    assert alone["errors"]["Redis"].startswith("ERR unknown command")
    for row in measured.values():
        (readings,) = row["rounds"]
        assert row["ratio"] == readings["Redis"]["value"] / readings["Starling"]["value"] > 0
    summary = {each["id"]: each["value"] for each in found["summary"]}
    assert summary["commands-mean"] == pytest.approx(measured["strlen:large"]["ratio"])


@pytest.mark.parametrize(
    ("args", "message"),
    [
        ("--rows get,nothing", "no row matches 'nothing'"),
        ("--rows get --only mixes", "no row matches 'get'"),
        ("--workloads --only requests", "unknown section 'requests'"),
        ("--only requests,mixes", "need a run of their own"),
        ("--rows get --write page.md", "cannot select rows"),
        ("--rows get --profiles kept", "applies only to the instructions"),
        ("--node starling", "applies only to the workloads"),
        ("""--workloads --node "it's" """, "not a valid command"),
    ],
)
@pytest.mark.slow
def test_bad_arguments_are_explained(args: str, message: str, starling) -> None:
    assert message in " ".join(starling("bench", *shlex.split(args), code=2).err.replace("│", " ").split())


def one_row(plan: Plan) -> Generator[Row]:
    readings = {program.name: Reading("any", 2.0 * at, " us") for at, program in enumerate(plan.programs, 1)}
    yield Row("any", " us", [readings], "ping")


def test_only_complete_sections_are_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in WORKLOADS:
        monkeypatch.setitem(WORKLOADS, name, replace(WORKLOADS[name], title=name, run=one_row))
    page = tmp_path / "page.md"
    page.write_text("before\n{}\nold\n{}\nafter\n".format(*MARKERS["workloads"]))
    assert main(["bench", "--workloads", "--write", str(page)]) == 0
    text = page.read_text()
    assert text.startswith("before\n") and text.endswith("\nafter\n") and "\nold\n" not in text
    assert "| 1 | 2.00 | 2.00 | PING |\n" in text
    complete = sum(not each.is_optional for each in WORKLOADS.values())
    assert page.with_suffix(".csv").read_text().count(",ping,us,2.00,4.00,,2.00,") == complete
    assert main(["bench", "--only", "waits", "--write", str(page)]) == 0
    assert page.read_text() == text
    page.with_suffix(".svg").unlink()
    monkeypatch.setitem(sys.modules, "matplotlib.figure", None)
    assert main(["bench", "--workloads", "--write", str(page)]) == 0
    assert not page.with_suffix(".svg").exists()
    monkeypatch.setitem(WORKLOADS, "mixes", Section("mixes", lambda _: (1 / 0 for _ in "x"), math.inf))
    assert main(["bench", "--workloads", "--write", str(page)]) == 1
    assert page.read_text() == text


@pytest.mark.e2e
def test_another_build_is_not_hidden_by_this_one(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    seen = tmp_path / "seen"
    node = shlex.join(["sh", "-c", f'echo "$PYTHONPATH" > {seen}; exec "$@"', "sh", *NODE_COMMAND])
    assert main(["bench", "--quick", "--rows", "strlen:large", "--node", node]) == 0
    assert seen.read_text() == f"{tmp_path}\n"
