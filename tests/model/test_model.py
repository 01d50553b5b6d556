"""Checks the quick configurations of the failover model. `make model` checks all."""

from __future__ import annotations

import os
import shutil

import pytest

from tests.model.configurations import ALL, ANY_EPOCH_ACKS, GOALS, LIST_GOALS, LIST_RULES, QUICK, RULES
from tests.model.spin import IncompleteSearchError, search

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        not (shutil.which("spin") and shutil.which("gcc")) and os.environ.get("STARLING_REQUIRE_SPIN") != "1",
        reason="spin or gcc is not installed here",
    ),
]


# Each search compiles the model anew, and none depends on Starling's code. CI runs one for each outcome.
_IN_CI = {QUICK[name].outcome: name for name in reversed(QUICK)}.values()


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=() if name in _IN_CI else pytest.mark.release) for name in QUICK]
)
def test_the_search_has_the_expected_outcome(name):
    # These searches take less time than the optimizer would.
    result = search(QUICK[name].model, QUICK[name].constants(), optimize=False)
    assert result.outcome == QUICK[name].outcome, "\n".join(result.trail)


def test_every_rule_and_goal_has_a_configuration():
    rule_sets = [{*each.rules} for each in ALL.values()]
    for rule in (*RULES, *LIST_RULES):
        assert any(
            {*rules} - {rule} in rule_sets for rules in (RULES, ANY_EPOCH_ACKS, LIST_RULES) if rule in rules
        ), rule
    assert {each.goal for each in ALL.values()} >= {*GOALS, *LIST_GOALS}


@pytest.mark.parametrize(
    ("limit", "text"), [({"depth": 50}, "depth too small"), ({"memory_mb": 66}, "MEMLIM")]
)
def test_a_search_that_hits_a_limit_fails(limit, text):
    with pytest.raises(IncompleteSearchError, match=text):
        search("search.pml", QUICK["stale-lists"].constants(), optimize=False, **limit)
