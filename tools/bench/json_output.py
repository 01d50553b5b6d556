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
"""Maps substrings of the printed benchmark titles to their fixed wording in JSON output. They are replaced in
order, so a substring must come before any shorter one that it contains.
"""


def json_title(title: str) -> str:
    """Converts a benchmark's title in the printed table to its title in JSON output, which never changes."""
    for in_table, in_json in _JSON_WORDING.items():
        title = title.replace(in_table, in_json)
    return title


def row_json(row: Row) -> dict[str, object]:
    """Returns one benchmark result, with the measurements of every repetition, as data for `--json`."""
    rounds = [
        {name: replace(reading, title=json_title(reading.title)) for name, reading in readings.items()}
        for readings in row.rounds
    ]
    return asdict(Row(json_title(row.title), row.unit, rounds))
