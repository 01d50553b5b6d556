"""Encoders for the most common RESP elements: bulk strings, integers, lines and whole commands."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

_ONE_LINE: Final = bytes.maketrans(b"\r\n", b"  ")
_SHORT_BYTES: Final = 4096
BULK_HEADERS: Final = tuple(b"$%d" % size for size in range(_SHORT_BYTES))
"""Precomputed `$<length>` headers. Looking one up and joining lines is twice as fast as formatting."""
_SMALL: Final = 256
_INTEGERS: Final = tuple(b":%d\r\n" % value for value in range(_SMALL))
_JOINED_MAX: Final = 4096
"""The most values that add_bulks() joins at once, because join() uses 80 bytes of memory per line."""

add_bytes = bytearray.extend
"""The Cython version over-allocates more, so that a growing buffer is copied less often."""


def new_buffer(_expected_bytes: int) -> bytearray:
    """Returns an empty buffer. The Cython version reserves room for about the expected size."""
    return bytearray()


def trimmed(out: bytearray) -> bytearray:
    """Returns `out`, or a copy if most of its room is unused. Output buffer limits do not count that room.

    `out` must not grow afterwards. The Cython version reuses a small one once nothing else refers to it.
    """
    return out


def add_bulk(out: bytearray, value: bytes) -> None:
    """Appends a bulk string. `value` may also be a bytearray."""
    size = len(value)
    if size < _SHORT_BYTES:
        out += b"\r\n".join((BULK_HEADERS[size], value, b""))
    else:
        out += b"$%d\r\n" % size
        out += value
        out += b"\r\n"


def add_bulks(out: bytearray, values: Sequence[object]) -> bool:
    """Appends all values as bulk strings in one step, if all are bytes and that is faster.

    Returns False, having appended nothing, if the caller must encode them one by one.
    """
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
    """Appends a RESP integer (`:<value>`) to `out`."""
    out += _INTEGERS[value] if 0 <= value < _SMALL else b":%d\r\n" % value


def add_line(out: bytearray, mark: bytes, text: bytes) -> None:
    """Appends a one-line RESP reply whose type byte is `mark`, such as `+` or `-`.

    Line breaks in the text become spaces, since they would let data be parsed as protocol.
    """
    out += b"".join((mark, text if text.isalnum() else text.translate(_ONE_LINE), b"\r\n"))


def add_ok(out: bytearray) -> None:
    """Appends the +OK reply."""
    out += b"+OK\r\n"


def add_header(out: bytearray, mark: bytes, size: int) -> None:
    """Appends the header of an aggregate, such as `*` and the number of elements for an array."""
    out += b"%b%d\r\n" % (mark, size)


def encode_command(argv: Sequence[bytes]) -> bytes:
    """Encodes a command as an array of bulk strings, the form used by clients, replication and the AOF."""
    lines = [b"*%d" % len(argv)]
    for arg in argv:
        size = len(arg)
        lines.append(BULK_HEADERS[size] if size < _SHORT_BYTES else b"$%d" % size)
        lines.append(arg)
    lines.append(b"")
    return b"\r\n".join(lines)


def add_command(out: bytearray, argv: list[bytes]) -> None:
    """Appends encode_command(argv), without a copy of a large argument in between."""
    add_header(out, b"*", len(argv))
    if not add_bulks(out, argv):
        for arg in argv:
            add_bulk(out, arg)


def command_bytes(argv: list[bytes]) -> int:
    """Returns the length of encode_command(argv)."""
    return len(b"*%d\r\n" % len(argv)) + sum(len(b"$%d\r\n\r\n" % len(arg)) + len(arg) for arg in argv)


def decimal(value: int) -> bytes:
    """Returns the digits of a signed 64-bit integer."""
    return b"%d" % value
