"""With `appendfsync always`, keeps replies from acknowledging or showing a write that is not on disk.

The AOF is written after a batch of requests, so the replies that depend on the batch wait for that. If it
fails, they become errors. Its writes stay applied, and are stored once the disk works again. Until then, a
restart could undo them, so requests that read their keys fail too. All other keys can still be read.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.unconfirmed_keys import WrittenKeys, reads_data
from starling.cluster.engine.write_acks import WaitingConnection, is_fanned_out
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind, Session
from starling.cluster.spec.command import CommandSpec
from starling.protocol.aof import AofReader
from starling.protocol.resp.types import QUEUED, ErrorReply, Reply

WRITE_NOT_STORED: Final = "MISCONF The write could not be stored"
"""A MIGRATE source recognises the error by these words, also across releases."""
_INDEPENDENT, _READ, _WRITE = 0, 1, 2
"""How a reply depends on the unstored writes. These are C constants in the compiled build."""
_NORMAL, _PUBSUB = Kind.NORMAL, Kind.PUBSUB
_QUEUED = QUEUED
_CHECKED_BY_CALL = frozenset(("exec", "eval", "eval_ro", "evalsha", "evalsha_ro"))
"""These access keys only through note_call(). A function may be written in Python, and need no call."""


class UnstoredWrites:
    """The writes in the AOF buffer, and the connections whose replies wait for them."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._aof_buffer, self._settings = server.aof_buffer, vars(server.options)
        self.error = ""
        """Why the writes could not be stored, or "" while the next flush may succeed."""
        self.waiting: list[WaitingConnection] = []
        self._dependence_by_name: dict[str, int] = {}
        self._keys, self._reader, self._parsed_bytes = WrittenKeys(), AofReader(), 0
        self._has_unsafe_call = False

    # Replies

    def dependence(self, session: Session, argv: list[bytes], reply: Reply, began_bytes: int) -> int:
        """Returns 0 if a reply needs no fsync, or else what refusal() takes. `began_bytes` is the AOF
        buffer's `fed_bytes` from before the request, or -1 if the request has waited.
        """
        policy: str = self._settings["appendfsync"]
        if policy[0] != "a" or reply is _QUEUED or not (session.kind is _NORMAL or session.kind is _PUBSUB):
            return _INDEPENDENT
        if reply is session.rejection and type(reply) is ErrorReply:
            # ASK says that a key has left, and its deletion may be unstored.
            return _READ if reply.startswith(b"ASK ") else _INDEPENDENT
        most = self._most_dependence(session, argv)
        if most == _WRITE and began_bytes != self._aof_buffer.taken_bytes + len(self._aof_buffer.pending):
            return _WRITE
        if not most or (self.error and not self._may_be_shown(session, argv, has_waited=began_bytes < 0)):
            return _INDEPENDENT
        return _READ

    def _most_dependence(self, session: Session, argv: list[bytes]) -> int:
        most = self._dependence_by_name.get(session.last_command)
        if most is not None:
            return most
        spec = self._server.runner.lookup(argv)
        if spec is None or spec.name != session.last_command:
            return _WRITE  # After a delayed EXEC, `argv` is the transaction's last command.
        most = _INDEPENDENT if not reads_data(spec) else _READ if "readonly" in spec.flags else _WRITE
        self._dependence_by_name[spec.name] = most
        return most

    def _may_be_shown(self, session: Session, argv: list[bytes], *, has_waited: bool) -> bool:
        if session.last_command in _CHECKED_BY_CALL:
            has_unsafe_call, self._has_unsafe_call = self._has_unsafe_call, False
            return has_unsafe_call or has_waited  # Its calls may have preceded the failure.
        spec = self._server.runner.lookup(argv)
        return spec is None or (not is_fanned_out(self._server, session, spec) and self._affects(spec, argv))

    def note_call(self, spec: CommandSpec, argv: list[bytes]) -> None:
        """Notes a command of a transaction or script that runs while there is an `error`."""
        if spec.name not in _CHECKED_BY_CALL and reads_data(spec) and self._affects(spec, argv):
            self._has_unsafe_call = True

    def _affects(self, spec: CommandSpec, argv: list[bytes]) -> bool:
        unparsed = self._aof_buffer.pending[self._parsed_bytes - self._aof_buffer.taken_bytes :]
        has_command = unparsed.startswith(b"*") or b"\n*" in unparsed
        return has_command or self._keys.may_affect(spec, argv)

    def refusal(self, dependence: int) -> ErrorReply:
        """Returns the error that replaces a reply."""
        if dependence == _WRITE:
            text = f"{WRITE_NOT_STORED} ({self.error}). It may have been applied, and may still be lost."
        else:
            text = f"MISCONF The reply could show a write that is not stored ({self.error})."
        return ErrorReply(text.encode())

    def wait(self, connection: WaitingConnection) -> None:
        self.waiting.append(connection)

    def release(self) -> None:
        """Sends the waiting replies. Called after a flush, which has made them errors if it has failed."""
        connections, self.waiting = self.waiting, []
        for connection in connections:
            connection.aof_flushed()

    # Failures of the AOF

    def set_error(self, error: str) -> None:
        had_error, self.error = bool(self.error), error
        if had_error == bool(error):
            return
        self._keys, self._reader = WrittenKeys(), AofReader()
        self._parsed_bytes, self._has_unsafe_call = self._aof_buffer.taken_bytes, False
        self._server.replication.aof_failed = bool(error)
        self._server.refresh()
        if error:
            for connection in self.waiting:
                connection.aof_failed()

    def list_keys(self, fed_bytes: int) -> None:
        """Lists the keys in the AOF buffer up to this position, before which nothing will be inserted."""
        if not self.error or fed_bytes <= self._parsed_bytes:
            return
        taken_bytes, keys = self._aof_buffer.taken_bytes, self._keys
        start, self._parsed_bytes = self._parsed_bytes - taken_bytes, fed_bytes
        if keys.is_listed:
            self._reader.feed(bytes(self._aof_buffer.pending[start : fed_bytes - taken_bytes]))
        while keys.is_listed and (record := self._reader.next()) is not None:
            if isinstance(record, list):
                keys.add(self._server.runner.lookup_propagated(record), record)

    def doubt_all_keys(self) -> None:
        """Called if writes that have left the AOF buffer may be lost too."""
        self._keys.add_all()
