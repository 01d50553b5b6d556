"""Tests the histories of `starling sim growth`, and that they notice lost keys."""

import json

import pytest
from typer.testing import CliRunner

from starling.cluster.node.migration.atomic import trimming
from starling.cluster.server.migration.slot_keys import used_databases
from starling.tools.sim.growth.run import try_growth
from starling.tools.sim.subcommands import app
from tests.support.seeds import known_first

pytestmark = pytest.mark.slow

NO_FAULTS = frozenset(("transactions",))


def test_growth_and_restores_lose_and_misplace_nothing():
    result = CliRunner().invoke(app, "growth --seeds 3 --workers 1 --json")
    summary = json.loads(result.stdout)
    assert [(each["seed"], each["wrong"].keys(), each["stuck"]) for each in summary["broken"]] == []
    assert summary["hits"].keys() >= {
        *(f"growth: {shards}-shard shapes reached" for shards in (1, 2, 3)),
        "archive: points with only whole databases",
        "archive: points with shards and whole databases",
    }


def test_a_sweep_of_whole_databases_by_hash_is_found(monkeypatch):
    monkeypatch.setattr(trimming, "trimmed_databases", lambda server: used_databases(server.databases))
    reasons = (try_growth(seed, NO_FAULTS).reason for seed in known_first(range(1, 10)))
    assert any("lost: " in each and "not linearizable" in each for each in reasons)
