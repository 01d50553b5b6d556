"""Gives access to the doubles in a bytearray. In the compiled build, that is a pointer without bounds."""

from __future__ import annotations

from typing import TypeAlias

Doubles: TypeAlias = "memoryview[float]"


class DoubleArray:
    __slots__ = ("data",)

    def __init__(self, count: int) -> None:
        self.data = bytearray(8 * count)

    def doubles(self, start: int) -> Doubles:
        """Returns those from an index on. They are valid until `data` is replaced."""
        return memoryview(self.data).cast("d")[start:]
