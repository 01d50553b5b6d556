"""Parses the streams of an archive into the writes of clients.

A *write* is what a request has changed in one step: a command, or the commands of a transaction or script.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import lru_cache
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

import hiredis

import starling.cluster.commands  # noqa: F401 - importing it registers all commands
from starling.cluster.core.data import migration_records
from starling.cluster.spec.command import COMMANDS, CommandSpec
from starling.protocol import slot_records
from starling.protocol.archiving import ALIASES_DIRECTIVE, MOVED_DEL, ORIGINS, decode_aliases
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import key_slot
from starling.tools.lib.archives.arrivals import CHUNK_BYTES, Chunk, intervals
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.points import Point, ShardPoint
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.spread import slot_in

UNKNOWN_DATABASE = -1
"""The points of release 1.4 do not say which database a stream has selected."""
OF_ALL_KEYS = (b"FLUSHALL", b"FLUSHDB", b"SWAPDB")
_NO_WRITES = frozenset(b"SELECT REPLCONF PING MULTI EXEC PUBLISH SPUBLISH PFCOUNT".split())

type Command = tuple[int, bytes, list[bytes]]
"""A database, a name, and a command as replicas got it, under its built-in name in capitals. The name is
the command's own, or one of ORIGINS.
"""


class Writes(NamedTuple):
    """Consecutive writes of one shard. `first` counts its earlier writes with the same time."""

    time_ms: int
    shard: ShardPoint
    first: int
    writes: list[list[Command]]
    size_bytes: int

    @property
    def id_prefix(self) -> str:
        """With a write's number after it, this is the write's id."""
        return f"{self.time_ms}-{self.shard.stream[:6]}-"


def writes_after(
    catalog: Catalog, time_ms: int, *, sources_first: bool = False
) -> Iterator[tuple[Point, Iterator[Writes]]]:
    """Yields points with the later writes that each adds, which the caller must read. Raises AdminError.

    The last writes of a slot's source can arrive after the first ones of its target. With `sources_first`,
    the shards that gain slots before a point therefore come last.
    """
    parsers: dict[str, StreamParser] = {}
    before: dict[str, ShardPoint] = {}

    def parsed(chunks: list[Chunk]) -> Iterator[Writes]:
        for chunk in chunks:
            found = parsers[chunk.shard.stream].parse(chunk)
            if found.writes and chunk.time_ms > time_ms:
                yield found

    for point, chunks in intervals(catalog, catalog.start_of_reading(time_ms)):
        parsers = {
            each.stream: parsers.get(each.stream) or StreamParser(each)
            for each in point.shards
            if each.stream in parsers or not each.is_stale
        }
        if sources_first:
            targets = {each.stream for each in point.shards if _gains(before.get(each.stream, each), each)}
            chunks.sort(key=lambda each: each.shard.stream in targets)
            before = {each.stream: each for each in point.shards}
        yield point, parsed(chunks)


def _gains(before: ShardPoint, after: ShardPoint) -> bool:
    has_changed = before.state.slots != after.state.slots
    return bool(after.state.importing or (has_changed and after.claim - before.claim))


@lru_cache(maxsize=1024)
def only_key(name: bytes) -> int:
    """Returns the position of a command's key if it always has one there, and otherwise 0."""
    spec = COMMANDS.get(name.lower())
    return spec.single_key if spec else 0


def spec_of(argv: list[bytes]) -> CommandSpec | None:
    spec = COMMANDS.get(argv[0].lower())
    return spec.subcommands.get(argv[1].lower()) if spec and spec.subcommands else spec


def written_keys(argv: list[bytes]) -> list[bytes]:
    if position := only_key(argv[0]):
        return [argv[position]]
    if argv[0] in (b"DEL", b"UNLINK"):
        return argv[1:]
    if argv[0] == b"MSET":
        return argv[1::2]
    spec = spec_of(argv)
    return [argv[at] for at, flags in spec.flagged_keys(argv) if "RO" not in flags] if spec else []


def uses_links(name: bytes) -> bool:
    """Whether a command may also use the keys that its keys' values name, as compaction rules do."""
    return name.startswith(b"TS.")


