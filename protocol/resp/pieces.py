"""The commonest pieces of what is written: bulk strings, integers and whole commands."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_ONE_LINE: Final = bytes.maketrans(b"\r\n", b"  ")
_COPIED_AT_MOST: Final = 4096
"""Up to this many bytes, formatting a bulk in one step beats appending its three parts."""


def add_bulk(out: bytearray, value: bytes) -> None:
    """Appends a bulk string; a bytearray will do."""
    size = len(value)
    if size <= _COPIED_AT_MOST:
        out += b"$%d\r\n%b\r\n" % (size, value)
    else:
        out += b"$%d\r\n" % size
        out += value
        out += b"\r\n"


def add_integer(out: bytearray, value: int) -> None:
    """Appends an integer."""
    out += b":%d\r\n" % value


def add_line(out: bytearray, mark: bytes, text: bytes) -> None:
    """Appends a reply of one line, behind the character that tells its type. A line break inside the text
    would let data pass for protocol; it becomes a space."""
    out += mark
    out += text if text.isalnum() else text.translate(_ONE_LINE)
    out += b"\r\n"


def add_array(out: bytearray, size: int) -> None:
    """Appends what an array of so many elements begins with."""
    out += b"*%d\r\n" % size


def encode_command(argv: Sequence[bytes]) -> bytes:
    """A command as clients, replication streams and append-only files carry it: an array of bulk strings."""
    parts = [b"*%d\r\n" % len(argv)]
    parts += [b"$%d\r\n%b\r\n" % (len(argument), argument) for argument in argv]
    return b"".join(parts)
