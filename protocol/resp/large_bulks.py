"""Receives and sends large bulk strings without copying them in one step.

A copy into fresh memory blocks all clients for about 1 ms per megabyte, mostly in page faults.
"""

from __future__ import annotations

from io import BytesIO

LARGE_BYTES = _LARGE_BYTES = 256 << 10
"""The second name is a C constant in the compiled build."""
_HUGE_BYTES = 4 << 20


def is_large(size_bytes: int) -> bool:
    return size_bytes >= _LARGE_BYTES


class IncomingBulk:
    """A bulk string that arrives in many reads. It grows with them, since a peer may declare any length."""

    def __init__(self, size_bytes: int) -> None:
        self._missing_bytes = size_bytes
        self._value = BytesIO()

    def take(self, data: bytes | bytearray) -> int:
        """Adds the leading bytes of `data` that belong to the string, and returns their number."""
        taken = self._value.write(memoryview(data)[: self._missing_bytes])
        self._missing_bytes -= taken
        return taken

    def value(self) -> bytes:
        """Returns the string. Unlike a bytearray, a BytesIO hands over its memory without a copy."""
        return self._value.getvalue()


class References:
    """The large strings that were left out of a buffer of RESP, each with the index at which it belongs."""

    __slots__ = ("_values", "size_bytes")

    def __init__(self) -> None:
        self._values: list[tuple[int, bytes]] = []
        self.size_bytes = 0

    def add(self, index: int, value: bytes) -> None:
        self._values.append((index, value))
        self.size_bytes += len(value)

    def extend(self, start: int, other: References) -> None:
        """Adds the strings of another buffer, which is appended to this one's at index `start`."""
        for index, value in other._values:
            self.add(start + index, value)

    def clear(self) -> None:
        self._values, self.size_bytes = [], 0

    def take_pieces(self, out: bytearray) -> list[bytes]:
        """Returns the parts of the buffer with the strings between them, and forgets the strings."""
        pieces, start = [], 0
        with memoryview(out) as view:
            for index, value in self._values:
                pieces += [bytes(view[start:index]), value]
                start = index
            pieces.append(bytes(view[start:]))
        self.clear()
        return pieces


def has_large(values: list[bytes]) -> bool:
    for value in values:  # noqa: SIM110 - Cython compiles a plain loop best
        if len(value) >= _LARGE_BYTES:
            return True
    return False


def is_huge(size_bytes: int) -> bool:
    """Returns whether a request is so large that it should be copied only if there is memory for that."""
    return size_bytes >= _HUGE_BYTES


def join_small(pieces: list[bytes]) -> list[bytes]:
    """Joins each run of small pieces, and leaves the large ones as they are."""
    joined, start = [], 0
    for index, piece in enumerate(pieces):
        if len(piece) >= _LARGE_BYTES:
            joined += [b"".join(pieces[start:index]), piece] if start < index else [piece]
            start = index + 1
    if start < len(pieces):
        joined.append(b"".join(pieces[start:] if start else pieces))
    return joined


def command_pieces(argv: list[bytes]) -> list[bytes]:
    """Like encode_command(), with each large argument as a piece of its own."""
    pieces = [b"*%d\r\n" % len(argv)]
    for arg in argv:
        pieces += [b"$%d\r\n" % len(arg), bytes(arg), b"\r\n"]
    return join_small(pieces)
