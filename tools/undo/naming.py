"""Decides which writes the user has named as bad."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from starling.protocol.archiving import RULE
from starling.tools.lib.archives.selection import CommandFilter
from starling.tools.lib.archives.writes import OF_ALL_KEYS, UNKNOWN_DATABASE, Command, Writes, written_keys
from starling.tools.lib.console.quoting import quoted

FLUSHES = (b"FLUSHALL", b"FLUSHDB")
_DELETIONS = (b"DEL", b"UNLINK", b"GETDEL", *FLUSHES)


@dataclass
class Naming:
    """A write is bad if it has one of the `ids`, or if one of its commands meets all other conditions."""

    from_ms: int = 0
    to_ms: int = 0
    commands: CommandFilter = field(default_factory=CommandFilter)
    ids: Collection[str] = ()
    keys: Collection[tuple[int, bytes]] | None = None
    only_deleted: bool = False

    @property
    def has_all_keys(self) -> bool:
        return self.keys is None and not self.commands.patterns

    @property
    def span_ms(self) -> tuple[int, int]:
        """The earliest and latest time that a bad write can have."""
        times_ms = [
            *(int(each.partition("-")[0]) for each in self.ids),
            *filter(None, (self.from_ms, self.to_ms)),
        ]
        return min(times_ms), max(times_ms)

    def is_by_key(self, write: list[Command]) -> bool:
        """Whether each key of a bad write is undone by itself."""
        return self.only_deleted and all(map(_only_deletes, write))

    def covers(self, database: int, key: bytes) -> bool:
        """Whether --match and --keys allow the undo to change a key."""
        if self.keys is not None and (database, key) not in self.keys and database != UNKNOWN_DATABASE:
            return False
        return self.commands.matches(key)

    def exclusion(self, database: int, key: bytes) -> str:
        """Says why the undo may not change a key, or returns ""."""
        if self.covers(database, key):
            return ""
        flag = "--keys" if self.commands.matches(key) else "--match"
        return f"{flag} leaves out {quoted(key)}, which the same writes have changed"

    def named(self, batch: Writes, number: int, write: list[Command]) -> list[Command]:
        """Returns the commands of a write that meet the conditions."""
        if self.ids and f"{batch.id_prefix}{number}" in self.ids:
            return write
        if not self.from_ms <= batch.time_ms <= self.to_ms or (
            self.only_deleted and not self.is_by_key(write)
        ):
            return []
        return [
            each
            for each in write
            if each[1] != RULE and self.commands.fits(each) and self._has_listed_key(each)
        ]

    def _has_listed_key(self, command: Command) -> bool:
        database, name, argv = command
        if self.keys is None or name in OF_ALL_KEYS:
            return True
        return any(self.covers(database, each) for each in written_keys(argv))


def _only_deletes(command: Command) -> bool:
    """An index that is dropped with its documents comes with their deletions."""
    _, name, argv = command
    return name in _DELETIONS or changes_indexes(argv)


def changes_indexes(argv: list[bytes]) -> bool:
    return argv[0].startswith(b"FT.") and not argv[0].startswith(b"FT.SUG")
