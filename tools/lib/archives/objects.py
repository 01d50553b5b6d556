"""Lists and reads the objects of an archive."""

from __future__ import annotations

import io
import json
from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from hashlib import sha256
from typing import Any, NamedTuple

from starling.tools.lib.archives import names, segments
from starling.tools.lib.archives.names import LOG, MERGED, RETENTION
from starling.tools.lib.archives.points import Snapshot
from starling.tools.lib.archives.segments import DamagedError, Segments, Summary
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Entry, Location

Map = Callable[[Callable[[Any], Any], Sequence[Any]], list[Any]]
"""Calls a function for each item, possibly for several at once."""

BATCH_BYTES = 8 << 20
"""Objects are read together, or merged, up to this size."""
_REQUESTS_AT_ONCE = 32
_START_BYTES = 16 << 10
_PAGE = 1000


class BadObjectError(AdminError):
    """An object of the archive is missing or damaged."""

    def __init__(self, name: str, reason: str = "") -> None:
        super().__init__(f"{name} is damaged: {reason}" if reason else f"{name} is missing")
        self.name, self.is_missing = name, not reason


class Extent(NamedTuple):
    """The object with the segments from `first` to `last`, as it was listed."""

    first: int
    last: int
    size: int
    stamp: str

    @property
    def name(self) -> str:
        return names.segments_name(self.first, self.last)


def cover(extents: Iterable[Extent], bad: Container[str] = ()) -> list[Extent]:
    """Returns the fewest objects that hold each segment. Merged ones overlap their sources for a while."""
    chosen: list[Extent] = []
    for each in sorted(extents, key=lambda each: (each.first, -each.last)):
        if (not chosen or each.first > chosen[-1].last) and not (bad and each.name in bad):
            chosen.append(each)
    return chosen


def batches(extents: Iterable[Extent]) -> Iterator[list[Extent]]:
    """Splits at each hole, and at BATCH_BYTES."""
    batch: list[Extent] = []
    size = 0
    for each in extents:
        if batch and (each.first != batch[-1].last + 1 or size + each.size > BATCH_BYTES):
            yield batch
            batch, size = [], 0
        batch.append(each)
        size += each.size
    if batch:
        yield batch


def hole_in(chosen: Iterable[Extent], first: int, last: int) -> int | None:
    """Takes a result of cover(), and returns the first segment of a range that it lacks."""
    for each in chosen:
        if each.first <= first <= each.last:
            first = each.last + 1
    return first if first <= last else None


def in_threads(work: Callable[[Any], Any], items: Sequence[Any]) -> list[Any]:
    with ThreadPoolExecutor(_REQUESTS_AT_ONCE) as pool:
        return [*pool.map(work, items)]


def read_description(location: Location) -> tuple[str, int] | None:
    """Returns the id and the version in archive.json, or None if there is no such object."""
    try:
        members = json.loads(b"".join(location.read(ARCHIVE_NAME, _START_BYTES)))
        if members["format"] != segments.FORMAT or members["version"] not in range(1, segments.VERSION + 1):
            raise AdminError(
                f"{location} has an archive of version {members['version']!r}, "
                f"and this release reads the versions up to {segments.VERSION}"
            )
        return str(members["id"]), members["version"]
    except FileNotFoundError, NotADirectoryError:
        return None
    except (ValueError, TypeError, KeyError) as error:
        raise BadObjectError(f"{location}/{ARCHIVE_NAME}", str(error)) from error


def read_identity(location: Location) -> str | None:
    """Returns the archive's id, or None if the location has no archive."""
    if description := read_description(location):
        return description[0]
    # The description is the oldest object, and so the first that a bucket's lifecycle rule deletes.
    with suppress(NotADirectoryError):
        for extent in Objects(location, "").newest():
            with suppress(DamagedError, FileNotFoundError):
                return segments.decode_summary(b"".join(location.read(extent.name))).archive
    return None


