"""Accesses buffers as 64-bit words, bits and rows. The compiled build uses words.pyx and words.pxd instead.

There a view is a C pointer without bounds checks, which is valid until its buffer is resized or freed. Here a
view prevents a resize. So keep views in short functions that do not resize.

Call these functions as `words.name()`, because a compiled module cannot import a C function by name.
"""

from __future__ import annotations

from math import sqrt
from struct import Struct
from typing import TypeAlias

Integers: TypeAlias = memoryview[int]
Doubles: TypeAlias = memoryview[float]

TIME_MAX = (1 << 63) - 1
_ROW = Struct("=qd")
_ONES = (1 << 64) - 1


def as_words(data: bytes | bytearray) -> Integers:
    return memoryview(data).cast("Q")


def as_integers(data: bytes | bytearray) -> Integers:
    return memoryview(data).cast("q")


def as_doubles(data: bytes | bytearray) -> Doubles:
    return memoryview(data).cast("d")


def read_bits(words: Integers, at: int, width: int) -> int:
    """Reads 1 to 64 bits, lowest first. Another word must follow the one that has the first bit."""
    return (words[at >> 6] | words[(at >> 6) + 1] << 64) >> (at & 63) & (1 << width) - 1


def write_bits(words: Integers, at: int, width: int, value: int) -> int:
    """Like read_bits(), at the end of the bits so far. Returns the new end."""
    bits = words[at >> 6] | (value & (1 << width) - 1) << (at & 63)
    words[at >> 6], words[(at >> 6) + 1] = bits & _ONES, bits >> 64
    return at + width


def bit_length(word: int) -> int:
    return word.bit_length()


def trailing_zeros(word: int) -> int:
    """The word must not be 0."""
    return (word & -word).bit_length() - 1


def zigzag(number: int) -> int:
    """Maps 0, -1, 1, -2 and so on to 0, 1, 2, 3."""
    return number << 1 ^ number >> 63


def unzigzag(word: int) -> int:
    return word >> 1 ^ -(word & 1)


def to_signed(word: int, width: int) -> int:
    """Reads a word of `width` bits as two's complement."""
    return word - (word >> width - 1 << width)


def square_root(value: float) -> float:
    return sqrt(value)


def unfilled(size: int) -> bytearray:
    """Returns a buffer with any content."""
    return bytearray(size)


def resize(data: bytearray, size: int) -> None:
    data.resize(size)


def append_row(rows: bytearray, time: int, value: float) -> None:
    rows += _ROW.pack(time, value)


def reversed_rows(rows: bytearray, width: int) -> bytearray:
    size = 8 + 8 * width
    return bytearray().join([rows[at : at + size] for at in range(len(rows) - size, -1, -size)])
