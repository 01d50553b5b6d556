"""Tests of the Search section: its rows, its targets and its tables."""

from __future__ import annotations

import pytest

from starling.tools.bench.harness.peers import MODULES_VARIABLE
from starling.tools.bench.harness.results import Plan, row_of
from starling.tools.bench.harness.servers import STARLING
from starling.tools.bench.reports.overview import paragraphs
from starling.tools.bench.reports.records import WORKLOADS, Record
from starling.tools.bench.reports.workload_report import headlines
from starling.tools.bench.workloads import search, sharded_search


@pytest.mark.e2e
def test_every_row_of_a_size_is_measured(monkeypatch) -> None:
    monkeypatch.delenv(MODULES_VARIABLE, raising=False)
    monkeypatch.setitem(search.SIZES, "25k", 100)
    monkeypatch.setattr(search, "_PROBES", 5)
    monkeypatch.setattr(search, "_SETTLE_S", 0)
    rows = {
        row.id: row.value("Starling") for row in search.run_search(Plan([STARLING], 1, 0, 100, requests=2))
    }
    assert list(rows) == [row for row in search.search_ids() if row.endswith(":25k")]
    assert rows["search.hnsw-recall:25k"] == 1


@pytest.mark.parametrize(
    ("rows", "servers"), [((), [2, 2, 2, 2] + [2, 2, 2, 1] * 2), (["search.hnsw-knn:250k"], [2])]
)
def test_the_peer_builds_the_large_graph_only_on_request(monkeypatch, rows, servers) -> None:
    started = []

    def fresh_targets(programs, *_, **__):
        started.append(len(programs))
        yield []

    monkeypatch.setenv(MODULES_VARIABLE, "true")
    monkeypatch.setattr(search, "fresh_targets", fresh_targets)
    for name in ("_fields", "_flat", "_json", "_hnsw"):
        monkeypatch.setattr(search, name, lambda _: [])
    list(search.run_search(Plan([STARLING], 1, 0, 250_000, rows=rows)))
    assert started == servers


def test_each_kind_of_row_has_its_own_target() -> None:
    costs = {"tag:25k": 16, "hnsw-build:25k": 0.5, "flat-knn:250k": 8, "hnsw-knn:250k": 2}
    rows = [row_of(f"search.{row}", " us", {"Starling": cost, "Redis": 10}) for row, cost in costs.items()]
    assert {each.id: each.cells()[1:] for each in headlines({"search": rows})} == {
        "search-query-worst": ("1.60", "<= 1.5", "missed"),
        "search-exact-worst": ("0.80", "<= 1.0", ""),
        "search-build-worst": ("0.05", "<= 0.1", ""),
        "search-hnsw-share": ("0.25", "<= 0.2", "missed"),
    }


def test_the_main_queries_have_targets_with_100_000_documents() -> None:
    costs = {"aggregate-counts:100k": 0.4, "text:100k": 2.5, "text:25k": 9}
    rows = [row_of(f"search.{row}", " us", {"Starling": cost, "Redis": 10}) for row, cost in costs.items()]
    cells = {each.id: each.cells()[1:] for each in headlines({"search": rows})}
    assert cells["search.aggregate-counts:100k"] == ("0.04", "<= 0.02", "missed")
    assert cells["search.text:100k"] == ("0.25", "<= 0.3", "")
    assert cells["search-query-mean"] == ("0.10", "<= 0.5", "")


def test_the_page_has_the_main_rows_and_a_summary() -> None:
    rows = [Record(WORKLOADS, "Search", row, "us", "1", "2", ratio="2") for row in search.search_ids()]
    text = "\n".join(paragraphs(rows))
    assert "| Build of a FLAT index, with 25,000 documents | 1 µs | 2 µs | 2 |" in text
    assert "| Memory of indexes | 12 |" in text


@pytest.mark.e2e
def test_every_query_is_measured_across_shards(monkeypatch) -> None:
    monkeypatch.setattr(sharded_search, "NODES", (1, 2))
    rows = sharded_search.run_sharded_search(Plan([STARLING], 1, 0, 100, requests=2))
    assert [row.id for row in rows] == sharded_search.sharded_search_ids()


def test_shards_are_compared_with_one_node() -> None:
    costs = {f"sharded-search:hnsw:{nodes}": cost for nodes, cost in ((1, 100), (3, 250), (6, 370))}
    rows = [row_of(row, " us", {"Starling": cost}) for row, cost in costs.items()]
    assert [each.cells()[1:] for each in headlines({"sharded-search": rows})] == [
        ("2.50", "<= 2.0", "missed")
    ]
    records = [Record(WORKLOADS, "Search across shards", row, "us", str(cost)) for row, cost in costs.items()]
    text = "\n".join(paragraphs(records))
    assert "needs 2.5 to 2.5 times the CPU time" in text and "adds a median of 40 µs" in text
