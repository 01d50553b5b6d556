"""The frames in which the source of an atomic slot migration sends its data to the target.

A frame is a header (kind, number of keys, payload length) and a payload. The target applies each frame as a
whole, so a transaction never spans two. The commands of each frame begin and end in database 0, so the target
can insert a frame anywhere in its replication stream and its AOF.
"""

from __future__ import annotations

from enum import IntEnum
from struct import Struct
from typing import Final, NamedTuple

_HEADER: Final = Struct("<BQQ")


class FrameKind(IntEnum):
    SIZE = 1
    """Precedes the snapshot. `keys` is its number of keys, and the payload their memory use in decimal."""
    COMMANDS = 2
    """The payload is a sequence of RESP commands. `keys` counts the snapshot's keys that they complete."""
    LIBRARY = 3
    """The payload is the source code of a function library."""
    SNAPSHOT_END = 4
    STREAM_END = 5
    """The source holds all requests for the slots, and has sent every write."""
    PING = 6
    FAILED = 7
    """The source has given up. The payload is the reason."""
    ALL_LIBRARIES = 8
    """The LIBRARY frames that follow are all that the source has. Only a self-managing cluster sends this."""
    SAVE = 9
    """The target is to write what it has to disk."""
    EARLY_WRITES = 10
    """A COMMANDS frame that belongs right after SNAPSHOT_END. Only a target that offers a buffer gets it."""
    INDEXES = 11
    """The payload has the definitions of the search indexes."""
    SPREAD = 12
    """Comes first, with the source's DatedSpread as text. It needs the capability GROWTH."""


class Frame(NamedTuple):
    kind: FrameKind
    payload: bytes = b""
    keys: int = 0

    @property
    def size_bytes(self) -> int:
        return _HEADER.size + len(self.payload)

    def encode(self) -> bytes:
        return _HEADER.pack(self.kind, self.keys, len(self.payload)) + self.payload


def select_command(database: int) -> list[bytes]:
    return [b"SELECT", b"%d" % database]


class FrameReader:
    """Splits a byte stream into frames. It allocates nothing for a length that a header merely declares."""

    def __init__(self) -> None:
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[Frame]:
        """Returns the frames that `data` completes. Raises ValueError for an unknown kind of frame."""
        buffer, frames, start = self._buffer, [], 0
        buffer += data
        with memoryview(buffer) as view:
            while len(view) - start >= _HEADER.size:
                code, keys, length = _HEADER.unpack_from(view, start)
                kind, end = FrameKind(code), start + _HEADER.size + length
                if end > len(view):
                    break
                frames.append(Frame(kind, bytes(view[end - length : end]), keys))
                start = end
        del buffer[:start]
        return frames