class Objects:
    """The methods raise OSError for the storage, and those that read raise BadObjectError."""

    def __init__(self, location: Location, identity: str, map_: Map = in_threads) -> None:
        self.location, self.identity, self.map = location, identity, map_

    def describe(self) -> None:
        description = {"format": segments.FORMAT, "version": segments.VERSION, "id": self.identity}
        self.create(ARCHIVE_NAME, json.dumps(description).encode() + b"\n")

    def is_replaced(self) -> bool:
        """An archiver that starts before its disk is mounted begins a new archive in the empty folder."""
        description = read_description(self.location)
        return description is not None and description[0] != self.identity

    def create(self, name: str, data: bytes) -> None:
        self.location.create(name, io.BytesIO(data))

    def entries(self, folder: str, after: str = "", limit: int | None = None) -> dict[str, Entry]:
        """Like Location.entries(), but by whole names."""
        return {
            f"{folder}/{name}": each for name, each in self.location.entries(folder, after, limit).items()
        }

    def extents(self, first: int = 1, limit: int | None = None) -> list[Extent]:
        """Lists the objects with segments from `first` on, at most `limit` of each folder."""
        # A segment is deleted after its merged object is stored, so this order misses neither.
        found = self._extents(LOG, first - 1, limit) + self._extents(MERGED, names.block_start(first), limit)
        return [each for each in found if each.last >= first]

    def _extents(self, folder: str, after: int, limit: int | None) -> list[Extent]:
        found = []
        for name, entry in self.location.entries(folder, names.digits(after), limit).items():
            numbers = names.numbers_of(whole := f"{folder}/{name}")
            if numbers and names.segments_name(*numbers) == whole:
                found.append(Extent(*numbers, *entry))
        return found

    def newest(self) -> list[Extent]:
        """Returns the last few objects, the newest first. It searches, since there can be millions."""
        low, high, step = 0, None, 0
        while True:
            after = low + step if high is None else (low + high) // 2 if high - low > _PAGE // 2 else low
            page = self._extents(LOG, after, _PAGE)
            if page:
                low, step = page[-1].last, (4 * step or _PAGE) * (after > 0)
            else:
                high = after
            if len(page) < _PAGE // 2 and (page or after == low):
                return cover(self.extents(max(low - names.BLOCKS[0], 1)))[::-1]

    def keep_ms(self) -> int | None:
        """Returns the retention that the archive remembers."""
        known = self._retentions()
        return int(names.suffix_of(known[-1])) if known else None

    def set_keep_ms(self, keep_ms: int) -> None:
        number = max((each[0] for each in map(names.numbers_of, self._retentions()) if each), default=0) + 1
        self.create(names.retention_name(number, keep_ms), json.dumps({"keep_ms": keep_ms}).encode() + b"\n")

    def _retentions(self) -> list[str]:
        listed = filter(names.numbers_of, self.entries(RETENTION))
        return sorted(each for each in listed if names.suffix_of(each).isdecimal())

    def summary(self, extent: Extent) -> Summary:
        with damage_of(extent.name):
            start = self._read(extent.name, _START_BYTES)
            if (size := segments.summary_size(start)) > len(start):
                start = self._read(extent.name, size)
            return self._checked(summary := segments.decode_summary(start), summary, extent)

    def segments(self, extent: Extent) -> Segments:
        with damage_of(extent.name):
            return self._checked(whole := segments.decode(self._read(extent.name)), whole.summary, extent)

    def read_all[T: (Segments, Summary)](
        self, read: Callable[[Extent], T], extents: Sequence[Extent]
    ) -> list[T | BadObjectError]:
        def attempt(extent: Extent) -> T | BadObjectError:
            try:
                return read(extent)
            except BadObjectError as error:
                return error

        return self.map(attempt, extents)

    def _checked[T: (Segments, Summary)](self, result: T, summary: Summary, extent: Extent) -> T:
        if (summary.archive, summary.first, summary.last) != (self.identity, extent.first, extent.last):
            raise DamagedError("it belongs to another archive or position")
        return result

    def snapshot_chunks(self, snapshot: Snapshot) -> Iterator[bytes]:
        return self.checked_chunks(snapshot.name, snapshot.sha256)

    def shared(self, name: str) -> bytes:
        return b"".join(self.checked_chunks(name, names.suffix_of(name)))

    def checked_chunks(self, name: str, checksum: str) -> Iterator[bytes]:
        return checked(name, self.chunks(name), checksum)

    def _read(self, name: str, limit: int | None = None) -> bytes:
        return b"".join(self.chunks(name, limit))

    def chunks(self, name: str, limit: int | None = None) -> Iterator[bytes]:
        try:
            yield from self.location.read(name, limit)
        except FileNotFoundError:
            raise BadObjectError(name) from None


def checked(name: str, chunks: Iterator[bytes], checksum: str) -> Iterator[bytes]:
    """Yields the chunks of an object, and then raises BadObjectError unless they have this SHA-256."""
    digest = sha256()
    for chunk in chunks:
        digest.update(chunk)
        yield chunk
    if digest.hexdigest() != checksum:
        raise BadObjectError(name, "its checksum is wrong")


@contextmanager
def damage_of(name: str) -> Iterator[None]:
    try:
        yield
    except DamagedError as error:
        raise BadObjectError(name, str(error)) from error
