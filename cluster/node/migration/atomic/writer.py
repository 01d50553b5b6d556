"""Executes the commands that the target of a slot migration receives, and propagates them."""

from __future__ import annotations

from contextlib import suppress

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.engine.engine import Engine
from starling.cluster.node.migration.atomic.handshake import parse_reason
from starling.cluster.scripting.shebang import ShebangError, library_name
from starling.cluster.server.context import Context
from starling.cluster.server.index_definitions import adopt, forget_definitions, is_wanted
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.errors import CommandError
from starling.protocol.migration_frames import select_command
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import Limits, ProtocolError, RequestReader
from starling.protocol.resp.types import ErrorReply
from starling.protocol.search_definitions import Definitions
from starling.protocol.spread import parse_dated_spread

_NO_LIMITS = Limits(1 << 62, 1 << 62)
"""The source has accepted these values, and a frame is complete before it is parsed."""
_MULTI, _EXEC = b"MULTI", b"EXEC"


class ImportWriter:
    """Applies imported commands without checks, replies or statistics. A failure raises CommandRefused."""

    def __init__(self, server: Server, engine: Engine) -> None:
        self._server = server
        self._engine = engine
        self._offered: set[bytes] = set()
        """The code of each library that the source has sent."""

    def apply(self, data: bytes) -> None:
        """Executes encoded commands. The replicas and the AOF get the same bytes."""
        commands = _parse(data)
        server = self._server
        session = Session(0, "", "", lambda _: None, lambda: None, 0, kind=Kind.PRIMARY, user="(superuser)")
        session.context = Context(server, session)
        databases, run = server.databases, self._engine.executor.call_from_file
        # Only the source decides when these keys expire, or a later write would find a key missing.
        deletes_expired = databases[0].deletes_expired
        for database in databases:
            database.hides_expired = database.deletes_expired = False
        applied = 0
        try:
            for argv in commands:
                if argv[0] != _MULTI and argv[0] != _EXEC and type(reply := run(session, argv)) is ErrorReply:
                    raise CommandRefused(_why_failed(argv, reply))
                applied += 1
        finally:
            for database in databases:
                database.hides_expired, database.deletes_expired = True, deletes_expired
            session.detach()
            if applied < len(commands):
                # The clean-up deletes the keys that exist here, so the replicas must have the same ones.
                done = (argv for argv in commands[:applied] if argv[0] not in (_MULTI, _EXEC))
                data = b"".join(map(encode_command, done))
            if session.database:  # The next write in the stream and the AOF counts on database 0.
                data += encode_command(select_command(0))
            self._propagate(data)

    def load_library(self, code: bytes, *, replaces: bool) -> None:
        """Adds a function library. Without `replaces`, it replaces only a version that the source has sent
        too, and has changed since.
        """
        libraries = self._server.scripting.libraries
        self._offered.add(code)
        with suppress(ShebangError):  # FUNCTION LOAD reports it.
            present = libraries.by_name.get(library_name(code))
            if not (replaces or present is None or present.code in self._offered):
                return
        if code not in libraries.codes():
            self.apply(encode_command([b"FUNCTION", b"LOAD", b"REPLACE", code]))

    def flush_libraries(self) -> None:
        if self._server.scripting.libraries.codes():
            self.apply(encode_command([b"FUNCTION", b"FLUSH"]))

    def adopt_spread(self, encoded: bytes) -> None:
        try:
            dated = parse_dated_spread(encoded.decode())
        except ValueError:
            raise CommandRefused("The source sent an invalid frame") from None
        self._server.slot_state.learn_spread(dated)
        if self._server.spread != dated.spread:
            raise CommandRefused("The source and the target disagree about which databases are spread")
        self._server.slot_state.publish_spread()
        core = self._server.core
        if core is not None and not core.me.owned and len(core.slot_map.migrations) == 1:
            forget_definitions(self._server)  # They may be from before a shrink. The source sends its own.

    def adopt_indexes(self, encoded: bytes) -> None:
        try:
            offered = Definitions.decode(encoded)
            if is_wanted(self._server, offered):
                adopt(self._server, offered)
        except (ValueError, CommandError) as error:
            raise CommandRefused(f"The source sent invalid search indexes: {error}") from None

    def _propagate(self, data: bytes) -> None:
        try:
            self._server.replication.feed(data, 0)
            self._server.aof_buffer.feed(data, 0)
        except MemoryError:
            # Like a client's write, these must not be missing from the middle of the stream or the AOF.
            self._server.host.crash(1)
            raise


def _why_failed(argv: list[bytes], reply: ErrorReply) -> str:
    if argv[0] == b"SELECT":
        return f"The target lacks database {parse_reason(argv[-1])}; raise its cluster-databases"
    return f"The target could not apply {parse_reason(argv[0] + b': ' + reply)}"


def _parse(data: bytes) -> list[list[bytes]]:
    reader = RequestReader(_NO_LIMITS)
    try:
        reader.feed(data)
        commands = list(iter(reader.next, None))
    except ProtocolError as error:
        raise CommandRefused(f"The source sent invalid commands: {error}") from None
    if reader.pending_bytes():
        raise CommandRefused("The source sent an incomplete command")
    return commands
