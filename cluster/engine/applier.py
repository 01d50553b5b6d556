"""Applies commands that do not come from a client: the primary's replication stream and the AOF.

A transaction is applied as a whole when its EXEC arrives. Until then its commands are buffered here, even if
the link breaks and the stream later resumes from the same offset.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.engine.peer_commands import translate
from starling.cluster.server.context import NO_ARGUMENTS, Context
from starling.cluster.server.selection import missing_database
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.protocol.rdb.errors import quote_key
from starling.protocol.rdb.foreign import type_of_command
from starling.protocol.resp.types import ErrorReply, Reply
from starling.protocol.search_definitions import definition_change

Run = Callable[[Session, list[bytes]], Reply]


class Applier:
    """Executes the commands of the replication stream or of an AOF on behalf of `session`, a fake client
    without a connection. The `run` callback executes a single command.
    """

    def __init__(self, server: Server, run: Run) -> None:
        self._server = server
        self._run = run
        self._transaction: list[list[bytes]] | None = None
        self._missing_database: bytes | None = None
        """The index in the last SELECT, if this node has no such database."""
        self.session = Session(
            0, "", "", lambda _: None, lambda: None, 0, kind=Kind.PRIMARY, user="(superuser)"
        )
        self.session.context = Context(server, self.session)

    def database(self) -> int:
        """The index of the database that the last SELECT in the replication stream or AOF has selected."""
        return self.session.database if self._missing_database is None else int(self._missing_database)

    def restart(self) -> None:
        """Prepares for a new stream or AOF file: resets the database, client ID and any open transaction."""
        self._transaction = self._missing_database = None
        self.session.id = 0
        self.session.context.select(0)

    def apply(self, argv: list[bytes]) -> None:
        """Executes one command, or buffers it until EXEC if a transaction is open."""
        name = argv[0].upper() if 4 <= len(argv[0]) <= 5 else b""
        if name == b"MULTI":
            self._transaction = []
        elif name == b"EXEC":
            commands, self._transaction = self._transaction or [], None
            for command in commands:
                self._apply(command)
        elif self._transaction is not None:
            self._transaction.append(argv)
        else:
            self._apply(argv)

    def _apply(self, argv: list[bytes]) -> None:
        """Executes a command from the primary or the AOF, and logs it if it fails. The command sees even keys
        whose TTL has passed, because only the node that originally ran it decides when a key expires.
        """
        if self._missing_database is not None and self._skips(argv):
            return
        context: Context = self.session.context
        database = context.db
        database.hides_expired = False
        try:
            reply = self._run(self.session, argv)
        finally:
            database.hides_expired = True
            context.argv = NO_ARGUMENTS  # otherwise the last value written would outlive its key
        if type(reply) is ErrorReply:
            self._apply_translated(argv, reply)

    def _skips(self, argv: list[bytes]) -> bool:
        """Returns whether the command writes to the missing database, and if so reports that. Running it
        would overwrite the keys of the database that was selected before.
        """
        spec = self._server.runner.lookup_propagated(argv)
        if spec is not None and spec.name == "select":
            self._missing_database = None
        elif spec is not None and (spec.writes or spec.group == "scripting"):
            self._report_error(argv, missing_database(self._server, self.database()))
            return True
        return False

    def _apply_translated(self, argv: list[bytes], reply: ErrorReply) -> None:
        """Handles a command that has failed, which may be one that only a newer server can run."""
        if len(argv) == 2 and argv[0].upper() == b"SELECT" and argv[1].isdigit() and len(argv[1]) < 10:
            self._missing_database = argv[1]
            return
        if (change := definition_change(argv)) is not None:
            self._after_definition(change, reply if change == argv else self._run(self.session, change))
            return
        commands = translate(argv, self._server.databases, self.session.database)
        if commands is None:
            self._report_error(argv, reply)
            return
        for command in commands:
            self._apply(command)

    def _after_definition(self, argv: list[bytes], reply: Reply) -> None:
        """Redis may have an index that this node cannot have. The keys are still the same on both."""
        if type(reply) is ErrorReply:
            what, reason = f"{argv[0].decode()} {quote_key(argv[1])}", reply.decode(errors="replace")
            self._server.host.log("warning", f"Skipped {what} from the primary or the AOF: {reason}")
            if argv[0] == b"FT.ALIASUPDATE":  # The alias must not lead to the previous index.
                self._run(self.session, [b"FT.ALIASDEL", argv[1]])

    def _report_error(self, argv: list[bytes], reply: ErrorReply) -> None:
        server = self._server
        server.statistics.unexpected_errors += 1
        server.replication.note_unpropagated_change()
        error = f"{argv[0][:64].decode(errors='replace')}: {reply.decode(errors='replace')}"
        is_unknown = server.runner.lookup_propagated(argv) is None
        if is_unknown and (kind := type_of_command(argv[0])):
            error += f" (key {quote_key(b''.join(argv[1:2]))} has the unsupported type {kind})"
        server.host.log("warning", f"Failed to apply a command from the primary or the AOF: {error}")
        if server.loading or server.replication.primary is None:
            return
        # A writable replica differs from its primary on purpose. Redis before 7.0 can replicate a script
        # that failed on the primary as well.
        if is_unknown or (server.options.replica_read_only and argv[0].upper() != b"EVAL"):
            server.replication.apply_failed(error, server.clock.monotonic_ms(), is_unknown_command=is_unknown)
