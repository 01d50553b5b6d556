"""Sums up the workloads for the page. Unlike in the targets of report.py, a higher ratio is always better."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from statistics import geometric_mean

from starling.tools.bench.labels import label
from starling.tools.bench.markdown import comparison, table
from starling.tools.bench.records import Record, worst_first
from starling.tools.bench.results import Row, row_of
from starling.tools.bench.servers import STARLING
from starling.tools.bench.table import Cells
from starling.tools.bench.workloads.report import command_mean, headlines
from starling.tools.bench.workloads.sections import WORKLOADS
from starling.tools.bench.workloads.sharded_search import NODES, SUBJECTS, costs_by_query

_DIRECT = "deployed:(?!relayed).*"
_MAIN_JSON_ROWS = r"json\.([gs]et:(whole|member|filter|descent)|numincrby|arrappend|merge):10kb"
_MAIN_SEARCH_ROWS = r"search\.((tag|range|text|sorted|write|.*knn.*):25k|.*knn:250k)"
_SUMMARIES = {
    "Three nodes with an AOF, without pipelining": (
        ("Throughput overall", "deployed", f"{_DIRECT}:rate"),
        ("Throughput with asynchronous replication", "deployed", "deployed:async:.*:rate"),
        ("Throughput with write acks", "deployed", "deployed:acks:.*:rate"),
        ("Throughput with fsync on every write", "deployed", "deployed:always:.*:rate"),
        ("Throughput with write acks and fsync on every write", "deployed", "deployed:always-acks:.*:rate"),
        ("p99 latency", "deployed", f"{_DIRECT}:p99"),
        ("CPU time of all three nodes", "deployed", f"{_DIRECT}:cpu"),
        ("CPU time of the primary", "deployed", f"{_DIRECT}:primary-cpu"),
    ),
    "CPU time on one node": (
        ("Commands at pipeline depth 16", "commands", ".*"),
        ("Lua scripts", "lua", ".*"),
        ("Lua library functions", "library", ".*"),
        ("Applications with default settings", "mixes", ".*"),
        ("Applications with one production setting", "production", "production:(?!all:).*"),
        ("Applications with all production settings", "production", "production:all:.*"),
        ("One command on a huge value", "large", ".*:cpu"),
        ("Slowdown with ten times the data", "growth", ".*"),
    ),
    "Memory on one node": (
        ("Newly written data, per string or element", "shapes", ".*"),
        ("After eviction, deletes or expiry", "aged", ".*:resident"),
        ("Peak during one command on a huge value", "large", ".*:peak"),
    ),
    "JSON documents, beside Redis with RedisJSON": (
        ("CPU time for whole documents", "json", ".*:whole:.*"),
        ("CPU time of path commands", "json", r"json\.(?!memory|.*:whole:).*"),
        ("Memory", "json", r"json\.memory:.*"),
    ),
    "Search, beside Redis with RediSearch": (
        ("CPU time of queries without sorting", "search", r"search\.(tag|range|text|aggregate).*"),
        ("CPU time of sorted queries", "search", r"search\.sorted.*"),
        ("CPU time of vector queries", "search", ".*-(knn|filtered).*"),
        ("CPU time of indexing", "search", ".*(build|write):.*"),
        ("Memory of indexes", "search", ".*memory:.*"),
    ),
}
"""The lines of each table: a title, a section, and a pattern for the IDs of the rows to sum up."""
_REMARKS = {
    "deployed-relayed": "Clients of a replica's port get {:.0%} of the throughput of the primary's clients.",
    "used-memory-worst": "`used_memory` differs from the size of the stored data by at most {:.2f}%.",
    "json-growth-worst": "A counter in a document ten times as large costs at most {:.2f} times as much.",
}
"""The headline figures that do not compare Starling with another server."""
_SLOWEST, _LARGEST = 8, 3
_subject = partial(label, with_figure=False)


def paragraphs(records: Sequence[Record]) -> Iterator[str]:
    """Yields the page's headings, tables and remarks. A table without rows is an empty string."""
    rows = [each for each in records if not each.outdated]
    yield "### Summary"
    for heading, groups in _SUMMARIES.items():
        lines: list[Cells] = [(heading, "Cases", "Mean ratio", "Worst ratio", "Worst case")]
        for title, section, pattern in groups:
            ranked = worst_first(_select(rows, section, pattern))
            if ratios := {each.row: ratio for each in ranked if (ratio := _as_row(each).ratio())}:
                mean = command_mean(ratios) if section == "commands" else geometric_mean(ratios.values())
                lines.append((title, str(len(ratios)), f"{mean:.2f}", ranked[0].ratio, _subject(ranked[0])))
        yield table(lines, "|---|--:|--:|--:|---|")
    found = headlines({name: list(map(_as_row, _select(rows, name))) for name in WORKLOADS})
    yield from (_REMARKS[each.id].format(each.value) for each in found if each.id in _REMARKS)
    if failed := [label(each) for each in rows if not each.starling]:
        yield f"Not counted, because Starling failed: {'; '.join(failed)}."
    yield "### Selected cases"
    yield from _comparisons(rows)


