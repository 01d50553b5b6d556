"""LCS: the longest common subsequence of two strings.

The usual table of prefix lengths has a cell for each pair of bytes, which is too slow in Python. Here a whole
row is one integer with a bit for each byte of the longer string, and a few integer operations give the next
row (the bit-parallel algorithm of Allison and Dix, in Hyyrö's form).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from starling.cluster.commands.arguments import integer
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.keyspace import Value
from starling.protocol.resp.types import Reply

CELL_BYTES: Final = 4
"""The bytes per cell of the dynamic programming table that Redis allocates for LCS. Starling uses it only to
reject the same oversized inputs.
"""


@dataclass(slots=True)
class _Options:
    length: bool = False
    ranges: bool = False
    range_bytes_min: int = 0
    range_lengths: bool = False


@dataclass(slots=True)
class _Range:
    """A run of equal bytes: its start index in each string, and its length."""

    first: int
    second: int
    length: int


@command(
    "LCS",
    "key1:key key2:key@0 [LEN] [IDX] [MINMATCHLEN len:integer] [WITHMATCHLEN]",
    group="string",
    since="7.0.0",
    flags="READONLY",
    keys="RO ACCESS @ index:1 range:1,1,0",
    complexity="O(N*M) where N and M are the lengths of the strings.",
)
def lcs(ctx: Context, key1: bytes, key2: bytes, *args: bytes) -> Reply:
    """Finds the longest subsequence that two strings have in common."""
    first, second = map(_text, [ctx.db.get(key1), ctx.db.get(key2)])
    options = _options(args)
    cells = (len(first) + 1) * (len(second) + 1)
    if cells * CELL_BYTES > ctx.server.options.proto_max_bulk_len:
        raise CommandError("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")
    if options.length:
        return _length(first, second)
    runs = list(_runs(_matches(first, second)))
    if not options.ranges:
        return b"".join(first[run.first : run.first + run.length] for run in reversed(runs))
    matches: list[Reply] = [
        _match_reply(run, with_length=options.range_lengths)
        for run in runs
        if run.length >= options.range_bytes_min
    ]
    return {b"matches": matches, b"len": sum(run.length for run in runs)}


def _text(value: Value | None) -> bytes:
    if value is None:
        return b""
    if isinstance(value, (bytes, bytearray)):
        return bytes(value)
    raise CommandError("ERR The specified keys must contain string values")


def _options(args: tuple[bytes, ...]) -> _Options:
    options = _Options()
    rest = iter(args)
    for arg in rest:
        name = arg.upper()
        if name == b"LEN":
            options.length = True
        elif name == b"IDX":
            options.ranges = True
        elif name == b"WITHMATCHLEN":
            options.range_lengths = True
        elif name == b"MINMATCHLEN" and (count := next(rest, None)) is not None:
            options.range_bytes_min = integer(count)
        else:
            raise CommandError(SYNTAX)
    if options.length and options.ranges:
        raise CommandError("ERR If you want both the length and indexes, please just use IDX.")
    return options


def _rows(short: bytes, long: bytes) -> Iterator[tuple[int, int, int]]:
    """Yields one row of the LCS table for each byte of `short`, as the bit vectors (equal, flat, carries).

    In row i, bit k describes the LCS of short[:i + 1] and long[:k + 1]. The bit is set in:

    - `equal` if short[i] == long[k].
    - `flat` if that LCS is just as long without long[k].
    - `carries` if that LCS is shorter without short[i].
    """
    backwards = long[::-1]
    masks = {byte: int(backwards.translate(b"0" * byte + b"1" + b"0" * (255 - byte)), 2) for byte in {*short}}
    flat = ones = (1 << len(long)) - 1
    for byte in short:
        equal = masks[byte]
        matched = flat & equal
        total, unmatched = flat + matched, flat ^ matched
        flat = (total | unmatched) & ones
        yield equal, flat, (total ^ unmatched) >> 1


def _length(first: bytes, second: bytes) -> int:
    short, long = sorted((first, second), key=len)
    last = deque(_rows(short, long), maxlen=1)
    return len(long) - last[0][1].bit_count() if last else 0


def _matches(first: bytes, second: bytes) -> Iterator[tuple[int, int]]:
    """Yields a pair (index in `first`, index in `second`) for each byte of the LCS, last byte first.

    Several subsequences may be equally long. To pick the same one as Redis, each backtracking step takes the
    first of these choices that applies:

    1. Match the two current bytes, if they are equal.
    2. Skip a byte of `second`, if that does not shorten the LCS.
    3. Skip a byte of `first`.

    `stops` has a bit for each table cell at which backtracking leaves its row. All steps within one row are
    thus a single search for the highest set bit.
    """
    is_swapped = len(first) > len(second)
    short, long = (second, first) if is_swapped else (first, second)
    stops = [equal | ~(carries if is_swapped else flat) for equal, flat, carries in _rows(short, long)]
    left = len(long)
    for row in reversed(range(len(short))):
        left = (stops[row] & ((1 << left) - 1)).bit_length()
        if not left:
            return
        if short[row] == long[left - 1]:
            left -= 1
            yield (left, row) if is_swapped else (row, left)


def _runs(matches: Iterator[tuple[int, int]]) -> Iterator[_Range]:
    """Merges the matched byte positions of an LCS into ranges that are contiguous in both strings, as LCS IDX
    reports them.
    """
    run: _Range | None = None
    for one, other in matches:
        if run is not None and (run.first, run.second) == (one + 1, other + 1):
            run.first, run.second, run.length = one, other, run.length + 1
            continue
        if run is not None:
            yield run
        run = _Range(one, other, 1)
    if run is not None:
        yield run


def _match_reply(run: _Range, *, with_length: bool) -> Reply:
    ranges: list[Reply] = [
        [run.first, run.first + run.length - 1],
        [run.second, run.second + run.length - 1],
    ]
    return [*ranges, run.length] if with_length else ranges
