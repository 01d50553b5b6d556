"""Selects writes by time, command and key, in the same way for `archive log` and `undo`."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from starling.cluster.spec.command import COMMANDS
from starling.protocol.archiving import UNDO
from starling.tools.lib.archives.catalog import IDLE_MS, Catalog, Span, now_ms, show_time
from starling.tools.lib.archives.writes import OF_ALL_KEYS, Command, written_keys
from starling.tools.lib.bulk.reading.inputs import any_matcher
from starling.tools.lib.console.output import print_error
from starling.tools.lib.console.quoting import quoted
from starling.tools.lib.errors import AdminError

_DEFAULT_MS = 3_600_000


class CommandFilter:
    """The values of --command and --match. Without either, every command fits."""

    def __init__(self, names: Collection[bytes] = (), patterns: Sequence[bytes] = ()) -> None:
        """Raises AdminError."""
        self.names, self.patterns = frozenset(each.upper() for each in names), patterns
        self.matches = any_matcher(patterns)
        if unknown := [each for each in names if each.lower() not in COMMANDS and each.upper() != UNDO]:
            raise AdminError(f"--command needs the built-in name of a command, and not {quoted(unknown[0])}")

    def fits(self, command: Command) -> bool:
        """A flush fits any pattern."""
        _, name, argv = command
        if self.names and name not in self.names:
            return False
        return not self.patterns or name in OF_ALL_KEYS or any(map(self.matches, written_keys(argv)))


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


def open_gap(catalog: Catalog, span: Span, now_ms: int) -> str:
    """Returns why no point follows the newest span, or "" if one may still come."""
    newest = catalog.newest() or span.last
    if newest.is_final:
        return "the archiver has stopped"
    if now_ms - newest.time_ms > IDLE_MS + 2 * newest.tolerance_ms:
        return "the archiver has stored nothing since"
    return newest.problem
