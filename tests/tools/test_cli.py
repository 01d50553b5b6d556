from __future__ import annotations

import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from starling.tools.cli import main


def test_node_arguments_are_passed_on_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[list[str]] = []

    def node(argv: list[str]) -> int:
        seen.append(argv)
        return 7

    monkeypatch.setattr("starling.cluster.node.process.main", node)
    assert main(["node", "--help", "-", "--port", "7000"]) == 7
    assert seen == [["--help", "-", "--port", "7000"]]


@pytest.mark.slow
def test_node_starts_without_importing_the_subcommands_dependencies() -> None:
    code = (
        "import sys, starling.tools.cli, starling.cluster.node.process;"
        "print(*sorted({'typer', 'rich', 'redis'} & {name.split('.')[0] for name in sys.modules}))"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True)
    assert done.stdout.strip() == ""


@pytest.mark.parametrize("flag", ["--version", "-v"])
def test_version_is_that_of_the_distribution(flag: str, starling) -> None:
    project = tomllib.loads((Path(__file__).parents[2] / "pyproject.toml").read_text())["project"]
    assert starling(flag).out.split()[:2] == ["starling", project["version"]]
