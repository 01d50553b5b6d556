"""Where the words have stood in requests that were read together.

An application sends the same commands again and again, often with keys and values of the same sizes. What has
all counts, sizes and line ends in the same places as something read before is cut up without being parsed, in
a third of the time. Only the interpreted form needs that.
"""

from __future__ import annotations

from struct import Struct
from typing import Final

BYTES_MAX: Final = 4096
LAYOUTS_MAX: Final = 16
LEARNT_EVERY: Final = 256
"""To make a layout takes longer than to parse, and is in vain where sizes always differ."""


class Layout:
    """Of some requests, one behind the other."""

    __slots__ = ("_frame", "_mask", "_requests", "_unpack")

    def __init__(self, requests: list[list[bytes]]) -> None:
        frame, mask = bytearray(), bytearray()
        codes: list[str] = []
        self._requests: list[slice] = []
        for argv in requests:
            self._requests.append(slice(len(codes), len(codes) + len(argv)))
            count_line = b"*%d\r\n" % len(argv)
            for word in argv:
                head, count_line = b"%b$%d\r\n" % (count_line, len(word)), b""
                frame += head + bytes(len(word)) + b"\r\n"
                mask += b"\xff" * len(head) + bytes(len(word)) + b"\xff\xff"
                codes.append(f"{len(head)}x{len(word)}s2x")
        self._frame, self._mask = int.from_bytes(frame), int.from_bytes(mask)
        self._unpack = Struct("".join(codes)).unpack

    def read(self, data: bytes, found: list[list[bytes]]) -> bool:
        """Whether `data`, which has the same size, differs in nothing but the content of words. Then its
        requests are appended to `found`."""
        if int.from_bytes(data) & self._mask != self._frame:
            return False
        words = [*self._unpack(data)]
        for request in self._requests:
            found.append(words[request])  # noqa: PERF401 - a comprehension is a call in Python 3.11
        return True


class Layouts:
    """A few, of what has come often."""

    def __init__(self) -> None:
        self.by_size: dict[int, Layout] = {}
        self._parsed = 0

    def parsed(self, size_bytes: int, requests: list[list[bytes]]) -> None:
        """These requests, of that size together, had to be parsed."""
        self._parsed += 1
        if self._parsed >= LEARNT_EVERY and size_bytes <= BYTES_MAX:
            self._parsed = 0
            self.by_size[size_bytes] = Layout(requests)
            if len(self.by_size) > LAYOUTS_MAX:
                del self.by_size[next(iter(self.by_size))]
