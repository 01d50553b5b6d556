from __future__ import annotations

import os
import signal
from collections.abc import Generator

import pytest

from starling.tools.bench.harness.results import Plan, Row
from starling.tools.bench.harness.run import Section, machine, run
from starling.tools.lib.console.interrupts import interrupted_once
from starling.tools.lib.errors import AdminError
from tests.tools.bench.conftest import REDIS_STAND_IN

PLAN = Plan((REDIS_STAND_IN,), 1, 0.1, 1)


@pytest.mark.parametrize(
    ("error", "reason"), [(AdminError("no luck\ntoday"), "no luck today"), (KeyError(), "KeyError")]
)
def test_failure_is_returned_and_keeps_the_earlier_rows(error: Exception, reason: str) -> None:
    def rows(plan: Plan) -> Generator[Row]:
        yield Row("first", "/s", [])
        raise error

    reported: list[Row] = []
    assert run(Section("any", rows, 1), PLAN, reported.append) == reason
    assert [row.title for row in reported] == ["first"]


def test_section_is_cleaned_up_before_an_interrupt_propagates() -> None:
    ended = []

    def rows(plan: Plan) -> Generator[Row]:
        try:
            yield Row("first", "/s", [])
        finally:
            ended.append(True)

    def interrupted(row: Row) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        run(Section("any", rows, 1), PLAN, interrupted)
    assert ended


def test_cleanup_failure_does_not_hide_an_interrupt() -> None:
    def rows(plan: Plan) -> Generator[Row]:
        try:
            yield Row("first", "/s", [])
            raise KeyboardInterrupt
        finally:
            raise AdminError("the node does not stop")

    with pytest.raises(KeyboardInterrupt):
        run(Section("any", rows, 1), PLAN, lambda _: None)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_second_interrupt_is_ignored_during_cleanup(number: signal.Signals) -> None:
    before = signal.getsignal(number)
    with pytest.raises(KeyboardInterrupt), interrupted_once(force=True):
        try:
            os.kill(os.getpid(), number)
        finally:
            os.kill(os.getpid(), number)
            os.kill(os.getpid(), signal.SIGINT)
    assert signal.getsignal(number) is before


def test_machine_description_is_one_line() -> None:
    text = machine([REDIS_STAND_IN])
    assert "\n" not in text and "redis-server 8." in text
