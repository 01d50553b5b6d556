"""Converts benchmark rows to the form that `starling bench --json` prints.

Programs identify a row by its `title`, so the titles in JSON never change. The table may word them
differently.
"""

from __future__ import annotations

from dataclasses import asdict, replace

from starling.tools.bench.results import Row

_JSON_WORDING = {
    ", pipeline 16": ", 16 at a time",
    ", at maxmemory": ", memory full",
    ", ACL key patterns vs. none": ", key patterns beside none",
    ", ACL key patterns": ", by a user with key patterns",
    ", TLS": ", by TLS",
    ", lock release": ", release of a lock",
    ", acknowledged by a replica": ", answered when a replica has it",
    ": CPU time on the replica": ": the replica's work",
    ": peak memory of both nodes": ": most memory of both",
    ": peak memory": ": most memory",
    "RDB load": "load",
    "SIGKILL to first accepted write, node timeout": "from a kill to the next write, node-timeout",
    "time until a node accepts connections": "until a node listens",
}
"""Maps parts of the table's titles to their wording in JSON. A part precedes any part that it contains."""


def json_title(title: str) -> str:
    """Returns the stable title for JSON output, given a row's title in the table."""
    for in_table, in_json in _JSON_WORDING.items():
        title = title.replace(in_table, in_json)
    return title


def row_json(row: Row) -> dict[str, object]:
    """Returns a row with the readings of all its rounds, under their stable titles."""
    rounds = [
        {name: replace(reading, title=json_title(reading.title)) for name, reading in readings.items()}
        for readings in row.rounds
    ]
    return asdict(Row(json_title(row.title), row.unit, rounds))
