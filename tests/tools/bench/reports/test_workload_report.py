"""Tests for the ratios and the summary of the workloads."""

from __future__ import annotations

import pytest

from starling.tools.bench.harness.results import matches
from starling.tools.bench.reports.workload_report import headlines, summary
from tests.tools.bench.workloads.rows import SERVERS, row


def test_ratio_is_to_the_better_peer_that_has_the_command() -> None:
    assert row("get", 4, 3, 2, 1).ratio() == 0.5
    assert row("get", 4, 3, None).ratio() == 0.75
    assert row("get", 4).ratio() is None


def test_each_command_counts_once_and_info_has_its_own_target() -> None:
    rows = [
        row("get:small", 1, 1),
        row("get:large", 16, 1),
        row("set", 1, 32),
        row("info", 64, 1),
        row("new", 1),
    ]
    found = {each.id: (each.value, each.row, each.cells()[-1]) for each in headlines({"commands": rows})}
    assert found == {
        "commands-mean": (pytest.approx(0.5), "", "missed"),
        "commands-worst": (1 / 16, "get:large", "missed"),
        "info": (1 / 64, "", "missed"),
    }


def test_cluster_slots_is_not_the_slowest_data_command() -> None:
    found = {
        each.id: each for each in headlines({"commands": [row("get", 2, 1), row("cluster-slots", 4, 1)]})
    }
    assert (found["commands-worst"].row, found["cluster-slots"].value) == ("get", 0.25)


def test_all_production_settings_together_are_not_averaged_with_single_ones() -> None:
    rows = [row("production:tls:cache", 1, 1), row("production:all:cache", 4, 1)]
    found = {each.id: each.value for each in headlines({"production": rows})}
    assert found == {"production:all:cache": 0.25, "production-mean": 1, "production-worst": 0.25}


def test_the_baseline_has_its_own_means_and_is_not_a_peer() -> None:
    results = {"commands": [row("get", 100, 200, None, None, 96)], "shapes": [row("a", 102, 1, 1, 1, 100)]}
    found = {each.id: each.cells()[1:] for each in headlines(results)}
    assert found["commands-mean"][0] == "2.00"
    assert found["baseline-commands-mean"] == ("0.96", ">= 0.97", "missed")
    assert found["baseline-memory-mean"] == ("1.02", "<= 1.03", "")


def test_memory_is_summed_up_as_a_multiple_of_the_leaner_peer() -> None:
    rows = [row("memory:a", 40, 20, 30), row("memory:b", 10, 30, 20)]
    found = [(each.value, each.row, each.cells()[-1]) for each in headlines({"shapes": rows})]
    assert found == [(pytest.approx(1), "", ""), (2, "memory:a", "missed")]


def test_summary_lists_the_worst_rows_and_those_that_were_not_counted() -> None:
    rows = [row(f"c{cost}", cost, 1) for cost in range(1, 21)] + [row("new", 1), row("broken", None, 1)]
    lines = list(summary({"commands": rows}, SERVERS[:3]))
    assert [line.split()[0] for line in lines[:3]] == ["Slowest", "c20", "c19"]
    assert "Starling failed: broken" in lines[-2]
    assert lines[-1].endswith("no peer ran them: new.")


def test_a_name_selects_its_forms_but_no_longer_names() -> None:
    ids = ["set:small", "set:ex:small", "setex:small", "get:small"]
    assert [each for each in ids if matches(each, "set")] == ids[:2]
    assert [each for each in ids if matches(each, "set*")] == ids[:3]


def test_aged_rows_are_judged_by_the_worst_including_an_undercount() -> None:
    rows = [row("aged:a:resident", 28, 30, 20), row("aged:a:error", -60), row("aged:b:error", 2)]
    found = [(each.value, each.row, each.cells()[-1]) for each in headlines({"aged": rows})]
    assert found == [(1.4, "aged:a:resident", "missed"), (60, "aged:a:error", "missed")]
    assert "Not counted" not in "".join(summary({"aged": rows}, SERVERS))


def test_a_wait_meets_its_target_if_it_is_short_or_close_to_the_better_peers() -> None:
    rows = [row("short", 9, 1, 1), row("close", 28, 20, 30), row("long", 32, 30, 20)]
    rows.append(row("wait:monitored:p99", 2, 1, 1))
    found = {each.row or each.id: each.cells()[-1] for each in headlines({"waits": rows})}
    assert found == {"short": "", "close": "", "long": "missed", "wait:monitored:p99": "missed"}
