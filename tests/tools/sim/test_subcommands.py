from __future__ import annotations

import json
import re
import sys
from pathlib import Path

import pytest
from typer.testing import CliRunner

from starling.tools.lib.errors import AdminError
from starling.tools.lib.histories.linearizability import Appends
from starling.tools.sim.cores.fault_search import SeedFailure
from starling.tools.sim.history.outcome import Outcome
from starling.tools.sim.subcommands import app, format_figure

pytestmark = pytest.mark.slow


def run(*args: str) -> str:
    result = CliRunner().invoke(app, list(args))
    assert result.exit_code == 0, result.output
    return result.stdout


def test_measurement_prints_a_table() -> None:
    text = run("--nodes", "6", "--scenario", "rumor")
    assert "messages_per_node" in text
    assert "ping" in text


def test_measurement_prints_json() -> None:
    (found,) = json.loads(run("--nodes", "6", "--scenario", "rumor", "--seed", "7", "--json"))
    assert found["seed"] == 7
    assert len(found["times_ms"]) == 5
    assert found["bytes_by_kind"]["rumor"] > 0


def test_script_output_is_compared_with_the_expected_output(tmp_path: Path) -> None:
    path = tmp_path / "one.txt"
    path.write_text("load 3 3\nserve 0\n----\nn1\n")
    assert "> serve 0" in run("--scenario", str(path))
    path.write_text("load 3 3\nserve 0\n----\nn2\n")
    result = CliRunner().invoke(app, ["--scenario", str(path)])
    assert result.exit_code == 1
    assert result.stderr == (
        f"{path}:2: seed 1: unexpected output\n--- expected\n+++ got\n@@ -1 +1 @@\n-n2\n+n1\n"
    )
    result = CliRunner().invoke(app, ["--scenario", str(path), "--json"])
    assert (result.exit_code, json.loads(result.stdout)["as_expected"]) == (1, False)


def test_invalid_script_exits_with_2_and_names_the_line(tmp_path: Path) -> None:
    path = tmp_path / "one.txt"
    path.write_text("load 3 3\n\n# Nobody.\nkill n9\n")
    result = CliRunner().invoke(app, ["--scenario", str(path)])
    assert (result.exit_code, result.stderr) == (2, f"{path}:4: kill: no such node: n9\n")


def test_faults_succeeds_when_no_seed_fails() -> None:
    assert "2 seeds, 0 violated an invariant" in run("faults", "--seeds", "2", "--workers", "1")


def test_faults_prints_the_failing_seed_and_script(monkeypatch: pytest.MonkeyPatch) -> None:
    found = SeedFailure(7, "two winners", ("load 5 3", "kill n1"), ("n2 said so",))
    monkeypatch.setattr("starling.tools.sim.subcommands.try_seed", lambda _seed: found)
    result = CliRunner().invoke(app, ["faults", "--seeds", "1", "--workers", "1"])
    assert result.exit_code == 1
    for part in ("seed 7", "two winners", "kill n1", "n2 said so"):
        assert part in result.output


def test_history_reports_lost_writes(monkeypatch: pytest.MonkeyPatch) -> None:
    text = run("history", "--seeds", "1", "--seed", "3", "--workers", "1", "--only", "crash,failover")
    assert "acknowledged appends; 0 lost; 0 seeds failed" in text
    lost = Outcome(7, 10, appends=Appends(3, ("list:0 0.1",), (), ()), trouble=["1 kill -9 10.0.0.1"])
    monkeypatch.setattr("starling.tools.sim.subcommands.try_history", lambda _seed, **_options: lost)
    result = CliRunner().invoke(app, ["history", "--seeds", "1", "--workers", "1"])
    assert result.exit_code == 1
    for part in ("seed 7", "lost: list:0 0.1", "kill -9 10.0.0.1", "1 lost; 1 seeds failed"):
        assert part in result.output


def test_the_timeline_of_a_history_has_tool_commands_and_node_logs() -> None:
    text = run("history", "--seeds", "1", "--only", "cli-reshard", "--timeline")
    assert re.search(r"cli-reshard +10\.0\.0\.\d <- CLUSTER SETSLOT \d+ IMPORTING <10\.0\.0\.\d>", text)
    assert re.search(r"10\.0\.0\.1 M +# Cluster state changed: ok", text)


