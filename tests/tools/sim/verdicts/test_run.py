"""Tests that the answers of `starling status` come true, and that the search notices a wrong one."""

import json
from collections import Counter

import pytest
from typer.testing import CliRunner

from starling.tools.lib.health import stopping, writes
from starling.tools.sim.subcommands import app
from starling.tools.sim.verdicts import questions
from starling.tools.sim.verdicts.run import try_verdicts
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

BATCHES = [pytest.param(range(at, at + 20), marks=pytest.mark.release) for at in range(1, 201, 20)]


@pytest.mark.parametrize("seeds", [range(1, 7), *BATCHES], ids=lambda seeds: f"{seeds[0]}-{seeds[-1]}")
def test_the_answers_come_true(seeds):
    outcomes = [try_verdicts(seed) for seed in seeds]
    assert {each.seed: each.reason for each in outcomes if each.is_broken} == {}
    hits = sum((Counter(each.hits) for each in outcomes), Counter())
    assert hits["no operator needed, and writes worked"] > hits["an operator needed, and writes worked"]
    assert (
        hits["an operator needed, and the outage lasted"] > hits["an operator needed, and the outage ended"]
    )
    assert hits["stop refused"]
    assert hits["writes checked after a stop"]


def is_found(text, seeds, *kinds):
    return any(text in try_verdicts(seed, kinds).reason for seed in known_first(seeds))


def test_an_overlooked_lack_of_replicas_is_found(monkeypatch):
    monkeypatch.setattr(writes, "_shortage", lambda *_: ())
    assert is_found("wrong verdict", range(5, 100, 6), "blocked-port")


def test_a_stop_that_leaves_no_majority_is_found(monkeypatch):
    monkeypatch.setattr(stopping._Stop, "_majority", lambda _: ())
    assert is_found("wrong yes", range(32, 100, 6), "crash")


def test_a_stop_that_loses_writes_is_found(monkeypatch):
    monkeypatch.setattr(questions, "against_stop", lambda *_: {})
    assert is_found("writes are lost", range(26, 100, 6), "blocked-port")


def test_a_seed_always_gives_the_same_counts():
    result = CliRunner().invoke(app, ["verdicts", "--seed", "14", "--seeds", "1", "--json"])
    assert result.exit_code == 0, result.output
    assert json.loads(result.stdout) == {"seeds": 1, "hits": try_verdicts(14).hits, "broken": []}
