"""Tests that the production rows run under the settings that they name."""

from __future__ import annotations

from contextlib import ExitStack, closing
from dataclasses import replace

import pytest

from starling.tools.bench.harness.results import Plan
from starling.tools.bench.harness.servers import STARLING
from starling.tools.bench.reports.workload_report import headlines
from starling.tools.bench.workloads.cpu import measure
from starling.tools.bench.workloads.production import ALL_SETTINGS, apply, production_ids, run_production
from starling.tools.bench.workloads.targets import fresh_targets, load
from starling.tools.lib.client.connection import info
from tests.tools.bench.workloads.rows import row

PLAN = Plan([STARLING], 1, 0.01, 2000, requests=200)


@pytest.mark.e2e
def test_every_mix_runs_with_all_settings_in_effect() -> None:
    condition = replace(ALL_SETTINGS, connections=3, lifetime=4)
    with closing(fresh_targets([STARLING], 1)) as started, ExitStack() as stack:
        (target,) = next(started)
        apply(condition, target, stack)
        before = int(info(target.client, "stats")["total_connections_received"])
        for case in condition.cases():
            small = replace(case, data=replace(case.data, keys=min(case.data.keys, 10)), evicts=False)
            measured = measure(PLAN, small, load([target], small.data))
            assert not measured.errors and measured.value("Starling") > 0
        fields = info(target.client, "all")
        assert (fields["aof_enabled"], fields["connected_slaves"]) == ("1", "1")
        assert (fields["maxmemory"], fields["maxmemory_policy"]) == (str(1 << 30), "allkeys-lru")
        assert int(fields["total_connections_received"]) > before + 10
        assert target.client.call("CLIENT", "LIST").count(b"user=app") == 3


@pytest.mark.e2e
def test_loading_and_applying_are_measured() -> None:
    ids = ["production:rdb-load", "production:replica-apply"]
    rows = list(run_production(replace(PLAN, rows=ids)))
    assert [each.id for each in rows] == ids == production_ids()[-2:]
    assert all(each.value("Starling") > 0 for each in rows)


def test_summary_has_the_mean_the_worst_and_each_mix_with_all_settings() -> None:
    rows = [row("production:acl:set", 4, 1), row("production:all:cache", 1, 1)]
    assert {each.id: (each.value, each.row) for each in headlines({"production": rows})} == {
        "production-mean": (pytest.approx(0.25), ""),
        "production-worst": (0.25, "production:acl:set"),
        "production:all:cache": (1.0, ""),
    }
