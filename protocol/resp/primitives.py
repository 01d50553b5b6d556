"""The commonest pieces of what is written: bulk strings, integers and whole commands."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_ONE_LINE: Final = bytes.maketrans(b"\r\n", b"  ")
_SHORT_BYTES: Final = 4096
BULK_HEADERS: Final = tuple(b"$%d" % size for size in range(_SHORT_BYTES))
"""To look up a short bulk's header, and to join lines, takes half as long as to format them."""
_SMALL: Final = 256
_INTEGERS: Final = tuple(b":%d\r\n" % value for value in range(_SMALL))
_JOINED_MAX: Final = 4096
"""join() takes 80 bytes of memory for each line."""


def add_bulk(out: bytearray, value: bytes) -> None:
    """Appends a bulk string; a bytearray will do."""
    size = len(value)
    if size < _SHORT_BYTES:
        out += b"\r\n".join((BULK_HEADERS[size], value, b""))
    else:
        out += b"$%d\r\n" % size
        out += value
        out += b"\r\n"


def add_bulks(out: bytearray, values: Sequence[object]) -> bool:
    """Appends values in one go where all are bytes and that is quicker than one by one; whether it has."""
    if len(values) > _JOINED_MAX:
        return False
    lines = []
    for value in values:
        if type(value) is not bytes or (size := len(value)) >= _SHORT_BYTES:
            return False
        lines.append(BULK_HEADERS[size])
        lines.append(value)
    lines.append(b"")
    out += b"\r\n".join(lines)
    return True


def add_integer(out: bytearray, value: int) -> None:
    """Appends an integer."""
    out += _INTEGERS[value] if 0 <= value < _SMALL else b":%d\r\n" % value


def add_line(out: bytearray, mark: bytes, text: bytes) -> None:
    """Appends a reply of one line, behind the character that tells its type. A line break inside the text
    would let data pass for protocol; it becomes a space."""
    out += b"".join((mark, text if text.isalnum() else text.translate(_ONE_LINE), b"\r\n"))


def add_ok(out: bytearray) -> None:
    """Appends the commonest of those."""
    out += b"+OK\r\n"


def add_array(out: bytearray, size: int) -> None:
    """Appends what an array of so many elements begins with."""
    out += b"*%d\r\n" % size


def encode_command(argv: Sequence[bytes]) -> bytes:
    """A command as clients, replication streams and append-only files carry it: an array of bulk strings."""
    lines = [b"*%d" % len(argv)]
    for word in argv:
        size = len(word)
        lines.append(BULK_HEADERS[size] if size < _SHORT_BYTES else b"$%d" % size)
        lines.append(word)
    lines.append(b"")
    return b"\r\n".join(lines)
