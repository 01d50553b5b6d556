"""Tests for reading callgrind's files, and for the cost per request."""

from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.bench.harness.callgrind import Counts, parse, per_request
from starling.tools.lib.errors import AdminError

PROFILE = "events: Ir Dr Dw I1mr D1mr D1mw ILmr DLmr DLmw\nsummary: 1 1 1\n\nfn=(1) main\n0 7 2\n\n"


@pytest.mark.parametrize(
    ("totals", "expected"),
    [("900 80 70 60 5 4 3 2 1", (900, 60, 9)), ("900 80 70 60", (900, 60, 0)), ("0", (0, 0, 0))],
)
def test_the_totals_are_read_with_or_without_trailing_zeros(totals, expected):
    assert parse(f"{PROFILE}totals: {totals}\n") == expected


@pytest.mark.parametrize("text", ["", PROFILE, f"{PROFILE}totals: 90"])
def test_a_truncated_profile_is_refused(text):
    with pytest.raises(AdminError, match="incomplete"):
        parse(text)


def test_idle_work_is_subtracted_down_to_zero():
    assert per_request(Counts(5000, 300, 10), Counts(1000, 50, 20), 100) == (40, 2.5, 0)


def test_the_function_that_callgrind_leaves_out_is_compiled():
    declarations = (Path(__file__).parents[4] / "cluster/node/os").glob("*.pxd")
    assert sum(path.read_text().count(" run_cycle(") for path in declarations) == 1
