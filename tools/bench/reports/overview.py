"""Sums up the workloads for the page. Unlike in workload_report.py, a higher ratio is always better."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from functools import partial
from statistics import geometric_mean, median

from starling.tools.bench.harness.results import Row, row_of
from starling.tools.bench.harness.servers import STARLING
from starling.tools.bench.reports.labels import label
from starling.tools.bench.reports.markdown import comparison, table
from starling.tools.bench.reports.records import Record, worst_first
from starling.tools.bench.reports.table import Cells
from starling.tools.bench.reports.workload_report import command_mean, headlines
from starling.tools.bench.workloads.catalog import WORKLOADS
from starling.tools.bench.workloads.sharded_search import NODES, costs_by_query
from starling.tools.bench.workloads.types import TYPES

_DIRECT = "deployed:(async|acks|always|always-acks):.*"
_SUMMARIES = {
    "Three nodes with an AOF, without pipelining": (
        ("Throughput overall", "deployed", f"{_DIRECT}:rate"),
        ("Throughput with asynchronous replication", "deployed", "deployed:async:.*:rate"),
        ("Throughput with write acks", "deployed", "deployed:acks:.*:rate"),
        ("Throughput with fsync on every write", "deployed", "deployed:always:.*:rate"),
        ("Throughput with write acks and fsync on every write", "deployed", "deployed:always-acks:.*:rate"),
        ("Throughput with write acks and fsyncs of 1 ms", "deployed", "deployed:slow-disk:.*:rate"),
        ("p99 latency", "deployed", f"{_DIRECT}:p99"),
        ("CPU time of all three nodes", "deployed", f"{_DIRECT}:cpu"),
        ("CPU time of the primary", "deployed", f"{_DIRECT}:primary-cpu"),
    ),
    "CPU time on one node": (
        ("Nine common commands, with the defaults", "common", "common:durable:(?!script:).*"),
        ("All commands, with the defaults", "durable", ".*"),
        ("Lua scripts, with the defaults", "common", "common:durable:script:.*"),
        ("Nine common commands", "common", "common:no-disk:(?!script:).*"),
        ("All commands", "commands", ".*"),
        ("Lua scripts", "lua", ".*"),
        ("Lua library functions", "library", ".*"),
        ("Applications", "mixes", ".*"),
        ("Applications with one production setting", "production", "production:(?!all:).*"),
        ("Applications with all production settings", "production", "production:all:.*"),
        ("One command on a huge value", "large", ".*:cpu"),
        ("Slowdown with ten times the data", "growth", ".*"),
    ),
    "Latency on one node": (("Slowest GET during heavy work", "waits", ".*:longest"),),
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
    "Bloom filters, beside Redis with RedisBloom": (
        ("CPU time", "bloom", r"bf\.(?!memory).*"),
        ("Memory", "bloom", r"bf\.memory:.*"),
    ),
    "Time series, sketches and arrays, beside Redis with their modules": tuple(
        (f"{each.TITLE}: {figure}", name, pattern)
        for name, each in TYPES.items()
        if name != "bloom"
        for figure, pattern in (("CPU time", r"(?!.*\.memory:).*"), ("memory", r".*\.memory:.*"))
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
_SIZING = {
    "Throughput of three nodes": ("deployed", r"deployed:(async|acks):set:\d+:rate"),
    "Throughput with the default durability": ("deployed", r"deployed:(always-acks|slow-disk):set:\d+:rate"),
    "Throughput as a cache": ("deployed", r"deployed:cache-conf:set:\d+:rate"),
    "One reader of another key, beside the writers": (
        "deployed",
        "deployed:(always-acks|slow-disk):.*:reads",
    ),
    "Growth of a primary's AOF per write": ("deployed", ".*aof-size"),
    "Indexes, per document": ("search", ".*(build|memory):25k"),
    "Fixed costs of a node": ("empty", ".*:(start|memory|idle)"),
}
"""The tables of absolute figures, each with its section and pattern. The CSV file has the other rows."""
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
                is_by_command = section in ("commands", "durable")
                mean = command_mean(ratios) if is_by_command else geometric_mean(ratios.values())
                lines.append((title, str(len(ratios)), f"{mean:.2f}", ranked[0].ratio, _subject(ranked[0])))
        yield table(lines, "|---|--:|--:|--:|---|")
    found = headlines({name: list(map(_as_row, _select(rows, name))) for name in WORKLOADS})
    yield from (_REMARKS[each.id].format(each.value) for each in found if each.id in _REMARKS)
    yield _shard_costs(_select(rows, "sharded-search"))
    if failed := [label(each) for each in rows if not each.starling]:
        yield f"Not counted, because Starling failed: {'; '.join(failed)}."
    yield "### Figures for sizing"
    for title, (section, pattern) in _SIZING.items():
        yield comparison(title, _select(rows, section, pattern), label if section == "empty" else _subject)


def _shard_costs(rows: Sequence[Record]) -> str:
    costs = costs_by_query({each.row: float(each.starling) for each in rows if float(each.starling or 0)})
    if not costs:
        return ""
    factors = [three / one for one, three, _ in costs.values()]
    further = median((most - three) / (NODES[2] - NODES[1]) for _, three, most in costs.values())
    return (
        f"On three shards, a Search query needs {min(factors):.1f} to {max(factors):.1f} times the CPU time "
        f"of one node. Each further shard adds a median of {further:,.0f} µs."
    )


def _select(rows: Sequence[Record], section: str, pattern: str = ".*") -> list[Record]:
    title = WORKLOADS[section].title
    return [each for each in rows if each.section == title and re.fullmatch(pattern, each.row)]


def _as_row(record: Record) -> Row:
    figures = {STARLING.name: record.starling, "Redis": record.redis, "Valkey": record.valkey}
    return row_of(record.row, record.unit, {name: float(text) for name, text in figures.items() if text})
