"""The sparse HyperLogLog encoding: run-length encoded registers, used while most of them are zero.

The byte 00nnnnnn is a run of n+1 zeros, and the two bytes 01nnnnnn nnnnnnnn are a longer run of n+1 zeros.
The byte 1vvvvvnn is a run of n+1 registers with value v+1. Setting a register splits its run, and adjacent
runs of equal value are then merged within a short window. The merging follows Redis exactly, so two servers
that were given the same elements hold the same bytes.

Source: https://redis.io/docs/latest/develop/data-types/probabilistic/hyperloglogs/
"""

from __future__ import annotations

import re
from array import array
from bisect import bisect_right
from collections import Counter
from collections.abc import Iterator
from typing import Final

REGISTERS: Final = 1 << 14
HEADER: Final = 16
"""The size in bytes of the header that precedes the registers."""

VALUE_MAX: Final = 32
"""The largest register value that the sparse encoding can hold."""

_SHORT_ZEROS_MAX = 64
_VALUES_MAX = 4
_LONG_ZEROS = 0x40
_VALUES = 0x80
_NO_MARKS: Final = array("I")
_JOINS_TRIED = 5
_RUNS_WALKED_MAX = 16

_RUN_OF_BYTE: Final = (*range(1, _SHORT_ZEROS_MAX + 1), *(0,) * 64, *(1, 2, 3, 4) * 32)
"""The run length for each opcode byte, or 0 if the opcode has a second byte."""


_LONG_RUN: Final = re.compile(rb"([\x40-\x7f].?)", re.DOTALL)
"""Matches two-byte runs. Searching from the first run ensures that it never starts at a second byte."""


class CorruptSketch(ValueError):
    """The bytes are not a valid HyperLogLog."""


class NeedsDense(Exception):
    """The value is too high for the sparse encoding, or the sketch would exceed hll-sparse-max-bytes."""


def _value(code: int) -> int:
    """Returns the register value of a run, given its first byte."""
    return ((code >> 2) & 0x1F) + 1 if code & _VALUES else 0


_SKETCH_BYTES_MAX: Final = HEADER + 2 * REGISTERS
"""The largest valid sparse sketch: each run has at most two bytes and covers at least one register."""

_EXPANDED: Final = tuple(bytes((_value(code),)) * run for code, run in enumerate(_RUN_OF_BYTE))
"""The expanded registers, one byte each, for each one-byte opcode."""


def zeros(count: int) -> bytes:
    """Encodes a run of `count` zero registers. Returns b"" for a count of 0."""
    if count > _SHORT_ZEROS_MAX:
        return bytes((_LONG_ZEROS | (count - 1) >> 8, (count - 1) & 0xFF))
    return bytes((count - 1,)) if count else b""


def _values(value: int, count: int) -> bytes:
    return bytes((_VALUES | (value - 1) << 2 | (count - 1),)) if count else b""


def _long_run(sketch: bytes | bytearray, at: int) -> int:
    """Returns the length of the two-byte run at `at`. A second byte missing at the end is read as 0."""
    low = sketch[at + 1] if at + 1 < len(sketch) else 0
    return ((sketch[at] & 0x3F) << 8 | low) + 1


def codes(sketch: bytes | bytearray) -> Iterator[tuple[int, int, int]]:
    """Yields (first byte, register value, length) for each run."""
    at = HEADER
    while at < len(sketch):
        code = sketch[at]
        run = _RUN_OF_BYTE[code]
        if run:
            at += 1
        else:
            run = _long_run(sketch, at)
            at += 2
        yield code, _value(code), run


def count_values(sketch: bytes | bytearray) -> Counter[int]:
    """Returns a histogram of register values. Raises CorruptSketch unless there are 16384 registers."""
    if len(sketch) > _SKETCH_BYTES_MAX:
        raise CorruptSketch
    body = sketch[HEADER:]
    counts = Counter({0: sum(_long_run(chunk, 0) for chunk in _LONG_RUN.findall(body))})
    for code, count in Counter(_LONG_RUN.sub(b"", body)).items():
        counts[_value(code)] += count * _RUN_OF_BYTE[code]
    if counts.total() != REGISTERS:
        raise CorruptSketch
    return counts


def expand(sketch: bytes | bytearray) -> bytes:
    """Returns the registers as one byte each. Raises CorruptSketch."""
    count_values(sketch)
    return b"".join(
        bytes(_long_run(chunk, 0))
        if chunk and not _RUN_OF_BYTE[chunk[0]]
        else b"".join(map(_EXPANDED.__getitem__, chunk))
        for chunk in _LONG_RUN.split(sketch[HEADER:])
    )


