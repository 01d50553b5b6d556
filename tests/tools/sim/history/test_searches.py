"""Tests the histories of `--search`, and that they notice a wrong result."""

from collections import Counter

import pytest
from typer.testing import CliRunner

from starling.cluster.commands.querying.fan_out import Coverage
from starling.cluster.commands.search.shards import changes
from starling.tools.sim.autopilot.run import try_autopilot
from starling.tools.sim.history.kinds import AUTOPILOT_GROUPS, SEARCH, select
from starling.tools.sim.history.run import try_history
from starling.tools.sim.subcommands import app
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

MOVES = ("key-by-key", "migrate-slots", "add-primary", "del-node")
FAULTS = ("failover", "crash", "quick-restart", "partition")
BY_HAND = select((SEARCH, *MOVES, *FAULTS))
SELF_MANAGING = select((SEARCH, "scale", "crash", "partition"), groups=AUTOPILOT_GROUPS)
ATOMIC, KEY_BY_KEY = "queries answered in an atomic move", "queries answered in a key-by-key move"


@pytest.mark.release
@pytest.mark.parametrize("first", range(1, 101, 20))
@pytest.mark.parametrize(
    ("run", "kinds", "moves"),
    [(try_history, BY_HAND, [ATOMIC, KEY_BY_KEY]), (try_autopilot, SELF_MANAGING, [ATOMIC])],
    ids=["history", "autopilot"],
)
def test_each_document_is_found_once_during_faults(run, kinds, moves, first):
    outcomes = [run(seed, kinds=kinds) for seed in range(first, first + 20)]
    assert {each.seed: each.reason for each in outcomes if each.is_broken} == {}
    hits = sum((Counter(each.hits) for each in outcomes), Counter())
    assert all(hits[move] >= len(outcomes) for move in moves), hits


@pytest.mark.parametrize(
    ("command", "move"), [("history --only cli-reshard", KEY_BY_KEY), ("autopilot --only scale", ATOMIC)]
)
def test_queries_are_answered_while_slots_move(command, move):
    result = CliRunner().invoke(app, f"{command} --search --seed 2 --seeds 1 --duration-ms 2000")
    assert result.exit_code == 0, result.output
    assert move in " ".join(result.output.split())


def forget_the_target(moving):
    return []


def forget_the_keys_of_the_source(moving):
    return [[slot, target, []] for slot, target, _ in moving]


@pytest.mark.parametrize(
    ("fault", "reason"), [(forget_the_target, "not linearizable"), (forget_the_keys_of_the_source, "repeats")]
)
def test_a_fault_in_the_coverage_is_found(monkeypatch, fault, reason):
    add = Coverage.add

    def add_wrongly(coverage, node_id, slots, answer):
        add(coverage, node_id, slots, answer._replace(moving=fault(answer.moving)))

    monkeypatch.setattr(Coverage, "add", add_wrongly)
    kinds = select((SEARCH, "cli-reshard"))
    outcomes = (try_history(seed, kinds=kinds, duration_ms=2000) for seed in known_first(range(1, 30)))
    assert any(reason in each.reason for each in outcomes)


def test_an_index_that_outlives_its_drop_is_found(monkeypatch):
    apply = changes._apply
    monkeypatch.setattr(
        changes, "_apply", lambda ctx, *args: b"FT.DROPINDEX" in ctx.argv or apply(ctx, *args)
    )
    outcomes = (
        try_history(seed, kinds=select([SEARCH]), duration_ms=1) for seed in known_first(range(1, 30))
    )
    assert any("other" in each.wrong for each in outcomes)
