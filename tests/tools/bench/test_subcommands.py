from __future__ import annotations

import json
import math
import shlex
import signal
import subprocess
import sys
import time
from collections.abc import Generator
from dataclasses import replace
from pathlib import Path

import psutil
import pytest

from starling.tools.bench import subcommands
from starling.tools.bench.harness.results import Plan, Reading, Row
from starling.tools.bench.harness.run import Section
from starling.tools.bench.harness.servers import Program
from starling.tools.bench.reports.page import MARKERS
from starling.tools.cli import main
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.processes import NODE_COMMAND, environment
from tests.support.waiting import until

pytestmark = pytest.mark.slow


def one_row(plan: Plan) -> Generator[Row]:
    readings = {program.name: Reading("PING", 50.0 * at) for at, program in enumerate(plan.programs, 1)}
    yield Row("PING", "/s", [readings])


def failing(plan: Plan) -> Generator[Row]:
    yield from one_row(plan)
    raise AdminError("no luck today")


@pytest.fixture(autouse=True)
def redis_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Puts a `redis-server` script on PATH that runs a Starling node, whether or not Redis is installed."""
    program = tmp_path / "bin" / "redis-server"
    program.parent.mkdir()
    program.write_text(f'#!/bin/sh\nexec {shlex.join(NODE_COMMAND)} "$@"\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(program.parent), prepend=":")
    return program


@pytest.fixture
def sections(monkeypatch: pytest.MonkeyPatch) -> None:
    found = {"lucky": Section("Lucky", one_row, 1), "not": Section("Not", failing, 1)}
    found["last"] = Section("Last", one_row, 1)
    monkeypatch.setattr(subcommands, "SECTIONS", found)


@pytest.mark.usefixtures("sections")
def test_a_failing_section_does_not_end_the_others(starling) -> None:
    text = starling("bench").out
    assert text.count("PING") == 3
    assert text.index("\nNot\n") < text.index("no luck today") < text.index("\nLast\n")
    assert "pure Python" not in text


@pytest.mark.usefixtures("sections")
def test_only_selects_sections(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["bench", "--quick", "--only", "last,lucky"]) == 0
    text = capsys.readouterr().out
    assert "\nNot\n" not in text
    assert text.index("\nLucky\n") < text.index("\nLast\n")
    assert main(["bench", "--only", "unlucky"]) == 2
    assert "unknown section 'unlucky'; choose from lucky, not, last" in " ".join(
        capsys.readouterr().err.replace("│", " ").split()
    )


@pytest.mark.usefixtures("sections")
def test_pure_python_build_has_its_own_columns(starling, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(subcommands, "IS_COMPILED", True)
    text = starling("bench", "--interpreted", "--only", "lucky").out
    (row,) = [line for line in text.splitlines() if "PING" in line]
    assert row.split() == ["PING", "50.0/s", "100/s", "0.50", "150/s", "1.50"]


@pytest.mark.usefixtures("sections")
def test_a_page_gets_a_summary_the_rows_and_a_plot(tmp_path: Path, starling) -> None:
    page = tmp_path / "page.md"
    assert starling("bench", "--write", page, code=1).out == ""
    page.write_text("\n".join(MARKERS["benchmark"]))
    starling("bench", "--write", page)
    text = page.read_text()
    assert text.count(" PING | 50.0/s | 100/s | 0.50 |") == 3
    assert "Not ended early: no luck today" in text
    assert "benchmark,Last,PING,/s,50.0,100,,0.50," in (tmp_path / "page.csv").read_text()
    assert "page.svg" in text
    assert "<svg" in (tmp_path / "page.svg").read_text()


def test_a_full_run_for_a_page_has_the_cluster_sections_and_no_time_limit(
    tmp_path: Path, starling, monkeypatch: pytest.MonkeyPatch
) -> None:
    deadlines_s = []

    def record(plan: Plan) -> Generator[Row]:
        deadlines_s.append(plan.deadline_s)
        yield from one_row(plan)

    def measured(*args: object) -> list[str]:
        return list(json.loads(starling("bench", "--json", *args).out)["sections"])

    names = ["requests", "routing", "hangs", "rebalance", "outages"]
    found = {name: replace(subcommands.SECTIONS[name], run=record) for name in names}
    monkeypatch.setattr(subcommands, "SECTIONS", found)
    page = tmp_path / "page.md"
    page.write_text("\n".join(MARKERS["benchmark"]))
    assert measured("--write", page) == names[:-1]
    assert set(deadlines_s) == {math.inf}
    assert measured() == measured("--quick", "--write", page) == ["requests"]


@pytest.mark.usefixtures("sections")
def test_peers_are_both_recorded_and_the_better_counts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    peers = [Program(name, ("echo", "v=9.1")) for name in ("Redis", "Valkey")]
    monkeypatch.setattr(subcommands, "newest_peers", lambda: peers)
    page = tmp_path / "page.md"
    page.write_text("\n".join(MARKERS["benchmark"]))
    assert main(["bench", "--peers", "--only", "lucky", "--write", str(page)]) == 0
    assert "redis-server 9.1, valkey-server 9.1" in page.read_text()
    assert " PING | 50.0/s | 100/s | 150/s | 0.33 |" in page.read_text()


@pytest.mark.usefixtures("sections")
def test_json_has_each_sections_rows_and_failure(starling) -> None:
    found = json.loads(starling("bench", "--json").out)
    assert ", Starling with its hot path " in found["machine"]
    assert [each["failure"] for each in found["sections"].values()] == ["", "no luck today", ""]
    assert found["sections"]["lucky"]["rows"][0]["rounds"][0]["Starling"]["value"] == 50.0


def test_bench_exits_with_1_without_redis_server(
    capsys: pytest.CaptureFixture[str], redis_server: Path
) -> None:
    redis_server.unlink()
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("PATH", str(redis_server.parent))
        assert main(["bench"]) == 1
    assert "redis-server is not installed" in capsys.readouterr().err


@pytest.mark.e2e
@pytest.mark.parametrize("section", ["snapshots", "failover"])
def test_ctrl_c_leaves_no_processes_or_files(tmp_path: Path, section: str) -> None:
    folder = tmp_path / "temporary"
    folder.mkdir()
    process = subprocess.Popen(
        [sys.executable, "-m", "starling.tools.cli", "bench", "--only", section],
        env={**environment(), "TMPDIR": str(folder)},
        stdout=subprocess.PIPE,
    )
    until("two nodes to start", lambda: len(list(folder.glob("starling-bench-*/**/node.log"))) >= 2)
    for _ in range(2):  # Impatient users press it twice.
        process.send_signal(signal.SIGINT)
        time.sleep(0.05)
    process.communicate(timeout=60)
    # The second signal may arrive while Python is exiting.
    assert process.returncode in (130, -signal.SIGINT)
    assert not list(folder.glob("starling-bench-*"))
    assert not [each.pid for each in psutil.process_iter() if _runs_in(each, folder)]


def _runs_in(process: psutil.Process, folder: Path) -> bool:
    try:
        return str(folder) in process.cwd()
    except psutil.Error:
        return False


def test_keys_sizes_the_memory_and_snapshots_sections(starling, monkeypatch: pytest.MonkeyPatch) -> None:
    plans: list[Plan] = []

    def record(plan: Plan) -> Generator[Row]:
        plans.append(plan)
        yield from one_row(plan)

    names = ["requests", "memory", "snapshots"]
    monkeypatch.setattr(subcommands, "SECTIONS", {name: Section(name, record, 1) for name in names})
    text = starling("bench", "--json", "--keys", "1234", "--requests", "5000").out
    assert list(json.loads(text)["sections"]) == names
    assert {(plan.keys, plan.requests, plan.deadline_s) for plan in plans} == {(1234, 5000, math.inf)}
    assert list(json.loads(starling("bench", "--json", "--keys", "0").out)["sections"]) == ["requests"]
    text = starling("bench", "--keys", "0", "--only", "memory", code=2).err
    assert "--keys 0 leaves out every section" in text
