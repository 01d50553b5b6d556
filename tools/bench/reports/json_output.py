"""Converts benchmark rows to the form that `starling bench --json` prints.

Programs identify a row by its `id` or its `title`, so in JSON both hold the row's ID, which never changes.
The table may word the title differently.
"""

from __future__ import annotations

from starling.tools.bench.harness.results import Row


def row_json(row: Row) -> dict[str, object]:
    """Returns one benchmark result, with the measurements of every repetition, as data for `--json`."""
    title = row.id or row.title
    rounds = [
        {
            name: {"title": title, "value": reading.value, "unit": reading.unit, "cpu_s": reading.cpu_s}
            for name, reading in readings.items()
        }
        for readings in row.rounds
    ]
    found: dict[str, object] = {
        "id": title,
        "title": title,
        "unit": row.unit,
        "ratio": row.ratio(),
        "rounds": rounds,
    }
    return {**found, "errors": row.errors} if row.errors else found
