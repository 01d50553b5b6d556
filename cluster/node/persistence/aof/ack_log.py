"""The ack log, `nodes.conf.acked`: the replication positions up to which the AOF has been fsynced.

It shows after a restart whether the AOF has lost its end, as by a repair or a restored backup. An offset is
appended after each fsync of the AOF, usually by the same thread, and is itself fsynced only once a second. So
a power cut can leave the log a little behind the AOF, but never ahead of it.
"""

from __future__ import annotations

import contextlib
from functools import partial

from starling.cluster.node.attachment import Attachment
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS
from starling.cluster.node.world import AppendFile, Wait, World
from starling.protocol.aof_primitives import add_number
from starling.protocol.position import Position, parse_position

BYTES_MAX = 256 * 1024
SYNC_INTERVAL_MS = 1000
REMOVAL_WAIT_MS = 100


class AckLog:
    """The first line of the file is a whole position, and each further line a later offset."""

    def __init__(self, world: World, config_file: str) -> None:
        self._world = world
        self.name = f"{config_file}.acked"
        self._named = Position()
        self._offset = self._attached_offset = 0
        self._attachment: Attachment | None = None
        self._file: AppendFile | None = None
        self._synced = self._named
        self._sync_due_ms: int | None = 0
        self._wait_for_removal: Wait | None = None

    @property
    def last(self) -> Position:
        self._collect()
        return self._named.at(self._offset)

    def read(self) -> Position:
        """Returns the last position in the file, which is empty if the file is missing or unreadable."""
        try:
            first, *offsets = (self._world.files.read(self.name) or b"").split(b"\n")
        except RESOURCE_ERRORS:
            return Position()
        position = parse_position(first)
        intact = (int(each) for each in offsets if each.isdigit() and len(each) < 20)
        return position.at(max(position.offset, max(intact, default=0)))

    def append(self, position: Position) -> None:
        """Raises OSError."""
        if position.id == self._named.id:
            self._named = position
            self.advance(position.offset)
        else:
            self._begin(position)

    def advance(self, offset: int) -> None:
        """Appends a position with the same ids as the last one. Raises OSError."""
        self._collect()
        if self._file is None or self._file.size_bytes > BYTES_MAX:
            self._begin(self._named.at(offset))
        elif offset != self._offset:
            self._file.write(_line(offset))
            self._offset = offset

    def attach(self, attachments: list[Attachment], position_id: str, offset: int) -> None:
        """Adds the write that saves advance() its own, once the AOF has been fsynced up to this position."""
        self._collect()
        if self._file is not None and offset != self._offset and position_id == self._named.id:
            self._attachment, self._attached_offset = Attachment(self._file, _line(offset)), offset
            attachments.append(self._attachment)

    def _collect(self) -> None:
        if self._attachment is not None and not self._attachment.error_number:
            self._attachment, self._offset = None, self._attached_offset

    def _begin(self, position: Position) -> None:
        self._close()
        if self._wait_for_removal is not None:
            self._wait_for_removal(None)
        self._world.files.write_atomically(self.name, position.encode() + b"\n")
        self._file = self._world.open_append(self.name)
        self._named, self._offset = position, position.offset

    def tick(self) -> None:
        is_due = self._sync_due_ms is not None and self._world.now_ms() >= self._sync_due_ms
        if is_due and self._file is not None and self._synced != self.last:
            self._synced, self._sync_due_ms = self.last, None
            self._file.sync_soon(self._sync_ended)

    def _sync_ended(self, _failure: str) -> None:
        self._sync_due_ms = self._world.now_ms() + SYNC_INTERVAL_MS

    def remove(self) -> None:
        """Uses a thread, because an operator may leave `appendfsync always` to get around a hanging disk."""
        self._close()
        if self._wait_for_removal is None:
            work = partial(self._world.files.remove, self.name)
            with contextlib.suppress(*RESOURCE_ERRORS):
                self._wait_for_removal = self._world.in_background(work, self._removal_ended)
                self._wait_for_removal(REMOVAL_WAIT_MS)

    def _removal_ended(self, _error: Exception | None) -> None:
        self._wait_for_removal = None

    def _close(self) -> None:
        if self._file is not None:
            self._file.close()
        self._collect()
        self._file = self._attachment = None


def _line(offset: int) -> bytearray:
    line = bytearray()
    add_number(line, b"", offset, b"\n")
    return line
