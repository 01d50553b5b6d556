"""A cache of argument offsets (layouts) that lets the pure-Python request parser skip repetitive input.

Applications repeat the same commands, often with keys and values of the same sizes. A socket read then has
its RESP headers and CRLFs at the same offsets as an earlier read. Its arguments can be sliced out at the
cached offsets, which is three times as fast as parsing.
"""

from __future__ import annotations

from struct import Struct
from typing import Final

BYTES_MAX: Final = 4096
LAYOUTS_MAX: Final = 16
LEARNT_EVERY: Final = 256
"""The parser caches the argument offsets of a socket read only once per this many parsed reads.

Caching the offsets costs more than parsing the read, and is wasted if request sizes keep changing.
"""


class Layout:
    """The byte offsets of the arguments in a sequence of requests that arrived in one read."""

    __slots__ = ("_frame", "_mask", "_requests", "_unpack")

    def __init__(self, requests: list[list[bytes]]) -> None:
        frame, mask = bytearray(), bytearray()
        codes: list[str] = []
        self._requests: list[slice] = []
        for argv in requests:
            self._requests.append(slice(len(codes), len(codes) + len(argv)))
            count_line = b"*%d\r\n" % len(argv)
            for arg in argv:
                head, count_line = b"%b$%d\r\n" % (count_line, len(arg)), b""
                frame += head + bytes(len(arg)) + b"\r\n"
                mask += b"\xff" * len(head) + bytes(len(arg)) + b"\xff\xff"
                codes.append(f"{len(head)}x{len(arg)}s2x")
        self._frame, self._mask = int.from_bytes(frame), int.from_bytes(mask)
        self._unpack = Struct("".join(codes)).unpack

    def read(self, data: bytes, found: list[list[bytes]]) -> bool:
        """Slices `data` into requests at the cached argument offsets, appends them to `found` and returns
        True.

        Returns False if any RESP header or CRLF differs from the input that the offsets were taken from.
        `data` must have the same length as that input.
        """
        if int.from_bytes(data) & self._mask != self._frame:
            return False
        args = [*self._unpack(data)]
        for request in self._requests:
            found.append(args[request])  # noqa: PERF401 - a comprehension is a call in Python 3.11
        return True


class Layouts:
    """A small cache of the argument offsets in recent socket reads, keyed by each read's size in bytes."""

    def __init__(self) -> None:
        self.by_size: dict[int, Layout] = {}
        self._parsed = 0

    def parsed(self, size_bytes: int, requests: list[list[bytes]]) -> None:
        """Counts a socket read that had to be parsed, and caches the argument offsets of every
        LEARNT_EVERY-th one.
        """
        self._parsed += 1
        if self._parsed >= LEARNT_EVERY and size_bytes <= BYTES_MAX:
            self._parsed = 0
            self.by_size[size_bytes] = Layout(requests)
            if len(self.by_size) > LAYOUTS_MAX:
                del self.by_size[next(iter(self.by_size))]
