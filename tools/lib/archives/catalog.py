"""Reads an archive: its objects, and the times that can be restored."""

from __future__ import annotations

import json
import time
from bisect import bisect_right
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property, lru_cache
from hashlib import sha256

from starling.tools.lib.archives import segments
from starling.tools.lib.archives.points import Snapshot
from starling.tools.lib.archives.segments import LOG, SHARED, SNAPSHOTS, DamagedError, Header, Piece
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Location

IDLE_MS = 60_000
"""An idle cluster gets a segment this often, which shows that the archiver was running."""
_START_BYTES = 16 << 10
_SEGMENTS_TRIED = 10


class BadObjectError(AdminError):
    """An object of the archive is missing or damaged."""

    def __init__(self, name: str, reason: str = "") -> None:
        super().__init__(f"{name} is damaged: {reason}" if reason else f"{name} is missing")
        self.name = name


@dataclass(frozen=True, slots=True)
class Span:
    """Consecutive restore points. The last one stands for the data until `end_ms`."""

    first: Header
    last: Header
    end_ms: int
    obstacle: str
    """Why they cannot be restored, or ""."""

    def covers(self, time_ms: int) -> bool:
        return self.first.time_ms <= time_ms <= self.end_ms + self.last.tolerance_ms


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def show_time(time_ms: int) -> str:
    return (
        datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
    )


def read_identity(location: Location) -> str | None:
    """Returns the archive's id, or None if the location has no archive."""
    try:
        members = json.loads(b"".join(location.read(ARCHIVE_NAME, _START_BYTES)))
        if (members["format"], members["version"]) != (segments.FORMAT, segments.VERSION):
            raise AdminError(
                f"{location} has an archive of version {members['version']!r}, "
                f"and this release reads version {segments.VERSION}"
            )
        return str(members["id"])
    except (FileNotFoundError, NotADirectoryError):
        return _identity_in_log(location)
    except (ValueError, TypeError, KeyError) as error:
        raise BadObjectError(f"{location}/{ARCHIVE_NAME}", str(error)) from error


def _identity_in_log(location: Location) -> str | None:
    """The description is the oldest object, and so the first that a bucket's lifecycle rule deletes."""
    with suppress(NotADirectoryError):
        numbers = [each for each in map(segments.number_of, location.entries(LOG)) if each is not None]
        for number in sorted(numbers, reverse=True)[:_SEGMENTS_TRIED]:
            with suppress(DamagedError, FileNotFoundError):
                return segments.decode_header(b"".join(location.read(segments.segment_name(number)))).archive
    return None


