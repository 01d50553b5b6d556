"""Finds where replies end in another node's output, without decoding or buffering them."""

from __future__ import annotations

from starling.protocol.resp.primitives import add_bytes, add_header, new_buffer

_JOINED_BYTES_MAX = 1 << 14
_NEWLINE, _MINUS, _ZERO, _NINE = b"\n-09"
_BULK, _VERBATIM, _ARRAY, _SET, _MAP, _ATTRIBUTES, _PUSH = b"$=*~%|>"


class ReplyScanner:
    """Follows valid RESP2 or RESP3, which may be split at any byte."""

    def __init__(self) -> None:
        self._values = 1
        """How many values the current reply still needs."""
        self._bulk_bytes = 0
        self._mark = 0
        """The type of the current line, or 0 between lines."""
        self._number = 0

    def scan(self, data: bytes, at: int) -> int:
        """Returns the index after the current reply, which continues at `at`, or -1 if it needs more data."""
        size = len(data)
        while at < size:
            if self._bulk_bytes:
                step = min(self._bulk_bytes, size - at)
                self._bulk_bytes -= step
                at += step
            else:
                at = self._scan_line(data, at)
            if not (self._values or self._bulk_bytes):
                self._values = 1
                return at
        return -1

    def _scan_line(self, data: bytes, at: int) -> int:
        mark, number, size = self._mark, self._number, len(data)
        if not mark:
            mark, number = data[at], 0
            at += 1
        has_length = mark in (_BULK, _ARRAY, _MAP, _SET, _VERBATIM, _ATTRIBUTES, _PUSH)
        while at < size:
            byte = data[at]
            at += 1
            if byte == _NEWLINE:
                self._end_line(mark, number if has_length else -1)
                return at
            if byte == _MINUS:
                number = -1
            elif has_length and number >= 0 and _ZERO <= byte <= _NINE:
                number = 10 * number + byte - _ZERO
        self._mark, self._number = mark, number
        return at

    def _end_line(self, mark: int, length: int) -> None:
        self._mark = 0
        if mark != _ATTRIBUTES:
            self._values -= 1
        if length < 0:
            return
        if mark in (_BULK, _VERBATIM):
            self._bulk_bytes = length + 2
        else:
            self._values += length if mark in (_ARRAY, _SET, _PUSH) else 2 * length


def after_header(pieces: list[bytes]) -> list[bytes]:
    """Returns an encoded array without its first line."""
    for index, piece in enumerate(pieces):
        for at in range(len(piece)):
            if piece[at] == _NEWLINE:
                rest = pieces[index:]
                rest[0] = piece[at + 1 :]
                return rest if rest[0] else rest[1:]
    return []


class _Array:
    """Builds an encoded array from parts of others. Only small pieces are copied."""

    def __init__(self, count: int) -> None:
        self._pieces: list[bytes] = []
        self._out = new_buffer(0)
        add_header(self._out, b"*", count)

    def add(self, piece: bytes) -> None:
        if len(self._out) + len(piece) <= _JOINED_BYTES_MAX:
            add_bytes(self._out, piece)
        else:
            self.pieces().append(piece)

    def pieces(self) -> list[bytes]:
        if self._out:
            self._pieces.append(bytes(self._out))
            self._out = new_buffer(0)
        return self._pieces


class _Elements:
    """Reads an encoded array one element at a time."""

    def __init__(self, pieces: list[bytes]) -> None:
        self._pieces = after_header(pieces)
        self._index = self._at = 0

    def copy_next(self, scanner: ReplyScanner, array: _Array) -> None:
        while True:
            piece = self._pieces[self._index]
            end = scanner.scan(piece, self._at)
            array.add(piece[self._at : len(piece) if end < 0 else end])
            if end >= 0:
                self._at = end
                return
            self._index, self._at = self._index + 1, 0


def join_arrays(count: int, arrays: list[list[bytes]]) -> list[bytes]:
    """Returns one encoded array with the `count` elements of several."""
    joined = _Array(count)
    for array in arrays:
        for piece in after_header(array):
            joined.add(piece)
    return joined.pieces()


def interleave_arrays(arrays: list[list[bytes]], order: list[int]) -> list[bytes]:
    """Returns an encoded array that has, for each index in `order`, the next element of that array."""
    joined, scanner, sources = _Array(len(order)), ReplyScanner(), [_Elements(array) for array in arrays]
    for index in order:
        source = sources[index]
        source.copy_next(scanner, joined)
    return joined.pieces()


def split_array(pieces: list[bytes]) -> list[list[bytes]]:
    """Returns the elements of an encoded array. They stay in pieces, so that large ones are not copied."""
    scanner = ReplyScanner()
    elements: list[list[bytes]] = []
    element: list[bytes] = []
    for piece in after_header(pieces):
        at = 0
        while (end := scanner.scan(piece, at)) >= 0:
            element.append(piece[at:end])
            elements.append(element)
            element, at = [], end
        if at < len(piece):
            element.append(piece[at:] if at else piece)
    return elements