def _comparisons(rows: Sequence[Record]) -> Iterator[str]:
    select = partial(_select, rows)
    sets = r"deployed:(async|acks):set:\d+"
    status = select("commands", "info|cluster-.*")
    others = [each for each in select("commands") if each not in status]
    tables = {
        "Throughput of three nodes": select("deployed", f"{sets}:rate"),
        "CPU time per request on their primary": select("deployed", f"{sets}:primary-cpu"),
        "Growth of a primary's AOF per write": select("deployed", ".*aof-size"),
        "Instructions per request with two replicas": select("instructions", ".*:executed"),
        "CPU time per request in applications": select("mixes") + select("production", "production:all:.*"),
        "CPU time per script call": select("lua"),
        "CPU time of status commands": status,
        "CPU time of other commands, worst ratios": worst_first(others)[:_SLOWEST],
        "Memory per string or element, worst ratios": worst_first(select("shapes"))[:_LARGEST],
        "CPU time of JSON commands": select("json", _MAIN_JSON_ROWS),
        "Memory per JSON document": select("json", r"json\.memory:.*:10kb"),
        "CPU time of Search requests": select("search", _MAIN_SEARCH_ROWS),
        "Indexes, per document": select("search", ".*(build|memory):25k"),
        "Share of the ten nearest vectors found": select("search", ".*recall:.*"),
    }
    yield from (comparison(title, some, _subject) for title, some in tables.items())
    yield _shard_costs(select("sharded-search"))
    yield comparison("Latency during other work", select("waits", ".*:longest|wait:monitored:p99"))
    yield comparison("Fixed costs of a node", select("empty", ".*:(start|memory|idle)"))


def _shard_costs(rows: Sequence[Record]) -> str:
    lines: list[Cells] = [
        (
            "CPU time of all shards together",
            "One node",
            "Three shards",
            "Times one node",
            "Each further shard",
        )
    ]
    values = {each.row: float(each.starling) for each in rows if float(each.starling or 0)}
    for name, (one, three, most) in costs_by_query(values).items():
        further, subject = (most - three) / (NODES[2] - NODES[1]), SUBJECTS[name]
        figures = f"{one:,.0f} µs", f"{three:,.0f} µs", f"{three / one:.1f}", f"{further:,.0f} µs"
        lines.append((subject[0].upper() + subject[1:], *figures))
    return table(lines, "|---|--:|--:|--:|--:|")


def _select(rows: Sequence[Record], section: str, pattern: str = ".*") -> list[Record]:
    title = WORKLOADS[section].title
    return [each for each in rows if each.section == title and re.fullmatch(pattern, each.row)]


def _as_row(record: Record) -> Row:
    figures = {STARLING.name: record.starling, "Redis": record.redis, "Valkey": record.valkey}
    return row_of(record.row, record.unit, {name: float(text) for name, text in figures.items() if text})
