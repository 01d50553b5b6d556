from __future__ import annotations

import json
import shutil
import time
from pathlib import Path

import pytest

from starling.tools.cli import main
from starling.tools.faults.scenario import read_scenario

SCENARIO = "kill primary-of order:1\nwait-failover\nmove-slots 5 primary-of order:1\n"
SHIPPED = sorted((Path(__file__).parents[3] / "docs/chaos").iterdir())


@pytest.mark.e2e
def test_scenario_runs_in_a_temporary_cluster(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "scenario.txt"
    file.write_text(SCENARIO)
    began_s = time.monotonic()
    code = main(["chaos", "--scenario", str(file), "--json"])
    report = json.loads(capsys.readouterr().out)
    assert code == 0, report
    assert [each["fault"] for each in report["faults"]] == [
        "kill primary-of order:1",
        "wait-failover",
        "move-slots 5 primary-of order:1",
        "heal",
    ]
    assert report["ok"]
    assert report["acknowledged"] > 100
    assert len(report["failovers"]) == 1
    assert 1 < report["failovers"][0]["took_s"] < time.monotonic() - began_s
    assert report["logs"] == ""


def test_cluster_that_fails_to_start_is_reported(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "--server", "false", "--seed", "1"]) == 1
    text = capsys.readouterr().out
    assert "random faults with --seed 1" in text
    assert "did not start" in text
    timeline_file = Path(text.split("faults and node logs: ")[1].strip())
    assert timeline_file.exists()
    shutil.rmtree(timeline_file.parent)


def test_invalid_input_is_rejected_before_a_cluster_starts(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "scenario.txt"
    file.write_text("heal\nkil node 1\n")
    assert main(["chaos", "--scenario", str(file)]) == 1
    assert f"{file}: line 2: 'kil' is not one of kill" in capsys.readouterr().err
    assert main(["chaos", "--scenario", str(file), "--seed", "1"]) == 1
    assert "--seed is for random faults" in capsys.readouterr().err
    for args in (["--password", "secret"], ["--tls"]):
        assert main(["chaos", *args]) == 1
        assert "require the address of a running cluster" in capsys.readouterr().err
    assert main(["chaos", "--server", "nope"]) == 1
    assert "--server must be an installed program, such as redis-server" in capsys.readouterr().err
    assert main(["chaos", "--write-acks", "3"]) == 1
    assert "--write-acks must be at most 2" in capsys.readouterr().err
    assert main(["chaos", "--write-acks", "all"]) == 1
    assert "--write-acks must be auto or an integer" in capsys.readouterr().err


@pytest.mark.parametrize("path", SHIPPED, ids=lambda path: path.name)
def test_bundled_scenarios_parse(path: Path) -> None:
    assert read_scenario(path.read_text().splitlines())
