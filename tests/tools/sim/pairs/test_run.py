"""Tests that cluster-sick-failover does no harm, and that `starling sim pairs` notices if it does."""

from __future__ import annotations

import itertools
import json
from dataclasses import replace

import pytest
from typer.testing import CliRunner

from starling.cluster.core.failover.handover.disk_check import DiskCheck
from starling.cluster.node.lifecycle.stuck_scripts import StuckScripts
from starling.tools.sim.pairs import history
from starling.tools.sim.pairs.plan import SCRIPTS, Spell, draw_plan
from starling.tools.sim.pairs.run import run_plan
from starling.tools.sim.subcommands import app

pytestmark = pytest.mark.slow


def in_turn(kind, *, shards=1, **settings):
    """Returns a plan in which the first primary falls sick, and soon all other nodes."""
    plans = (draw_plan(seed, kind) for seed in itertools.count())
    plan = next(each for each in plans if (each.shards, each.replicas) == (shards, 2 if shards == 1 else 1))
    usual = {"cluster_node_timeout": "1000", "busy_reply_threshold": "1000", "cluster_write_acks": "1"}
    usual |= {"appendonly": "yes", "appendfsync": "everysec", "repl_diskless_sync_delay": "5"}
    plan = replace(plan, settings=plan.settings | usual | settings, incident="", retry_ms=10)
    if kind in SCRIPTS:
        spells = tuple(Spell(shard, 0, 500, 4500) for shard in range(shards))
        return replace(plan, spells=spells, takes_ms=1500, command="DEL")
    nodes = itertools.product(range(shards), range(plan.replicas + 1))
    spells = tuple(Spell(*node, 3500 if any(node) else 500, 11_000) for node in nodes)
    return replace(plan, spells=spells, takes_ms=8000, command="")


@pytest.mark.parametrize(
    ("kind", "shards"),
    [("read-only", 1), ("slow", 1), ("endless-script", 1), ("full", 3), ("long-script", 3)],
)
def test_sickness_of_all_nodes_is_no_worse_with_the_directive(kind, shards):
    pair = run_plan(in_turn(kind, shards=shards))
    assert pair.reason == ""
    assert pair.on.hits or any(pair.on.unserved_ms.values())
    assert pair.on.appends.acknowledged


def test_a_hand_over_among_slow_disks_is_found(monkeypatch):
    monkeypatch.setattr(DiskCheck, "end", lambda self: list(self._members.others))
    assert "longer outage: no writes" in run_plan(in_turn("slow")).reason


def test_copies_that_a_retried_script_uses_up_are_found(monkeypatch):
    monkeypatch.setattr(StuckScripts, "_abandoned", lambda self, _: self._server.drop_all_keys())
    pair = run_plan(in_turn("endless-script", appendonly="no", save=""))
    assert "nil for an existing key" in pair.on.reason
    assert pair.on.appends.lost
    assert not pair.off.is_broken


def test_partial_writes_that_are_served_are_found(monkeypatch):
    monkeypatch.setattr(StuckScripts, "_abandoned", lambda *_: None)
    monkeypatch.setattr(history, "_LIMIT_MS", 5000)
    result = CliRunner().invoke(app, ["pairs", "--seed", "4", "--seeds", "1", "--json"])
    assert result.exit_code == 1
    assert "on: half a script" in json.loads(result.stdout)["broken"][0]["reason"]


def test_a_seed_always_prints_the_same_timeline():
    args = ["pairs", "--seed", "4", "--seeds", "1", "--timeline"]
    first, second = (CliRunner().invoke(app, args) for _ in range(2))
    assert first.exit_code == 0, first.output
    assert "a script is sent to" in first.stdout
    assert first.stdout == second.stdout
