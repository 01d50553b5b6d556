"""Tests of the JSON section: its documents, its peer, its targets and its tables."""

from __future__ import annotations

import json
import shlex

import pytest

from starling.tools.bench.harness.peers import MODULES_VARIABLE, with_modules_server
from starling.tools.bench.harness.results import Plan, row_of
from starling.tools.bench.harness.servers import STARLING, Program
from starling.tools.bench.reports.overview import paragraphs
from starling.tools.bench.reports.records import WORKLOADS, Record
from starling.tools.bench.reports.workload_report import headlines, summary
from starling.tools.bench.workloads.documents import CASES, document_ids, run_documents
from starling.tools.lib.errors import AdminError


def test_documents_differ_and_have_the_size_in_their_id() -> None:
    for size, data in {case.id.rpartition(":")[2]: case.data for case in CASES}.items():
        first, second = data.document(data.keys - 1), data.document(data.keys - 2)
        assert len(first) == pytest.approx(float(size[:-1].replace("k", "e3").replace("m", "e6")), rel=0.1)
        assert json.loads(first)["items"][0] != json.loads(second)["items"][0]


def test_starling_is_measured_alone_without_a_server_with_modules(monkeypatch, tmp_path) -> None:
    monkeypatch.delenv(MODULES_VARIABLE, raising=False)
    assert with_modules_server([STARLING, Program("Redis", ("redis-server",))]) == [STARLING]
    *_, remark = summary({"json": [row_of("json.type:10kb", " us", {"Starling": 1})]}, ["Starling"])
    assert MODULES_VARIABLE in remark
    monkeypatch.setenv(MODULES_VARIABLE, str(tmp_path / "missing"))
    with pytest.raises(AdminError, match="missing is not executable"):
        with_modules_server([STARLING])


@pytest.mark.e2e
def test_memory_is_measured_per_document_beside_the_named_server(monkeypatch, tmp_path) -> None:
    peer = tmp_path / "server"
    peer.write_text(f'#!/bin/sh\nexec {shlex.join(STARLING.command)} "$@"\n')
    peer.chmod(0o755)
    monkeypatch.setenv(MODULES_VARIABLE, str(peer))
    (row,) = run_documents(Plan([STARLING], 1, 0.01, 40_000, rows=["json.memory:new:10kb"]))
    assert min(row.value("Starling"), row.value("Redis")) > 1000


def test_each_kind_of_row_has_its_own_target() -> None:
    costs = {"get:whole:1mb": 12, "memory:new:1mb": 6, "numincrby:100kb": 5, "numincrby:1mb": 11}
    rows = [row_of(f"json.{row}", " us", {"Starling": cost, "Redis": 10}) for row, cost in costs.items()]
    assert {each.id: each.cells()[1:] for each in headlines({"json": rows})} == {
        "json-whole-worst": ("1.20", "<= 1.0", "missed"),
        "json-memory-worst": ("0.60", "<= 0.7", ""),
        "json-path-worst": ("1.10", "<= 1.5", ""),
        "json-growth-worst": ("2.20", "<= 2.0", "missed"),
    }


def test_the_page_has_a_summary() -> None:
    rows = [Record(WORKLOADS, "JSON documents", row, "us", "1", "2", ratio="2") for row in document_ids()]
    text = "\n".join(paragraphs(rows))
    assert "| CPU time for whole documents | 9 |" in text and "| Memory | 6 |" in text
    assert "costs at most 1.00 times as much" in text
