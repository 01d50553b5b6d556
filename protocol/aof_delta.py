"""Describes a part of the replication stream by its difference from the AOF, which has mostly the same bytes.

A delta is a text of instructions:

- `cN` copies the next N bytes of the AOF, and `sN` skips them.
- `pN` inserts N times PING, and `gN` N times REPLCONF GETACK.
- `fN` inserts a filler, a command of N bytes that does nothing. It stands for a Pub/Sub message, which does
  not belong on disk, and keeps all later commands at their offsets.
- `(BASE64)` inserts any other bytes.

A poor match makes a delta longer, but never wrong.
"""

from __future__ import annotations

import re
from base64 import b64decode, b64encode
from collections.abc import Iterator
from functools import lru_cache

from starling.protocol.aof_primitives import add_instruction, clear, has_at

_PING = b"*1\r\n$4\r\nPING\r\n"
_GETACK = b"*3\r\n$8\r\nREPLCONF\r\n$6\r\nGETACK\r\n$1\r\n*\r\n"
_FILLERS = (b"*2\r\n$4\r\nPING\r\n", b"*3\r\n$8\r\nREPLCONF\r\n$4\r\ncapa\r\n")
"""Each misses the sizes at which the length of its argument gains a digit."""
_FILLER_BYTES_MIN = 34
_MESSAGE = re.compile(
    rb"\*3\r\n\$[78]\r\nS?PUBLISH\r\n|(?:%b)\$\d+\r\n-" % b"|".join(map(re.escape, _FILLERS)), re.IGNORECASE
)
_INSTRUCTION = re.compile(rb"([cspgf])(\d{1,12})|\(([^)]*)\)")
_STREAM_BYTES = {b"c": 1, b"s": 0, b"p": len(_PING), b"g": len(_GETACK), b"f": 1}
_SEARCH_BYTES = 256
_PART_BYTES = 1 << 18


class DeltaEncoder:
    """Builds the delta of one batch at a time. Positions count all bytes that were ever fed to the AOF.

    `stream_bytes` is the size of the described stream. It falls short if the AOF lacks a large command.
    `copied_bytes` of it are in the AOF, and `data_bytes` end with the last of those.
    """

    def __init__(self) -> None:
        self.text = bytearray()
        self.begin(0)

    def begin(self, position: int) -> None:
        """Starts a batch."""
        clear(self.text)
        self._position = position
        self.has_literal = False
        self.copied_bytes = self.data_bytes = self._kind = 0
        self.stream_bytes = self._count = self._misses = self._missed_bytes = 0

    def add(self, pieces: list[bytes], aof: bytearray, aof_position: int) -> None:
        """Describes more of the stream: whole commands, or what command_pieces() has made of a write."""
        previous = b""
        for piece in pieces:
            at = self._position - aof_position
            if has_at(aof, piece, at):
                self._copy(len(piece))
            elif piece == _GETACK:
                self._put(ord("g"), 1)
            elif piece == _PING:
                self._put(ord("p"), 1)
            elif _is_message(piece, previous):
                self._put(ord("f"), len(piece))
                self._end_run()
            else:
                self._search(piece, aof, at)
            self.stream_bytes += len(piece)
            previous = piece

    def _search(self, piece: bytes, aof: bytearray, at: int) -> None:
        # The AOF may have the missed commands in another form. Always looking past them would be quadratic.
        reach = _SEARCH_BYTES + (0 if self._misses & (self._misses - 1) else 2 * self._missed_bytes)
        found = aof.find(piece, max(at, 0), max(at, 0) + reach + len(piece))
        if found >= 0:
            self._put(ord("s"), found - at)
            self._position += found - at
            self._copy(len(piece))
            return
        self._misses += 1
        self._missed_bytes += len(piece)
        if len(piece) > _PART_BYTES:
            self.stream_bytes -= len(piece)
        else:
            self._end_run()
            self.text += b"(%b)" % b64encode(piece)
            self.has_literal = True

    def _copy(self, size_bytes: int) -> None:
        self._put(ord("c"), size_bytes)
        self._position += size_bytes
        self.copied_bytes += size_bytes
        self.data_bytes = self.stream_bytes + size_bytes
        self._misses = self._missed_bytes = 0

    def _put(self, kind: int, count: int) -> None:
        if kind != self._kind:
            self._end_run()
            self._kind = kind
        self._count += count

    def _end_run(self) -> None:
        if self._count:
            add_instruction(self.text, self._kind, self._count)
            self._count = 0

    def finish(self) -> bytearray:
        self._end_run()
        return self.text


def _is_message(piece: bytes, previous: bytes) -> bool:
    """A large argument is a piece of its own, and may look like any command."""
    if len(piece) < _FILLER_BYTES_MIN or _MESSAGE.match(piece) is None:
        return False
    return not previous.endswith(b"$%d\r\n" % len(piece))


@lru_cache(256)
def measure(delta: bytes) -> tuple[int, int, int]:
    """Returns the AOF bytes, `stream_bytes` and `data_bytes` of a delta without literals."""
    aof_bytes = stream_bytes = data_bytes = 0
    for kind, count, _ in _INSTRUCTION.findall(delta):
        if kind in b"cs":
            aof_bytes += int(count)
        stream_bytes += int(count) * _STREAM_BYTES[kind]
        if kind == b"c":
            data_bytes = stream_bytes
    return aof_bytes, stream_bytes, data_bytes


def decode(delta: bytes, position: int) -> Iterator[bytes | tuple[int, int]]:
    """Yields the stream of the batch at `position` in small parts: bytes, or the start and end of bytes in
    the AOF. Raises ValueError.
    """
    for match in _INSTRUCTION.finditer(delta):
        kind, count = match[1], int(match[2] or 0)
        if kind == b"c":
            for start in range(position, position + count, _PART_BYTES):
                yield start, min(start + _PART_BYTES, position + count)
            position += count
        elif kind == b"s":
            position += count
        elif kind == b"f":
            yield from _filler(count)
        elif kind:
            for _ in range(count):
                yield _PING if kind == b"p" else _GETACK
        else:
            yield b64decode(match[3])


def _filler(size_bytes: int) -> Iterator[bytes]:
    for head in _FILLERS:
        for digits in range(1, 13):
            length = size_bytes - len(head) - digits - len(b"$\r\n\r\n")
            if length >= 0 and len(b"%d" % length) == digits:
                yield b"%b$%d\r\n" % (head, length)
                for start in range(0, length, _PART_BYTES):
                    yield b"-" * min(_PART_BYTES, length - start)
                yield b"\r\n"
                return
    raise ValueError(f"no filler has {size_bytes} bytes")
