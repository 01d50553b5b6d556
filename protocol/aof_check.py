"""Finds out whether the commands of an AOF file are intact, end in a torn write, or are damaged.

A checksum (aof_trailers.py) covers all that precedes it, so only the bytes after the last matching one are
parsed. They are a *torn tail* if a crash explains them: the file ends early, or has zeros where a power cut
has lost data that was not fsynced. Anything else is damage. A stored value can look like a checksum, so only
a line that the parser finds between two commands counts as a wrong one.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Iterator
from itertools import chain, count, islice
from typing import Final, NamedTuple, TypeAlias, TypeVar
from zlib import crc32

from starling.protocol.aof import ANNOTATION_BYTES_MAX, HEADER_BYTES_MAX, AofReader, CorruptAof
from starling.protocol.aof_trailers import BATCH, CHECKSUM, RUN, SEED_LINE, UNTRACKED, crc_after
from starling.protocol.values import mutable

PART_BYTES: Final = 256 << 10
_SECTOR_BYTES: Final = 512
_LINE_ENDS_TRIED: Final = 16
_RECORDS_PER_STEP: Final = 1024

_T = TypeVar("_T")
Steps: TypeAlias = Generator[bool, None, _T]
"""Yields often, so that a node can answer clients in between."""


class Edit(NamedTuple):
    """Replaces the bytes from `start` to `end`."""

    start: int
    end: int
    data: bytes


class AofBytes(NamedTuple):
    """A file, whose `read` takes a start and an end. `synced_bytes` is as in `Files.synced_bytes()`."""

    read: Callable[[int, int], bytes]
    size_bytes: int
    synced_bytes: int | None

    def prefix(self, size_bytes: int) -> AofBytes:
        return AofBytes(
            lambda start, end: self.read(start, max(start, min(end, size_bytes))), size_bytes, None
        )

    def parts(self, start: int, end: int) -> Iterator[bytes]:
        return (self.read(at, min(end, at + PART_BYTES)) for at in range(start, end, PART_BYTES))


class Batch(NamedTuple):
    """The bytes between two checksums, with the second. `crc` is that of an intact file up to `start`."""

    start: int
    end: int
    crc: int


@mutable
class Verdict:
    """The first `good_bytes` of the file can be parsed, and `error` says why the rest cannot."""

    good_bytes: int
    batch_start: int
    """The end of the last checksum before `good_bytes`, or the start of the commands."""
    batch_crc: int
    error: CorruptAof | None = None
    is_torn: bool = False
    """Whether a crash explains `error`."""
    is_in_multi: bool = False
    correction: Edit | None = None
    """The right value of a length that reaches beyond the end of the file."""
    changed: Batch | None = None
    """The first batch whose checksum is wrong."""
    crc: int = 0
    """The value with which the checksum continues after `good_bytes`."""


def examine(file: AofBytes, start: int, crc: int) -> Steps[Verdict]:
    """Checks the commands from `start` on, before which the checksum is `crc`."""
    first = start
    start, crc = yield from _last_match(file, start, crc)
    tail = _Tail(file, start, crc, follows_checksum=start > first)
    yield from tail.parse(file.parts(start, file.size_bytes))
    yield from tail.judge()
    verdict = tail.verdict
    end, mask = verdict.good_bytes, 0
    if seed := SEED_LINE.search(file.read(max(start, end - 32), end)):
        end, mask = (end - len(seed[0]), int(seed[1], 16)) if tail.line == seed[0] else (end, 0)
    verdict.crc = (yield from _sum(file.parts(start, end), crc)) ^ mask
    return verdict


def continues(file: AofBytes, crc: int) -> Steps[bool]:
    """Returns whether the file was written to follow files with this checksum."""
    return (yield from _last_match(file, 0, crc))[0] > 0


def cut_names(path: str) -> Iterator[str]:
    """Yields the names under which bytes that are removed from a file may be kept."""
    return chain([f"{path}.cut"], (f"{path}.cut-{number}" for number in count(2)))


def finish(steps: Steps[_T]) -> _T:
    """Runs all steps at once."""
    while True:
        try:
            next(steps)
        except StopIteration as stop:
            result: _T = stop.value
            return result


def _sum(parts: Iterator[bytes], crc: int) -> Steps[int]:
    for part in parts:
        crc = crc32(part, crc)
        yield True
    return crc


def _last_match(file: AofBytes, start: int, crc: int) -> Steps[tuple[int, int]]:
    """Returns the end of the last checksum that matches, or else `start`, and the CRC up to there."""
    starts, crcs = range(start, file.size_bytes, PART_BYTES), [crc]
    for part in file.parts(start, file.size_bytes):
        crcs.append(crc32(part, crcs[-1]))
        yield True
    for at, running in reversed([*zip(starts, crcs, strict=False)]):
        data = file.read(at, at + PART_BYTES + ANNOTATION_BYTES_MAX)
        found, summed = None, 0
        for match in CHECKSUM.finditer(data):
            running, summed = crc32(data[summed : match.end()], running), match.end()
            if running == crc_after(match):
                found = at + summed, running
        if found:
            return found
        yield True
    return start, crc


class _Tail:
    """Parses what follows a checksum."""

    def __init__(self, file: AofBytes, start: int, crc: int, *, follows_checksum: bool) -> None:
        self._file, self._follows_checksum = file, follows_checksum
        self._reader = AofReader(start)
        self.verdict = Verdict(start, start, crc)
        self.line = b""
        """The last record, if it is an annotation."""
        self._commands = 0
        self._expects_checksum: bool | None = None
        """False if another program wrote the bytes after the last checksum, or None if they are too few."""
        # A file that is shorter than it was at an fsync has been cut or edited since.
        is_known = file.synced_bytes is not None and file.synced_bytes <= file.size_bytes
        self._synced_bytes = file.synced_bytes if is_known else None

    def parse(self, parts: Iterator[bytes], *, stops_at_checksum: bool = False) -> Steps[None]:
        reader, verdict = self._reader, self.verdict
        try:
            for part in parts:
                reader.feed(part)
                while self._parse_some():
                    if stops_at_checksum and verdict.changed:
                        return
                    yield True
        except CorruptAof as error:
            verdict.error = error

    def _parse_some(self) -> bool:
        """Returns False if the reader needs more input."""
        reader, verdict = self._reader, self.verdict
        for _ in range(_RECORDS_PER_STEP):
            record = reader.next()
            if record is None:
                return False
            if isinstance(record, list):
                name, self.line = record[0].upper(), b""
                self._commands += 1
                if self._expects_checksum is None:
                    # Redis and earlier releases append many batches without checksums, and begin with SELECT.
                    self._expects_checksum = self._follows_checksum and name != b"SELECT"
                verdict.is_in_multi = name == b"MULTI" or (verdict.is_in_multi and name != b"EXEC")
            else:
                self._note(record.line)
            if not verdict.is_in_multi:
                verdict.good_bytes = reader.position
        return True

    def _note(self, line: bytes) -> None:
        verdict, end = self.verdict, self._reader.position
        if match := CHECKSUM.fullmatch(line):
            verdict.changed = verdict.changed or Batch(verdict.batch_start, end, verdict.batch_crc)
            if not verdict.is_in_multi:
                verdict.batch_start, verdict.batch_crc = end, crc_after(match)
                self._expects_checksum, self._follows_checksum = None, True
        elif line == BATCH and self._expects_checksum is None:
            self._expects_checksum = True
        elif line == UNTRACKED and not RUN.match(self.line):
            self._expects_checksum = False
        self.line = line

    def judge(self) -> Steps[None]:
        """Completes the verdict once the parser has stopped."""
        verdict, size_bytes, position = self.verdict, self._file.size_bytes, self._reader.position
        if verdict.changed and (yield from self._has_lost_sector(*verdict.changed[:2])):
            verdict.batch_start, _, verdict.batch_crc = verdict.changed
            verdict.changed = None
            self._drop_batch("zeros in place of unsynced data")
            return
        # No other program's writes are dropped with it, because those may have been acknowledged.
        drops_batch = bool(self._expects_checksum) and self._is_unsynced(verdict.batch_start)
        rest = self._file.read(position, position + ANNOTATION_BYTES_MAX)
        if verdict.error is None and re.match(rb"#[^\r\n]*(\n|\r[^\n])", rest):
            verdict.error = CorruptAof(position, "Expected a line end after an annotation")
        if verdict.error:
            verdict.is_torn = yield from self._is_lost_data(verdict.error.offset)
            reason = "zeros in place of unsynced data"
        elif correction := (yield from self._correct_length()):
            verdict.correction, verdict.error = correction, CorruptAof(correction.start, "Wrong length")
            verdict.good_bytes = min(verdict.good_bytes, self._reader.length_record)
            return
        elif verdict.good_bytes < size_bytes:
            reason = "MULTI without EXEC" if verdict.is_in_multi else "incomplete command"
            # Only whole records are fsynced.
            verdict.is_torn = position >= (self._synced_bytes or 0)
            verdict.error = CorruptAof(position, "An incomplete command in fsynced data")
        else:
            if drops_batch and (yield from self._has_lost_sector(verdict.batch_start, size_bytes)):
                self._drop_batch("zeros in place of unsynced data")
            return
        if verdict.is_torn:
            verdict.error = CorruptAof(verdict.good_bytes, reason)
            if drops_batch:
                self._drop_batch(reason)

    def _is_unsynced(self, offset: int) -> bool:
        return self._synced_bytes is not None and self._synced_bytes <= offset

    def _drop_batch(self, reason: str) -> None:
        """Its complete commands are unchecked, and a partial resync needs a file that ends with a trailer."""
        verdict = self.verdict
        verdict.good_bytes, verdict.is_torn = verdict.batch_start, True
        verdict.error = CorruptAof(verdict.batch_start, reason)

    # Power cuts. Sectors reach the disk in any order, and the others read as zeros.

    def _has_lost_sector(self, start: int, end: int) -> Steps[bool]:
        """Returns whether a power cut may have left a sector of zeros inside a value of this batch."""
        if self._synced_bytes is None:
            return False
        start = max(start, self._synced_bytes)
        zeros = bytes(_SECTOR_BYTES)
        for part in self._file.parts(start + -start % _SECTOR_BYTES, end):
            if any(part.startswith(zeros, at) for at in range(0, len(part), _SECTOR_BYTES)):
                return True
            yield True
        return False

    def _is_lost_data(self, offset: int) -> Steps[bool]:
        """Returns whether a power cut explains the invalid line at `offset`."""
        file = self._file
        at = offset + file.read(offset, offset + ANNOTATION_BYTES_MAX).partition(b"\r\n")[0].find(0)
        if at < max(offset, self._synced_bytes or 0):
            return False
        zeros = file.read(at, at + _SECTOR_BYTES - at % _SECTOR_BYTES)
        if any(zeros):
            return False
        if self._synced_bytes is not None:
            return True
        # Without a known fsynced size, a hole may be in durable data.
        for part in file.parts(at, file.size_bytes):
            if part.strip(b"\0"):
                return False
            yield True
        return True

    # Lengths. One that is too large makes the rest of the file look like a part of one argument.

    def _correct_length(self) -> Steps[Edit | None]:
        """Returns another value for the last length with which the file is complete, if there is one."""
        file, at = self._file, self._reader.length_offset
        header = re.match(rb"\$(\d+)\r\n", file.read(at, at + HEADER_BYTES_MAX))
        if at < self.verdict.batch_start or header is None:
            return None
        digits, begin = header[1], at + header.end()
        if begin + int(digits) + 2 < file.size_bytes:
            return None
        line_ends = islice(re.finditer(rb"\r\n", file.read(begin, begin + PART_BYTES)), _LINE_ENDS_TRIED)
        lengths = [
            b"%b%d%b" % (digits[:i], n, digits[i + 1 :]) for i in range(len(digits)) for n in range(10)
        ]
        for length in dict.fromkeys(chain(lengths, (b"%d" % each.start() for each in line_ends))):
            edit, end = Edit(at + 1, begin - 2, length), begin + int(length)
            fits = length != digits and re.match(rb"\r\n[*$#]", file.read(end, end + 3))
            if fits and (yield from self._is_complete_with(edit)):
                return edit
        return None

    def _is_complete_with(self, edit: Edit) -> Steps[bool]:
        file, start, crc = self._file, self.verdict.batch_start, self.verdict.batch_crc
        growth = len(edit.data) - (edit.end - edit.start)

        def parts(first: int, end: int) -> Iterator[bytes]:
            return chain(file.parts(first, edit.start), [edit.data], file.parts(edit.end, end - growth))

        def parsed(*, stops_at_checksum: bool) -> Steps[_Tail]:
            other = _Tail(file, first, 0, follows_checksum=self._follows_checksum)
            other._expects_checksum = self._expects_checksum
            yield from other.parse(parts(first, size_bytes), stops_at_checksum=stops_at_checksum)
            return other

        first, size_bytes = self._reader.length_record, file.size_bytes + growth
        other = yield from parsed(stops_at_checksum=True)
        if batch := other.verdict.changed:
            line = file.read(max(first, batch.end - growth - ANNOTATION_BYTES_MAX), batch.end - growth)
            match = CHECKSUM.fullmatch(line, line.rfind(b"#"))
            if match and crc_after(match) == (yield from _sum(parts(start, batch.end), crc)):
                return True
            if self._is_unsynced(first):
                return False  # A crash may have torn a value that looks like an AOF.
            other = yield from parsed(stops_at_checksum=False)
        # If the batch has no checksum or another change, the evidence is that whole batches fill the file.
        is_filled = other._commands > 1 and other._reader.position == size_bytes
        return is_filled and not other._expects_checksum and self._reader.position < file.size_bytes
