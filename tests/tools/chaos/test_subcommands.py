from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from starling.tools.chaos.scenario import read_scenario
from starling.tools.cli import main

SCENARIO = "kill primary-of order:1\nwait-failover\nmove-slots 5 primary-of order:1\n"
SHIPPED = sorted((Path(__file__).parents[3] / "docs/chaos").iterdir())


@pytest.mark.e2e
def test_a_scenario_in_a_cluster_of_its_own(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    file = tmp_path / "scenario.txt"
    file.write_text(SCENARIO)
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
    assert 1 < report["failovers"][0]["took_s"] < 4
    assert report["logs"] == ""


def test_a_cluster_that_does_not_start(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "--server", "false", "--seed", "1"]) == 1
    text = capsys.readouterr().out
    assert "random faults of --seed 1" in text
    assert "did not start" in text
    journal = Path(text.split("what happened is in ")[1].split(",")[0])
    assert journal.exists()
    shutil.rmtree(journal.parent)


def test_mistakes_are_told_before_a_cluster_starts(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    file = tmp_path / "scenario.txt"
    file.write_text("heal\nkil node 1\n")
    assert main(["chaos", "--scenario", str(file)]) == 1
    assert f"{file}: line 2: 'kil' is none of kill" in capsys.readouterr().err
    assert main(["chaos", "--scenario", str(file), "--seed", "1"]) == 1
    assert "--seed is for random faults" in capsys.readouterr().err
    for words in (["--password", "secret"], ["--tls"]):
        assert main(["chaos", *words]) == 1
        assert "are for a cluster that runs already" in capsys.readouterr().err
    assert main(["chaos", "--server", "nope"]) == 1
    assert "--server has to be a program that is installed, such as redis-server" in capsys.readouterr().err
    assert main(["chaos", "--write-acks", "3"]) == 1
    assert "--write-acks has to be 2 at most" in capsys.readouterr().err


@pytest.mark.parametrize("path", SHIPPED, ids=lambda path: path.name)
def test_scenarios_that_come_with_starling_can_be_read(path: Path) -> None:
    assert read_scenario(path.read_text().splitlines())
