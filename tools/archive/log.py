"""Implements `starling archive log`."""

from __future__ import annotations

import json
import sys
from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache

from starling.cluster.spec.command import COMMANDS
from starling.tools.archive.summary import Summary
from starling.tools.archive.timeline import open_gap
from starling.tools.lib.archives.catalog import Catalog, now_ms, show_time
from starling.tools.lib.archives.writes import (
    OF_ALL_KEYS,
    UNKNOWN_DATABASE,
    Writes,
    writes_after,
    written_keys,
)
from starling.tools.lib.bulk.reading.inputs import any_matcher
from starling.tools.lib.console.output import print_error
from starling.tools.lib.console.quoting import json_lines, quoted, quoted_lines
from starling.tools.lib.errors import AdminError

_DEFAULT_MS = 3_600_000
_as_json = lru_cache(maxsize=64)(json.dumps)


def period(catalog: Catalog, from_ms: int | None, to_ms: int | None) -> tuple[int, int]:
    """Returns the part of the period that the archive covers. By default, that is its last hour."""
    if not (spans := catalog.spans()):
        raise AdminError("the archive has no restore point yet")
    oldest_ms, newest_ms = spans[-1].first.time_ms, spans[0].end_ms
    end_ms = newest_ms if to_ms is None else to_ms
    start_ms = end_ms - _DEFAULT_MS if from_ms is None else from_ms
    extent = f"the archive goes from {show_time(oldest_ms)} to {show_time(newest_ms)}"
    if start_ms > newest_ms or end_ms < oldest_ms:
        raise AdminError(f"{extent}, and has nothing of that period")
    if (from_ms or oldest_ms) < oldest_ms or end_ms > newest_ms:
        print_error(f"warning: {extent}")
    if to_ms is None and (cause := open_gap(catalog, spans[0], now_ms())):
        print_error(f"warning: the writes after {show_time(newest_ms)} are missing: {cause}")
    for gap_ms in catalog.gaps(start_ms, end_ms):
        first, last = map(show_time, gap_ms)
        print_error(f"warning: the writes from {first} to {last} are missing, or have a later time")
    return max(start_ms, oldest_ms), min(end_ms, newest_ms)


def selected(
    catalog: Catalog, from_ms: int, to_ms: int, patterns: Sequence[bytes], names: Collection[bytes]
) -> Iterator[Writes]:
    """A flush fits any pattern."""
    if unknown := [each for each in names if each.lower() not in COMMANDS]:
        raise AdminError(f"--command needs the built-in name of a command, and not {quoted(unknown[0])}")
    matches = any_matcher(patterns)
    for point, batches in writes_after(catalog, from_ms - 1):
        for writes in batches:
            commands = writes.commands
            if names:
                commands[:] = [each for each in commands if each[0] in names]
            if patterns:
                commands[:] = [
                    each
                    for each in commands
                    if any(map(matches, written_keys(each))) or each[0] in OF_ALL_KEYS
                ]
            if commands and writes.time_ms <= to_ms:
                yield writes
        if point.time_ms >= to_ms:
            return


def show_log(batches: Iterator[Writes], summary: Summary, *, only_summary: bool, as_json: bool) -> None:
    """JSON has either the writes or the summary, so that all its lines have one form."""
    has_summary, write = only_summary or not as_json, sys.stdout.write
    for writes in batches:
        if has_summary:
            summary.add(writes)
        if not only_summary:
            write(_json(writes) if as_json else _text(writes))
    if has_summary:
        write((json.dumps(summary.as_json()) if as_json else "\n".join(summary.lines())) + "\n")
    sys.stdout.flush()


def _text(writes: Writes) -> str:
    database = "?" if writes.database == UNKNOWN_DATABASE else writes.database
    return quoted_lines(f"{_time(writes.time_ms)} [{database} {writes.shard.address}] ", writes.commands)


def _json(writes: Writes) -> str:
    database = "null" if writes.database == UNKNOWN_DATABASE else writes.database
    node = _as_json(writes.shard.address)
    return json_lines(
        f'"time": "{_time(writes.time_ms)}", "database": {database}, "node": {node}', writes.commands
    )


def _time(time_ms: int) -> str:
    return f"{_second(time_ms // 1000)}{time_ms % 1000:03}Z"


@lru_cache(maxsize=1)
def _second(time_s: int) -> str:
    return show_time(time_s * 1000)[:-4]
