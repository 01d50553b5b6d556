"""Assembles a large string from its parts without holding it twice, as joining them would."""

from __future__ import annotations

from io import BytesIO
from typing import Final

TRUSTED_FRACTION: Final = 32
"""Memory for a declared size is reserved only once 1/32 of it has arrived, because it may be corrupt."""


class LargeBytes:
    """A string of `size` bytes, of which `missing` have not been added yet.

    Unlike an IncomingBulk it is allocated once, because the pages that growing leaves stay resident a while.
    """

    def __init__(self, size: int) -> None:
        self._size = self.missing = size
        self._early: list[bytes | bytearray] = []
        self._out = BytesIO()

    def add(self, part: bytes | bytearray) -> None:
        self.missing -= len(part)
        self._early.append(part)
        if self._size - self.missing >= self._size // TRUSTED_FRACTION:
            if not self._out.tell():
                # BytesIO fills a bytes object in place while it has the only reference.
                self._out = BytesIO(bytes(self._size))
            self._out.writelines(self._early)
            self._early.clear()

    def result(self) -> bytes:
        return self._out.getvalue()