def test_power_cuts_reports_lost_writes() -> None:
    text = run("power-cuts", "--seeds", "1", "--workers", "1", "--appendfsync", "always")
    assert re.fullmatch(r"always: 1 seeds, [1-9]\d* writes acknowledged, 0 lost; 0 seeds failed\n", text)
    (found,) = json.loads(
        run("power-cuts", "--seeds", "1", "--workers", "1", "--appendfsync", "everysec", "--json")
    )
    assert (found["policy"], found["broken"]) == ("everysec", "")


def test_figures_prints_goals_and_writes_a_plot_per_measurement(tmp_path: Path) -> None:
    args = ("figures", "--nodes", "8", "--measure", "rumor", "--seeds", "1", "--workers", "1")
    found = json.loads(run(*args, "--nodes", "100", "--plots", str(tmp_path), "--json"))
    assert [(one["nodes"], one["goal"]) for one in found] == [(8, None), (8, None), (100, 30), (100, 1.3)]
    assert found[0]["title"] == "a rumor at 1% loss, ms to the last node"
    assert (tmp_path / "gossip-rumor-100.png").read_bytes().startswith(b"\x89PNG")
    assert "rumor at 1% loss" in run(*args)


SCRIPT = str(next((Path(__file__).parents[2] / "scenarios").glob("*.txt")))
WRONG = {
    "--scenario nonesuch": "no such scenario",
    "autopilot --search --unsharded": "needs a sharded cluster",
    "--scenario shards --nodes 2": "3 primaries",
    "--scenario shards --nodes 3 --primaries 3": "a replica for each",
    "--primaries 10 --nodes 3": "10 of 3 nodes",
    "--node-timeout 99999999999": "--node-timeout",
    "--latency-ms inf": "--latency-ms",
    "--jitter-ms inf": "--jitter-ms",
    "--jitter-ms nan": "--jitter-ms",
    "--seeds 99999999999": "--seeds",
    f"--scenario {SCRIPT} --nodes 100": "--nodes",
    f"--scenario {SCRIPT} --seed 1": "--seed",
    f"--scenario {SCRIPT} --plot one.png": "--plot",
    "--json faults --seeds 1": "--json",
    "--nodes 5 figures": "--nodes",
    "--plot one.xyz": "must end in .png",
    "--plot /nowhere/one.png": "/nowhere does not exist",
    "--plot /": "directory",
    "figures --plots /nowhere": "not exist",
    "figures --nodes 0": "--nodes",
    "figures --nodes 1": "--nodes",
    "figures --measure nosuch": "'nosuch' is not one of",
    "figures --nodes 100 --measure shards": "'shards' is not one of",
    "history --acks 1001": "--acks",
    "history --acks all": "--acks",
    "autopilot --acks 0 --search": "--acks",
    "history --only crash,nosuch": "'nosuch' is not one of",
    "history --without nosuch": "'nosuch' is not one of",
    "power-cuts --appendfsync bogus": "'bogus' is not one of",
}


@pytest.mark.parametrize("args", WRONG)
def test_invalid_or_ineffective_options_are_rejected_before_the_run(args: str) -> None:
    result = CliRunner().invoke(app, args.split(), env={"COLUMNS": "200"})
    assert result.exit_code == 2, result.output
    assert WRONG[args] in re.sub(r"\x1b\[[\d;]*m", "", result.stderr)


def test_without_matplotlib_nothing_is_run(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setitem(sys.modules, "matplotlib.figure", None)
    monkeypatch.setattr("starling.tools.sim.subcommands.measured", None)
    monkeypatch.setattr("starling.tools.sim.subcommands.measure_goals", None)
    for args in (["--plot", str(tmp_path / "one.png")], ["figures", "--plots", str(tmp_path)]):
        assert isinstance(CliRunner().invoke(app, args).exception, AdminError)


@pytest.mark.parametrize(("value", "text"), [(None, "never"), (1234.5, "1,234"), (2.0, "2"), (0.333, "0.33")])
def test_figures_are_formatted_for_reading(value: float | None, text: str) -> None:
    assert format_figure(value) == text


def test_autopilot_prints_the_steps_and_a_timeline() -> None:
    text = run("autopilot", "--seeds", "1", "--only", "add-machine", "--duration-ms", "1", "--timeline")
    assert "is founded" in text
    assert "ATTACH" in text
    assert "0 seeds failed" in text
