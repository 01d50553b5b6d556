from __future__ import annotations

import sys

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.cli import main
from tests.support.process import output_of

SUBCOMMANDS = ["up", "down", "node", "create", "check", "info", "fix", "reshard", "rebalance"]
SUBCOMMANDS += ["add-node", "del-node", "failover", "call", "events", "top", "bench", "chaos", "sim"]
SUBCOMMANDS += ["config", "acl", "function"]


def test_help_lists_every_subcommand(starling) -> None:
    text = starling("--help").out
    for subcommand in SUBCOMMANDS:
        assert f" {subcommand} " in text


@pytest.mark.slow
@pytest.mark.parametrize(
    ("args", "unused"),
    [
        (["--help"], {"starling.tools.sim.subcommands", "textual"}),
        (["check", "--help"], {"starling.tools.bench"}),
    ],
)
def test_only_what_a_subcommand_needs_is_imported(args: list[str], unused: set[str]) -> None:
    program = f"import sys; from starling.tools.cli import main; main({args}); print(*sys.modules)"
    modules = {*output_of(sys.executable, "-c", program).split()}
    assert "starling.tools.admin.subcommands" in modules
    assert not {"starling.cluster.server", *unused} & modules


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
