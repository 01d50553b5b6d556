"""Propagates writes to the replication stream and the AOF, once each and in execution order.

If one request produces several commands (a transaction, or a write that found an expired key), they are
wrapped in MULTI and EXEC. A replica whose link breaks partway must not apply only some of them, or it would
hold a state that the primary never had. It applies nothing until EXEC arrives, and after reconnecting it
requests the stream from before the MULTI.

Source: https://redis.io/docs/latest/operate/oss_and_stack/management/replication/
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.replication.replication import Replication
from starling.cluster.server.aof_buffer import AofBuffer
from starling.cluster.server.context import NO_ARGUMENTS
from starling.protocol.resp.large_bulks import command_pieces, has_large, is_large
from starling.protocol.resp.primitives import command_bytes, encode_command
from starling.protocol.reused_lists import drop_all

_MULTI = encode_command([b"MULTI"])
_EXEC = encode_command([b"EXEC"])


_AOF, _REPLICAS, _OBSERVER = 1, 2, 4
"""The destinations of a write, as bits. They are C constants in the compiled build."""
REPLICAS, ALL = _REPLICAS, _AOF | _REPLICAS

Write = tuple[int, list[bytes]]
"""The index of a database, and a command that has run in it."""
WriteObserver = Callable[[list[Write]], None]
Renamer = Callable[[list[bytes], list[list[bytes]] | None], list[list[bytes]] | None]


class QueuedWrite:
    __slots__ = ("argv", "database", "targets")

    def __init__(self) -> None:
        self.argv, self.database, self.targets = NO_ARGUMENTS, 0, 0


class WriteList:
    """Takes each write once it is in the stream and the AOF buffer. unsafe_writes.py extends this class."""

    def is_kept(self) -> bool:
        return False

    def add(self, argv: list[bytes]) -> None:
        pass


class Propagation:
    """Buffers executed writes until they are appended to the replication stream and the AOF.

    `targets` is a bit mask of those two destinations. A script can exclude either or both for its own
    writes with redis.set_repl().
    """

    __slots__ = (
        "_aof_buffer",
        "_out_of_memory",
        "_replication",
        "_spare",
        "_spare_write",
        "depth",
        "observer",
        "pending",
        "renamer",
        "targets",
        "unsafe",
    )

    def __init__(
        self, replication: Replication, aof_buffer: AofBuffer, out_of_memory: Callable[[], None]
    ) -> None:
        """`out_of_memory` is called if memory runs out while an executed write is being propagated."""
        self._out_of_memory = out_of_memory
        self._replication = replication
        self._aof_buffer = aof_buffer
        self.pending: list[QueuedWrite] = []
        self._spare: list[QueuedWrite] | None = None
        """An empty list, which takes turns with `pending`."""
        self._spare_write: QueuedWrite | None = None
        self.depth = 0
        """The number of nested calls in progress: 0 between requests, 2 or more inside EXEC or a script."""
        self.targets = ALL
        self.unsafe = WriteList()
        self.observer: WriteObserver | None = None
        """Receives the writes of each flush(), without MULTI and EXEC, whatever `targets` says."""
        self.renamer: Renamer | None = None
        """Renames.propagated(), if the node has `rename-command`."""

    def _wanted(self, targets: int, allowed: int) -> int:
        """Returns the destinations that are in both bit masks and that this node uses."""
        has_aof, has_replicas = self._aof_buffer.is_open, self._replication.feeds_anyone()
        # A command that is not meant for the AOF, such as PUBLISH, changes no data.
        observed = _OBSERVER if self.observer is not None and targets & _AOF else 0
        if not has_aof and not has_replicas:
            return observed
        return (has_aof * _AOF | has_replicas * _REPLICAS) & targets & allowed | observed

    def add(self, database: int, argv: list[bytes]) -> None:
        """Queues a write of the server itself, such as an expired key's DEL. No script can hold it back."""
        targets = self._wanted(_AOF | _REPLICAS, _AOF | _REPLICAS)
        if targets:
            self._queue(database, argv, targets)

    def _queue(self, database: int, argv: list[bytes], targets: int) -> None:
        write, self._spare_write = self._spare_write, None
        if write is None:
            write = QueuedWrite()
        write.database, write.argv, write.targets = database, argv, targets
        self.pending.append(write)

    def add_call(
        self, database: int, argv: list[bytes], rewritten: list[list[bytes]] | None, targets: int
    ) -> bool:
        """Takes an executed command or, unless None, its handler's replacements (SREM for SPOP).

        Returns True if that was the only write of a request that has ended. It then needs no flush().
        """
        if self.targets != _AOF | _REPLICAS:
            self._replication.note_unpropagated_change()
        targets = self._wanted(targets, self.targets)
        if not targets:
            return False
        if self.renamer is not None:
            rewritten = self.renamer(argv, rewritten)
        if rewritten is None:
            return self._add_sole(database, argv, targets)
        if len(rewritten) == 1:
            return self._add_sole(database, rewritten[0], targets)
        for command in rewritten:
            self._queue(database, command, targets)
        return False

    def _add_sole(self, database: int, argv: list[bytes], targets: int) -> bool:
        if self.depth or self.pending or self.observer is not None:
            self._queue(database, argv, targets)
            return False
        try:
            self._feed_command(argv, database, targets)
            if self.unsafe.is_kept():
                self.unsafe.add(argv)
        except MemoryError:
            self._out_of_memory()
            raise
        return True

    def flush(self, together: bool, to_replicas: bool = True) -> None:
        """Appends the queued commands to the replication stream and the AOF.

        With `together`, several commands are wrapped in MULTI and EXEC. Pass `to_replicas=False` if the
        replicas have already received them.
        """
        assert not self.depth, "A flush would split the writes of a request"
        pending, spare, self._spare = self.pending, self._spare, None
        self.pending = [] if spare is None else spare
        try:
            self._feed_all(pending, together, to_replicas)
            if to_replicas and self.unsafe.is_kept():
                for write in pending:
                    self.unsafe.add(write.argv)
            if self.observer is not None and to_replicas:
                self._show(self.observer, pending)
        except MemoryError:
            self._out_of_memory()
            raise
        self._drop(pending)
        self._spare = pending

    def _drop(self, writes: list[QueuedWrite]) -> None:
        if writes:
            self._spare_write = writes[0]
            self._spare_write.argv = NO_ARGUMENTS
        drop_all(writes)

    def _show(self, observer: WriteObserver, pending: list[QueuedWrite]) -> None:
        writes = [(write.database, write.argv) for write in pending if write.targets & _OBSERVER]
        if writes:
            observer(writes)

    def flush_applied(self, argv: list[bytes], encoded: bytes) -> None:
        """Appends the writes of a command from our primary to the AOF. Most commands are their own write, so
        their bytes, if given, need no encoding.
        """
        write = self.pending[0]
        if not encoded or write.argv is not argv or len(self.pending) > 1:
            self.flush(together=True, to_replicas=False)
            return
        self._drop(self.pending)
        try:
            self._feed(encoded, write.database, write.targets & _AOF)
        except MemoryError:
            self._out_of_memory()
            raise

    def _feed_all(self, pending: list[QueuedWrite], together: bool, to_replicas: bool) -> None:
        allowed = _AOF | _REPLICAS if to_replicas else _AOF
        wrapped = 0
        if together and len(pending) > 1:
            for write in pending:
                wrapped |= write.targets & allowed
            write = pending[0]
            self._feed(_MULTI, write.database, wrapped)
        for write in pending:
            self._feed_command(write.argv, write.database, write.targets & allowed)
        if wrapped:
            self._feed(_EXEC, write.database, wrapped)

    def _feed_command(self, argv: list[bytes], database: int, targets: int) -> None:
        # The AOF must recognize a PUBLISH as a whole, to leave it out (protocol/aof_delta.py).
        may_split = targets & _AOF or self._replication.unrecorded is None
        if targets == _AOF:
            self._aof_buffer.feed_command(argv, database)
        elif targets and may_split and is_large(command_bytes(argv)) and has_large(argv):
            self._feed_pieces(command_pieces(argv), database, targets)
        elif targets:
            self._feed(encode_command(argv), database, targets)

    def _feed_pieces(self, pieces: list[bytes], database: int, targets: int) -> None:
        self._feed(pieces[0], database, targets)
        for piece in pieces[1:]:
            self._feed(piece, database, targets & _REPLICAS)
            if targets & _AOF and self._aof_buffer.is_open:
                self._aof_buffer.extend(piece)

    def _feed(self, data: bytes, database: int, targets: int) -> None:
        if targets & _REPLICAS:
            self._replication.feed(data, database)
        if targets & _AOF:
            self._aof_buffer.feed(data, database)
