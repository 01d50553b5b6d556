from __future__ import annotations

import re
import sys
from importlib import import_module

import pytest
import typer

from starling.hot_path import PACKAGE
from starling.tools.cli import main
from starling.tools.command_line.application import load
from starling.tools.lib.console.subcommand_table import GROUPS, SUBCOMMANDS
from starling.tools.lib.errors import AdminError
from tests.support.process import output_of

MODULES = {f"starling.tools.{each.module}" for each in SUBCOMMANDS.values() if each.module}


@pytest.mark.slow
def test_the_table_agrees_with_the_declared_subcommands() -> None:
    tools = PACKAGE / "tools"
    declared = [("node", None)]
    for path in tools.rglob("*.py"):
        if "\napp = typer.Typer(" in path.read_text():
            module = ".".join(path.relative_to(tools).with_suffix("").parts)
            app = import_module(f"starling.tools.{module}").app
            names = ["sim"] if module == "sim.subcommands" else typer.main.get_group(app).commands
            declared += [(name, module) for name in names]
    assert sorted(declared) == sorted((each.name, each.module) for group in GROUPS.values() for each in group)


def test_help_has_one_complete_line_for_each_subcommand(starling, monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    text = re.sub(" +", " ", starling("--help").out)
    for title, group in GROUPS.items():
        assert f"{title}:\n" + "".join(f" {each.name} {each.summary}\n" for each in group) in text


@pytest.mark.slow
def test_each_subcommand_loads_and_no_nested_summary_is_cut_off(starling, monkeypatch) -> None:
    monkeypatch.setenv("COLUMNS", "80")
    for name in SUBCOMMANDS.keys() - {"node"}:
        assert load([name]).commands[name].help
        for line in starling(name, "--help").out.partition("\nCommands:\n")[2].splitlines():
            assert re.fullmatch(r"  \S.*[^.]\.", line)


def test_a_typo_gets_a_suggestion(starling) -> None:
    assert "Did you mean 'status'?" in starling("stauts", code=2).err


def test_a_subcommand_may_follow_two_dashes(starling) -> None:
    assert "is not an address" in starling("--", "check", "nonsense", code=1).err


@pytest.mark.slow
@pytest.mark.parametrize(
    ("args", "unused"),
    [
        (["--version"], {"typer", "rich"}),
        (["--help"], {"rich"}),
        (["stauts"], {"rich"}),
        (["status", "--help"], {"rich.table", "psutil"}),
        (["status", "nonsense"], {"rich.table", "psutil"}),
        (["check", "--help"], {"starling.cluster.session", "psutil"}),
        (["config", "--help"], {"psutil"}),
        (["backup", "--help"], {"psutil"}),
    ],
)
def test_only_what_a_subcommand_needs_is_imported(args: list[str], unused: set[str]) -> None:
    program = "import sys; from starling.tools.cli import main; main(); print(); print(*sys.modules)"
    modules = {*output_of(sys.executable, "-c", program, *args).splitlines()[-1].split()}
    assert "starling.tools.cli" in modules
    own = {f"starling.tools.{each.module}" for each in SUBCOMMANDS.values() if each.name == args[0]}
    assert modules & MODULES == own
    assert not {"starling.cluster.server", "starling.cluster.core", "textual", "redis", *unused} & modules


@pytest.mark.parametrize("args", [["frobnicate"], ["check"], ["reshard", "h:1", "--slots", "x", "--to", "y"]])
def test_a_wrong_command_line_is_exit_code_2(args: list[str], starling) -> None:
    assert "Usage" in starling(*args, code=2).err


def test_a_failure_is_one_line_and_exit_code_1(starling) -> None:
    captured = starling("check", "nonsense", code=1)
    assert captured.out == ""
    assert (
        captured.err
        == "starling: 'nonsense' is not an address: HOST:PORT is expected, such as 127.0.0.1:7000\n"
    )


@pytest.mark.parametrize(
    ("error", "code"), [(AdminError("no"), 1), (OSError(28, "No space left"), 1), (KeyboardInterrupt(), 130)]
)
def test_exceptions_become_exit_codes(
    error: BaseException, code: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(*arguments: object, **options: object) -> None:
        raise error

    monkeypatch.setattr("starling.tools.admin.subcommands.Client", fail)
    assert main(["check", "127.0.0.1:1"]) == code
