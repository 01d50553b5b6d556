"""Parses the streams of an archive into the writes of clients, without those of slot moves."""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from typing import NamedTuple

import hiredis

import starling.cluster.commands  # noqa: F401 - importing it registers all commands
from starling.cluster.core.data import migration_records
from starling.cluster.spec.command import COMMANDS
from starling.protocol import slot_records
from starling.protocol.archiving import ALIASES_DIRECTIVE, MOVED_DEL, decode_aliases
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot
from starling.tools.lib.archives.arrivals import Chunk, intervals
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.points import Point, ShardPoint
from starling.tools.lib.errors import AdminError

UNKNOWN_DATABASE = -1
"""The points of release 1.4 do not say which database a stream has selected."""
OF_ALL_KEYS = (b"FLUSHALL", b"FLUSHDB", b"SWAPDB")
_NO_WRITES = frozenset(b"SELECT REPLCONF PING MULTI EXEC PUBLISH SPUBLISH PFCOUNT RESTORE-ASKING".split())


class Writes(NamedTuple):
    """Consecutive commands of one shard, under their built-in names in capitals."""

    time_ms: int
    shard: ShardPoint
    database: int
    commands: list[list[bytes]]


def writes_after(catalog: Catalog, time_ms: int) -> Iterator[tuple[Point, Iterator[Writes]]]:
    """Yields points with the later writes that each adds, which the caller must read. Raises AdminError."""
    parsers: dict[str, _Parser] = {}

    def parsed(chunks: list[Chunk]) -> Iterator[Writes]:
        for chunk in chunks:
            try:
                found = parsers[chunk.shard.stream].parse(chunk)
            except (hiredis.ProtocolError, ValueError, TypeError, LookupError) as error:
                where = f"{chunk.shard.address} at {show_time(chunk.time_ms)}"
                raise AdminError(f"the archive has an invalid stream of {where}: {error}") from error
            if chunk.time_ms > time_ms:
                yield from found

    for point, chunks in intervals(catalog, catalog.start_of_reading(time_ms)):
        parsers = {
            each.stream: parsers.get(each.stream) or _Parser(each)
            for each in point.shards
            if each.stream in parsers or not each.is_stale
        }
        yield point, parsed(chunks)


@lru_cache(maxsize=1024)
def only_key(name: bytes) -> int:
    """Returns the position of a command's key if it always has one there, and otherwise 0."""
    spec = COMMANDS.get(name.lower())
    return spec.single_key if spec else 0


def written_keys(argv: list[bytes]) -> list[bytes]:
    if position := only_key(argv[0]):
        return [argv[position]]
    if argv[0] in (b"DEL", b"UNLINK"):
        return argv[1:]
    if argv[0] == b"MSET":
        return argv[1::2]
    spec = COMMANDS.get(argv[0].lower())
    if spec and spec.subcommands:
        spec = spec.subcommands.get(argv[1].lower())
    return [argv[at] for at, flags in spec.flagged_keys(argv) if "RO" not in flags] if spec else []


class _Parser:
    """One stream, from a point on."""

    def __init__(self, shard: ShardPoint) -> None:
        state = shard.state
        self._reader, self._offset = hiredis.Reader(notEnoughData=None), state.offset
        self._database = state.database if state.databases > 1 else 0
        self._hidden = slotset.from_ranges((first, last) for first, last in state.hidden_slots)
        self._aliases = ""
        self._names: dict[bytes, bytes] = {}
        """The built-in name for each spelling of a write."""
        self._begun: tuple[int, int] | None = None
        """The indexes of the Writes and the command at which an open transaction begins in this chunk."""
        self._uncommitted: list[Writes] = []

    def parse(self, chunk: Chunk) -> list[Writes]:
        """The writes of a transaction get the time of its EXEC, because a replay has all of them or none."""
        time_ms, shard, offset, data = chunk
        if offset != self._offset:
            self._reader, self._begun, self._uncommitted = hiredis.Reader(notEnoughData=None), None, []
        self._offset = offset + len(data)
        if (aliases := shard.state.settings.get(ALIASES_DIRECTIVE, "")) != self._aliases:
            self._aliases, self._names = aliases, {}
        self._reader.feed(data)
        names, found = self._names, [Writes(time_ms, shard, self._database, commands := [])]
        for argv in iter(self._reader.gets, None):
            if name := names.get(argv[0]) or self._name(argv, found):
                argv[0] = name
                if not (self._hidden and self._is_hidden(argv)):
                    commands.append(argv)
            elif self._database != found[-1].database:
                found.append(Writes(time_ms, shard, self._database, commands := []))
        if self._begun:
            (at, count), self._begun = self._begun, (0, 0)
            self._uncommitted += (found[at]._replace(commands=found[at].commands[count:]), *found[at + 1 :])
            del found[at].commands[count:], found[at + 1 :]
        return [each for each in found if each.commands]

    def _is_hidden(self, argv: list[bytes]) -> bool:
        keys = written_keys(argv)
        return bool(keys and self._hidden >> key_slot(keys[0]) & 1)

    def _name(self, argv: list[bytes], found: list[Writes]) -> bytes:
        """Returns b"" for a command that is no write, after it has noted its effect."""
        name = argv[0].upper()
        if self._aliases:
            name = decode_aliases(self._aliases).get(name.lower(), name).upper()
        if name == b"SELECT":
            self._database = int(argv[1])
        elif name == b"MULTI":
            self._begun = len(found) - 1, len(found[-1].commands)
        elif name == b"EXEC":
            found[:0] = [each._replace(time_ms=found[-1].time_ms) for each in self._uncommitted]
            self._begun, self._uncommitted = None, []
        elif name == b"REPLCONF" and slot_records.is_record(argv):
            record = slot_records.decode(argv[2])
            if record.migrations is not None:
                migrations = migration_records.from_text(record.migrations).values()
                owned = record.claim.slots if record.claim else 0
                self._hidden = migration_records.unserved_writes(migrations, owned)
        if name in _NO_WRITES or argv[0] == MOVED_DEL:
            return b""
        self._names[argv[0]] = name
        return name