class EditableSketch(bytearray):
    """A mutable HyperLogLog string. While it is sparse, it keeps a skip index ("marks") into its runs.

    Without the marks, walking all runs would take 0.1 ms or more per added element. Only raise_register() may
    move the runs, so commands that edit the string in place must first convert it to a plain bytearray.
    """

    __slots__ = ("_next_registers", "_steps")

    _steps: array[int]
    """For each mark, the byte distance from the previous mark's run to this mark's run."""
    _next_registers: array[int]
    """For each mark, the index of the first register after its run."""

    def __init__(self, data: bytes | bytearray = b"") -> None:
        super().__init__(data)
        self.forget_marks()

    def forget_marks(self) -> None:
        """Drops the skip index into the runs. Call it after replacing the runs."""
        self._steps = self._next_registers = _NO_MARKS

    def raise_register(self, index: int, value: int, bytes_max: int) -> bool:
        """Raises a register to `value` if it is lower. Returns whether it changed.

        Raises NeedsDense if the sketch must first be converted to the dense encoding, and CorruptSketch if it
        is invalid.
        """
        if value > VALUE_MAX:
            raise NeedsDense
        mark, previous, at, first, run = self._find(index)
        code = self[at]
        old = _value(code)
        if old >= value:
            return False
        old_size = 1 if _RUN_OF_BYTE[code] else 2
        size = len(self)
        if run == 1 and old_size == 1:
            self[at] = _VALUES | (value - 1) << 2
        else:
            self._split(at, old_size, old, (index - first, value, first + run - 1 - index), bytes_max)
        self._move_marks(mark, previous, self._join(previous), len(self) - size)
        return True

    def _find(self, index: int) -> tuple[int, int, int, int, int]:
        """Locates the run that holds register `index`.

        Returns the number of marks before it, the offset of the previous run (its own for the first run), its
        own offset, its first register and its length.
        """
        steps, next_register = self._steps, self._next_registers
        mark = bisect_right(next_register, index)
        previous = at = HEADER + sum(steps[:mark])
        first = 0
        if mark:
            first = next_register[mark - 1]
            at += 1 if _RUN_OF_BYTE[self[at]] else 2
        run_of_byte, end, passed, marked = _RUN_OF_BYTE, len(self), 0, previous
        while at < end:
            run = run_of_byte[self[at]]
            size = 1
            if not run:
                run, size = _long_run(self, at), 2
            if index < first + run:
                return mark, previous, at, first, run
            previous = at
            at += size
            first += run
            passed += 1
            if passed == _RUNS_WALKED_MAX:
                self._add_mark(mark, previous - marked, first)
                mark, passed, marked = mark + 1, 0, previous
        raise CorruptSketch

    def _add_mark(self, mark: int, step: int, next_register: int) -> None:
        if not self._steps:
            self._steps, self._next_registers = array("I"), array("I")
        elif mark < len(self._steps):
            self._steps[mark] -= step
        self._steps.insert(mark, step)
        self._next_registers.insert(mark, next_register)

    def _split(self, at: int, old_size: int, old: int, parts: tuple[int, int, int], bytes_max: int) -> None:
        """Splits a run into the registers before the new value, the new value, and the registers after it."""
        before, value, after = parts
        if old:
            runs = _values(old, before) + _values(value, 1) + _values(old, after)
        else:
            runs = zeros(before) + _values(value, 1) + zeros(after)
        size = len(self) + len(runs) - old_size
        if len(runs) > old_size and size > bytes_max:
            raise NeedsDense
        self[at : at + old_size] = runs
        del self[size:]  # only has an effect if a two-byte run lacked its second byte

    def _join(self, at: int) -> int:
        """Merges adjacent runs of equal value within a few runs from `at`. Returns the offset reached."""
        for _ in range(_JOINS_TRIED):
            if at >= len(self):
                break
            code = self[at]
            if not code & _VALUES:
                at += 1 if _RUN_OF_BYTE[code] else 2
                continue
            if at + 1 < len(self) and not (code ^ self[at + 1]) & 0xFC:
                count = (code & 3) + (self[at + 1] & 3) + 2
                if count <= _VALUES_MAX:
                    self[at : at + 2] = bytes((code & 0xFC | count - 1,))
                    continue
            at += 1
        return at

    def _move_marks(self, mark: int, first: int, last: int, grown: int) -> None:
        """Updates the skip index after the runs between byte offsets `first` and `last` were rewritten.

        It drops the marks in that range and shifts the later ones by `grown` bytes.
        """
        steps = self._steps
        offset = HEADER + sum(steps[:mark])
        if mark and offset == first:
            mark -= 1
            offset -= steps[mark]
        step, kept = 0, mark
        while kept < len(steps):
            step += steps[kept]
            if offset + step + grown > last:
                steps[kept] = step + grown
                break
            kept += 1
        if kept > mark:
            del steps[mark:kept], self._next_registers[mark:kept]
