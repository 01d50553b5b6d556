from __future__ import annotations

import socket
import subprocess
import sys
import tomllib
from pathlib import Path

import psutil
import pytest

from starling.tools.cli import main
from starling.tools.lib.local.processes import environment
from tests.support.process import CLI


def test_node_arguments_are_passed_on_unchanged(monkeypatch: pytest.MonkeyPatch) -> None:
    seen: list[list[str]] = []

    def node(argv: list[str]) -> int:
        seen.append(argv)
        return 7

    monkeypatch.setattr("starling.tools.cli.node_main", node)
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


@pytest.mark.slow
@pytest.mark.parametrize(
    "line",
    [
        "check {} -a hunter2",
        "check {} --password=hunter2",
        "check redis://:hunter2@{}",
        "call {} CONFIG SET cluster-secret hunter2",
        "acl setuser {} app >hunter2",
    ],
)
@pytest.mark.parametrize("variables", [environment(), {}], ids=["usual", "env -i"])
def test_ps_shows_only_the_subcommand(line: str, variables: dict[str, str]) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        silent.settimeout(60)
        args = line.format(f"127.0.0.1:{silent.getsockname()[1]}").split()
        with subprocess.Popen([*CLI, *args], env=variables) as tool:
            try:
                with silent.accept()[0]:
                    assert " ".join(psutil.Process(tool.pid).cmdline()).split() == ["starling", args[0]]
            finally:
                tool.kill()
