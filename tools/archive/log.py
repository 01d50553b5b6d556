"""Implements `starling archive log`."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from functools import lru_cache

from starling.tools.archive.summary import Summary
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.selection import CommandFilter
from starling.tools.lib.archives.writes import UNKNOWN_DATABASE, Writes, writes_after
from starling.tools.lib.console.quoting import json_commands, quoted_commands

_as_json = lru_cache(maxsize=64)(json.dumps)


def selected(catalog: Catalog, from_ms: int, to_ms: int, wanted: CommandFilter) -> Iterator[Writes]:
    """The commands that do not fit are left out. Their writes stay, empty, so the others keep their ids."""
    for point, batches in writes_after(catalog, from_ms - 1):
        for batch in batches:
            if wanted.names or wanted.patterns:
                batch.writes[:] = [[*filter(wanted.fits, each)] for each in batch.writes]
            if batch.time_ms <= to_ms and any(batch.writes):
                yield batch
        if point.time_ms >= to_ms:
            return


def show_log(batches: Iterator[Writes], summary: Summary, *, only_summary: bool, as_json: bool) -> None:
    """JSON has either the writes or the summary, so that all its lines have one form."""
    has_summary, write = only_summary or not as_json, sys.stdout.write
    for batch in batches:
        if has_summary:
            summary.add(batch)
        if not only_summary:
            write(_json(batch) if as_json else _text(batch))
    if has_summary:
        write((json.dumps(summary.as_json()) if as_json else "\n".join(summary.lines())) + "\n")
    sys.stdout.flush()


def _text(batch: Writes) -> str:
    start, node = f"{_time(batch.time_ms)} {batch.id_prefix}", batch.shard.address
    text = iter(quoted_commands([argv for each in batch.writes for _, _, argv in each])).__next__
    lines = [
        f'{start}{number} [{"?" if database == UNKNOWN_DATABASE else database} {node}] "{text()}"'
        + ("\n" if name == argv[0] else f" ({name.decode()})\n")
        for number, commands in enumerate(batch.writes, batch.first)
        for database, name, argv in commands
    ]
    return "".join(lines)


def _json(batch: Writes) -> str:
    start, node = (
        f'{{"time": "{_time(batch.time_ms)}", "id": "{batch.id_prefix}',
        _as_json(batch.shard.address),
    )
    text = iter(json_commands([argv for each in batch.writes for _, _, argv in each])).__next__
    lines = [
        f'{start}{number}", "database": {"null" if database == UNKNOWN_DATABASE else database}, '
        f'"node": {node}, "command": ["{text()}"]'
        + ("}\n" if name == argv[0] else f', "origin": "{name.decode()}"}}\n')
        for number, commands in enumerate(batch.writes, batch.first)
        for database, name, argv in commands
    ]
    return "".join(lines)


def _time(time_ms: int) -> str:
    return f"{_second(time_ms // 1000)}{time_ms % 1000:03}Z"


@lru_cache(maxsize=1)
def _second(time_s: int) -> str:
    return show_time(time_s * 1000)[:-4]