class Catalog:
    """What an archive had when it was listed. `bad` has the known faults, by the object's name."""

    def __init__(self, location: Location) -> None:
        identity = read_identity(location)
        if identity is None:
            raise AdminError(f"{location} is no archive: it has no {ARCHIVE_NAME}")
        self.location, self.identity = location, identity
        # A segment is stored after the objects that it names, so those are listed later.
        self.sizes = {
            f"{folder}/{name}": entry.size
            for folder in (LOG, SNAPSHOTS, SHARED)
            for name, entry in location.entries(folder).items()
        }
        numbers = (segments.number_of(each[len(LOG) + 1 :]) for each in self.sizes if each.startswith(LOG))
        self.numbers = sorted(each for each in numbers if each is not None)
        self.bad: dict[str, str] = {}
        self.header = lru_cache(4096)(self._header)

    @cached_property
    def floor(self) -> int:
        """The points before this segment have expired, so it is no fault if their objects are gone."""
        newest = next(filter(None, map(self.header, reversed(self.numbers))), None)
        return 0 if newest is None else newest.floor

    def note(self, error: BadObjectError) -> None:
        self.bad[error.name] = str(error)

    @contextmanager
    def noting(self) -> Iterator[None]:
        try:
            yield
        except BadObjectError as error:
            self.note(error)

    def _header(self, number: int) -> Header | None:
        """Returns None for a segment that is damaged, or has been deleted since."""
        name = segments.segment_name(number)
        try:
            start = self._read(name, _START_BYTES)
            if (size := segments.header_size(start)) > len(start):
                start = self._read(name, size)
            return self._checked(segments.decode_header(start), number)
        except (DamagedError, BadObjectError) as error:
            self.note(error if isinstance(error, BadObjectError) else BadObjectError(name, str(error)))
            return None

    def _checked(self, header: Header, number: int) -> Header:
        if (header.archive, header.number) != (self.identity, number):
            raise DamagedError("it belongs to another archive or position")
        return header

    def _read(self, name: str, limit: int | None = None) -> bytes:
        return b"".join(self._chunks(name, limit))

    def _chunks(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        try:
            yield from self.location.read(name, limit)
        except FileNotFoundError:
            raise BadObjectError(name) from None

    def segment(self, number: int) -> tuple[Header, list[Piece], str]:
        """Returns the checksum too. Like the methods below, it raises BadObjectError."""
        data = self._read(name := segments.segment_name(number))
        try:
            header, pieces = segments.decode(data)
            return self._checked(header, number), pieces, segments.checksum_of(data)
        except DamagedError as error:
            raise BadObjectError(name, str(error)) from error

    def snapshot_chunks(self, snapshot: Snapshot) -> Iterator[bytes]:
        digest = sha256()
        for chunk in self._chunks(snapshot.name):
            digest.update(chunk)
            yield chunk
        if digest.hexdigest() != snapshot.sha256:
            raise BadObjectError(snapshot.name, "its checksum is wrong")

    def fetch_shared(self, name: str) -> bytes:
        data = self._read(name)
        if sha256(data).hexdigest() != segments.shared_checksum(name):
            raise BadObjectError(name, "its checksum is wrong")
        return data

    def last_before(self, time_ms: float, numbers: Iterable[int] | None = None) -> Header | None:
        """Returns the last readable segment up to a time."""
        numbers = self.numbers if numbers is None else list(numbers)

        def nearest(count: int) -> Header | None:
            return next(filter(None, (self.header(numbers[at]) for at in reversed(range(count)))), None)

        def time_of(at: int) -> int:
            return found.time_ms if (found := nearest(at + 1)) else 0

        return nearest(bisect_right(range(len(numbers)), time_ms, key=time_of))

    def spans(self) -> Iterator[Span]:
        """Yields the newest first. It bisects the segments, to read few headers."""
        later: Header | None = None
        for start, end in reversed(self._blocks()):
            for first, last in self._runs(start, end):
                if last.number < self.floor:
                    return
                if not last.problem:
                    is_next = later is not None and later.number == last.number + 1
                    end_ms = max(last.time_ms, later.current_until_ms if later and is_next else 0)
                    yield Span(first, last, end_ms, self._obstacle(last))
                later = first

    def _blocks(self) -> list[tuple[int, int]]:
        """Returns the inclusive ranges of the segments that are not known to be missing or damaged."""
        blocks: list[tuple[int, int]] = []
        for number in self.numbers:
            if not self.bad or segments.segment_name(number) not in self.bad:
                is_next = bool(blocks) and blocks[-1][1] == number - 1
                blocks.append((blocks.pop()[0] if is_next else number, number))
        return blocks

    def _runs(self, start: int, end: int) -> Iterator[tuple[Header, Header]]:
        while end >= start:
            if (last := self.header(end)) is None:
                end -= 1
                continue
            first, low = last, start
            while low < first.number:
                middle = (low + first.number) // 2
                if (found := self.header(middle)) is not None and found.run == last.run:
                    first = found
                else:
                    low = middle + 1
            yield first, last
            end = first.number - 1

    def _obstacle(self, point: Header) -> str:
        for snapshot in point.snapshots:
            if self.sizes.get(snapshot.name) != snapshot.size:
                self.note(BadObjectError(snapshot.name, "its size is wrong" * (snapshot.name in self.sizes)))
            if snapshot.name in self.bad:
                return self.bad[snapshot.name]
        start = next(
            (first for first, last in self._blocks() if first <= point.number <= last), point.number + 1
        )
        name = segments.segment_name(start - 1)
        return "" if start <= point.first else self.bad.get(name, str(BadObjectError(name)))

    def point_at(self, time_ms: int | None) -> Header:
        """Returns the last restore point up to a time, or the newest one. Raises AdminError."""
        after, refusal = "", "the archive has no restore point yet"
        for span in self.spans():
            if time_ms is None and not span.obstacle:
                return span.last
            if time_ms is None:
                refusal = f"no point can be restored: {span.obstacle}"
            elif span.first.time_ms > time_ms:
                after = after if span.obstacle else f". The next point is {show_time(span.first.time_ms)}"
                refusal = f"{show_time(time_ms)} is before the oldest restore point{after}"
            elif not span.covers(time_ms):
                where = "in a gap" if after else "after the newest restore point"
                before = f"The last point before it is {show_time(span.last.time_ms)}"
                raise AdminError(f"{show_time(time_ms)} is {where}. {before}{after}")
            elif span.obstacle:
                raise AdminError(f"{show_time(time_ms)} cannot be restored: {span.obstacle}{after}")
            else:
                return self.last_before(time_ms, range(span.first.number, span.last.number + 1)) or span.first
        raise AdminError(refusal)
