"""Finds where replies end in another node's output, without decoding or buffering them."""

from __future__ import annotations

from starling.protocol.resp.primitives import add_bytes, add_header, new_buffer

_JOINED_BYTES_MAX = 1 << 14
_NEWLINE, _MINUS, _ZERO, _NINE = b"\n-09"
_BULK, _VERBATIM, _ARRAY, _SET, _MAP, _ATTRIBUTES = b"$=*~%|"


class ReplyScanner:
    """Follows valid RESP2 or RESP3 without push messages, which may be split at any byte."""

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
        has_length = mark in (_BULK, _ARRAY, _MAP, _SET, _VERBATIM, _ATTRIBUTES)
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
            self._values += length if mark in (_ARRAY, _SET) else 2 * length


def after_header(pieces: list[bytes]) -> list[bytes]:
    """Returns an encoded array without its first line."""
    for index, piece in enumerate(pieces):
        for at in range(len(piece)):
            if piece[at] == _NEWLINE:
                rest = pieces[index:]
                rest[0] = piece[at + 1 :]
                return rest if rest[0] else rest[1:]
    return []


def join_arrays(count: int, arrays: list[list[bytes]]) -> list[bytes]:
    """Returns one encoded array with the `count` elements of several. Only small pieces are copied."""
    pieces: list[bytes] = []
    out = new_buffer(0)
    add_header(out, b"*", count)
    for array in arrays:
        is_header = True
        for piece in array:
            at, size = 0, len(piece)
            while is_header and at < size:
                is_header = piece[at] != _NEWLINE
                at += 1
            if len(out) + size <= _JOINED_BYTES_MAX:
                add_bytes(out, piece[at:])
            elif at < size:
                pieces += [bytes(out), piece[at:]] if out else [piece[at:]]
                out.clear()
    return [*pieces, bytes(out)] if out else pieces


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
