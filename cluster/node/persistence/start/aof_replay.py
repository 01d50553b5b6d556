"""Checks and executes the commands of one AOF file."""

from __future__ import annotations

from itertools import pairwise

from starling.cluster.engine.engine import Engine
from starling.cluster.engine.peer_commands import is_translated
from starling.cluster.node.persistence.loading import LoadError
from starling.cluster.server.server import Server
from starling.protocol.aof import Annotation, AofReader, CorruptAof
from starling.protocol.aof_delta import measure
from starling.protocol.aof_trailers import RUN, TRAILER, Trailer, parse_trailer
from starling.protocol.integers import parse_integer
from starling.protocol.position import Position, parse_position
from starling.protocol.rdb.errors import quote_key
from starling.protocol.rdb.foreign import type_of_command

_COMMANDS_PER_STEP = 32
_DATABASE_COMMANDS = frozenset(("select", "move", "swapdb", "copy"))


class AofReplay:
    """Replays what `reader` parses from the file `name`. The data before it has reached `position`."""

    def __init__(
        self, server: Server, engine: Engine, name: str, reader: AofReader, position: Position
    ) -> None:
        self._server = server
        self._engine = engine
        self._table = engine.command_table
        self._name = name
        self._reader = reader
        self._position = position
        self._offset = position.offset
        self.multi_offset: int | None = None
        """The file offset of the MULTI that is still open."""
        self.trailer_end, self._trailer = 0, b""
        """The file offset after the last trailer, and its line."""
        self._run_offset = -1
        """The replication offset after the last short trailer, or -1 outside a run."""
        self._run_database, self._is_primary = 0, False

    @property
    def position(self) -> Position:
        """The last replication id and offset that an annotation outside a transaction has recorded."""
        return Position(self._position.id, self._offset, self._position.ancestors)

    @property
    def last_trailer(self) -> Trailer | None:
        """The last trailer. A short one gets its offsets and database from its run."""
        trailer, offset = parse_trailer(self._trailer, self.trailer_end), self._run_offset
        if trailer is None or trailer.database >= 0:
            return trailer
        data_offset = offset - trailer.offset + trailer.data_offset
        return trailer._replace(offset=offset, data_offset=data_offset, database=self._run_database)

    @property
    def intact_bytes(self) -> int:
        """The file offset after the last complete command or transaction."""
        return self._reader.position if self.multi_offset is None else self.multi_offset

    def step(self) -> int:
        """Replays a few commands and returns how many, which is 0 if the reader needs more input.

        Raises LoadError, or CorruptAof after replaying the commands before the damage.
        """
        commands: list[list[bytes]] = []
        try:
            self._read(commands)
        except CorruptAof:
            self._engine.replay(*commands)
            raise
        self._engine.replay(*commands)
        return len(commands)

    def _read(self, commands: list[list[bytes]]) -> None:
        while len(commands) < _COMMANDS_PER_STEP:
            start = self._reader.position
            record = self._reader.next()
            if record is None:
                return
            if isinstance(record, Annotation):
                self._note(record)
            else:
                self._check(record, start)
                commands.append(record)

    def _note(self, annotation: Annotation) -> None:
        line, text = annotation.line, annotation.position
        if text:
            if self.multi_offset is None:
                self._note_position(text)
        elif line.startswith(b"#SUM:"):
            self.trailer_end, self._trailer, self._run_offset = self._reader.position, line, -1
        elif short := TRAILER.fullmatch(line):
            self.trailer_end, self._trailer = self._reader.position, line
            if self._run_offset >= 0:
                _, stream_bytes, data_bytes = measure(short["short"])
                if self.multi_offset is None:
                    self._offset = self._run_offset + (stream_bytes if self._is_primary else data_bytes)
                self._run_offset += stream_bytes
        elif run := RUN.fullmatch(line):
            self._run_offset, self._run_database, self._is_primary = int(run[1]), int(run[2]), run[3] == b"1"

    def _note_position(self, text: bytes) -> None:
        if not text.isdigit():
            self._position = parse_position(text)
            self._offset = self._position.offset
        else:
            self._offset = int(text)

    def _check(self, argv: list[bytes], start: int) -> None:
        """Validates the command at the file offset `start`, and keeps track of transactions."""
        entry = self._table.find_propagated(argv)
        if entry is None or not entry.can_run(len(argv)):
            self._check_unusual(argv, start)
        elif entry.name in _DATABASE_COMMANDS:
            self._check_databases(entry.name, argv)
        elif entry.name == "multi":
            self.multi_offset = start
        elif entry.name == "exec":
            self.multi_offset = None

    def _check_unusual(self, argv: list[bytes], start: int) -> None:
        """Raises LoadError for an unknown command or a wrong arity, unless it can be translated."""
        spec = self._engine.lookup_propagated(argv)
        shown = argv[0][:128].decode(errors="replace")
        if (spec is None or not spec.accepts_argc(len(argv))) and is_translated(argv):
            return
        if spec is None:
            about = f", for key {quote_key(argv[1])}" if len(argv) > 1 else ""
            kind = type_of_command(argv[0])
            raise LoadError(
                f"Unknown command '{shown}' reading the append only file {self._name} at offset {start}"
                + (f"{about} of the unsupported type {kind}" if kind else "")
            )
        if not spec.accepts_argc(len(argv)):
            raise LoadError(
                f"Wrong number of arguments for '{shown}' reading the append only file {self._name} "
                f"at offset {start}"
            )

    def _check_databases(self, name: str, argv: list[bytes]) -> None:
        """Raises LoadError if the command names a missing database, whose keys would be lost."""
        if name == "copy":
            indexes = [index for option, index in pairwise(argv[3:]) if option.upper() == b"DB"]
        else:
            indexes = argv[2:] if name == "move" else argv[1:]
        count = len(self._server.databases)
        for index in filter(None, map(parse_integer, indexes)):
            if index >= count:
                raise LoadError(
                    f"The append only file {self._name} uses database {index}, but "
                    f"'{self._server.options.database_directive()}' is {count}"
                )
