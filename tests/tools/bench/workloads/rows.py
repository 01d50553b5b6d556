"""Builds a row of a workload report from made-up readings."""

from __future__ import annotations

from starling.tools.bench.harness.results import Reading, Row

SERVERS = ("Starling", "Redis", "Valkey", "interpreted", "baseline")


def row(row_id: str, *values: float | None) -> Row:
    readings = {
        name: Reading(row_id, each, " us") for name, each in zip(SERVERS, values, strict=False) if each
    }
    return Row(row_id, " us", [readings], row_id)
