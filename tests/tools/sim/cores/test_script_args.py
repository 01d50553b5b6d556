from __future__ import annotations

import pytest

from starling.tools.sim.cores.script_args import (
    Host,
    NodeName,
    PeriodMs,
    ScriptError,
    bind_args,
    decimal,
    integer,
)


def command(name: NodeName, period_ms: PeriodMs = 5, *hosts: Host) -> None:
    """A sample script command with a required, an optional and a variadic parameter."""


def test_arguments_are_parsed_by_their_annotations() -> None:
    assert bind_args(command, ["n1", "7", "10.0.0.1", "::1"], str.upper).args == ("N1", 7, "10.0.0.1", "::1")
    assert bind_args(command, ["n1"], str).args == ("n1",)


def test_wrong_argument_count_shows_the_usage() -> None:
    with pytest.raises(ScriptError, match=r"expected: NAME \[PERIOD_MS\] HOSTS\.\.\.$"):
        bind_args(command, [], str)


@pytest.mark.parametrize("arg", ["", "x", "1.5", "0", "8"])
def test_integers_are_checked_against_their_bounds(arg: str) -> None:
    parse = integer(1, 7)
    assert [parse("1"), parse("7")] == [1, 7]
    with pytest.raises(ScriptError, match=f"'{arg}' is not a whole number from 1 to 7"):
        parse(arg)


@pytest.mark.parametrize("arg", ["", "x", "nan", "inf", "-0.1", "1.1"])
def test_decimals_are_checked_against_their_bounds(arg: str) -> None:
    parse = decimal(0.0, 1.0)
    assert [parse("0"), parse(".5"), parse("1")] == [0.0, 0.5, 1.0]
    with pytest.raises(ScriptError, match=f"'{arg}' is not a number from 0.0 to 1.0"):
        parse(arg)