def copy_database(database: int, argv: list[bytes]) -> int:
    """Returns the database into which a COPY in `database` writes. The last DB option counts."""
    named = [int(value) for option, value in pairwise(argv[3:]) if option.upper() == b"DB"]
    return (database, *named)[-1]


class StreamParser:
    """One stream, from a point on. It leaves out the writes of slot moves, unless `with_moves` is set."""

    def __init__(self, shard: ShardPoint, *, with_moves: bool = False) -> None:
        state = shard.state
        self.database = state.database if state.databases > 1 else 0
        self._reader, self._offset = hiredis.Reader(notEnoughData=None), state.offset
        self._with_moves, self._spread = with_moves, shard.spread
        self._hidden = (
            0 if with_moves else slotset.from_ranges((low, high) for low, high in state.hidden_slots)
        )
        self._aliases = ""
        self._names: dict[bytes, tuple[bytes, bytes]] = {}
        """The built-in name and the name to show, for each spelling of a write."""
        self._transaction: list[Command] | None = None
        self._time_ms = self._count = 0

    def parse(self, chunk: Chunk) -> Writes:
        """A transaction gets the time of its EXEC. Raises AdminError."""
        time_ms, shard, offset, data = chunk
        if offset != self._offset:
            self._reader, self._transaction = hiredis.Reader(notEnoughData=None), None
        self._offset = offset + len(data)
        if (aliases := shard.state.settings.get(ALIASES_DIRECTIVE, "")) != self._aliases:
            self._aliases, self._names = aliases, {}
        self._reader.feed(data)
        try:
            writes = self._read()
        except (hiredis.ProtocolError, ValueError, TypeError, LookupError) as error:
            where = f"{shard.address} at {show_time(time_ms)}"
            raise AdminError(f"the archive has an invalid stream of {where}: {error}") from error
        first = self._count if time_ms == self._time_ms else 0
        self._time_ms, self._count = time_ms, first + len(writes)
        return Writes(time_ms, shard, first, writes, len(data))

    def parse_file(self, path: Path, shard: ShardPoint, time_ms: int) -> Iterator[Writes]:
        """Parses a stream that download() has written, a chunk at a time. Raises AdminError."""
        with path.open("rb") as file:
            while data := file.read(CHUNK_BYTES):
                yield self.parse(Chunk(time_ms, shard, self._offset, data))

    def _read(self) -> list[list[Command]]:
        names = self._names
        writes: list[list[Command]] = []
        for argv in iter(self._reader.gets, None):
            if known := names.get(argv[0]) or self._learn(argv, writes):
                argv[0], name = known
                if self._hidden and self._is_hidden(argv):
                    continue
                if self._transaction is None:
                    writes.append([(self.database, name, argv)])
                else:
                    self._transaction.append((self.database, name, argv))
        return writes

    def _is_hidden(self, argv: list[bytes]) -> bool:
        keys = written_keys(argv)
        return bool(keys and self._hidden >> slot_in(self._spread, self.database, key_slot(keys[0])) & 1)

    def _learn(self, argv: list[bytes], writes: list[list[Command]]) -> tuple[bytes, bytes] | None:
        """Returns None for a command that is no write, after it has noted its effect."""
        name = argv[0].upper()
        if self._aliases:
            name = decode_aliases(self._aliases).get(name.lower(), name).upper()
        if name == b"SELECT":
            self.database = int(argv[1])
        elif name == b"MULTI":
            self._transaction = []
        elif name == b"EXEC":
            writes += filter(None, [self._transaction])
            self._transaction = None
        elif name == b"REPLCONF" and slot_records.is_record(argv) and not self._with_moves:
            record = slot_records.decode(argv[2])
            if record.spread is not None:
                self._spread = record.spread.spread
            if record.migrations is not None:
                migrations = migration_records.from_text(record.migrations).values()
                owned = record.claim.slots if record.claim else 0
                self._hidden = migration_records.unserved_writes(migrations, owned)
        is_move = name == b"RESTORE-ASKING" or argv[0] == MOVED_DEL
        if name in _NO_WRITES or (is_move and not self._with_moves):
            return None
        if name == b"RESTORE-ASKING":
            name = b"RESTORE"
        self._names[argv[0]] = known = name, ORIGINS.get(argv[0], name)
        return known
