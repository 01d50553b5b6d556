"""Notices that the storage has lost or damaged an object on which the next points would depend.

It lists those objects every few intervals. It reads each of them once, and again if its stamp changes.
"""

from __future__ import annotations

from collections.abc import Collection
from concurrent.futures import Future
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from starling.tools.lib.archiver.context import Context, failure_of
from starling.tools.lib.archives import names
from starling.tools.lib.archives.objects import BadObjectError, Extent, Objects, batches, cover, hole_in
from starling.tools.lib.archives.points import Snapshot
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import ARCHIVE_NAME, Entry, exists

_INTERVALS = 15
_PERIOD_MS_MAX = 30_000
_READ_AT_ONCE = 256


class Needs(NamedTuple):
    """What the newest stored point depends on."""

    snapshots: Collection[Snapshot]
    shared: str
    last: int
    """The last segment."""


class _Listing(NamedTuple):
    needs: Needs
    extents: list[Extent]
    files: dict[str, Entry]
    keep_ms: int
    is_replaced: bool = False


class Audit:
    """`lost` says why each snapshot, or the object with the shared settings, is useless."""

    def __init__(self, context: Context, interval_ms: int, keep_ms: int, damaged: dict[str, str]) -> None:
        self.keep_ms = keep_ms
        """The retention, which `starling archive keep` can change at any time."""
        self.damaged = dict(damaged)
        """The stamp of each object with a wrong checksum."""
        self.lost: dict[str, str] = {}
        self._context, self._period_ms = context, min(_INTERVALS * interval_ms, _PERIOD_MS_MAX)
        self._due_ms = 0
        self._listing: Future[_Listing] | None = None
        self._reading: Future[list[str]] | None = None
        self._begun: dict[str, str] = {}
        """The stamps of the objects that are being read."""
        self._last: _Listing | None = None
        self._stamps: dict[str, str] = {}
        """Those of the last listing."""
        self._read: dict[str, str] = {}
        """The stamp that each object had when it was read."""
        self._suspected: dict[str, str] = {}

    def poll(self, needs: Needs, next_number: int) -> None:
        """Raises AdminError if another archiver has written to the archive."""
        context = self._context
        if self._listing is not None and self._listing.done():
            listing, self._listing = self._listing, None
            if self._has_succeeded(listing):
                self._judge(listing.result(), next_number)
                self._read_next()
        if self._reading is not None and self._reading.done():
            reading, self._reading = self._reading, None
            if self._has_succeeded(reading):
                self._read |= self._begun
                self.note_damage({name: self._begun[name] for name in reading.result()})
                self._read_next()
        if self._listing is None and context.now.monotonic_ms >= self._due_ms:
            self._due_ms = context.now.monotonic_ms + self._period_ms
            self._listing = context.use_storage(partial(_list, needs, self.keep_ms))

    def _has_succeeded(self, result: Future[Any]) -> bool:
        failure = failure_of(result)
        location = self._context.objects.location
        self._context.warnings.report("audit", failure and f"cannot check {location}: {failure}")
        return not failure

    def note_damage(self, stamps: dict[str, str]) -> None:
        for name, stamp in stamps.items():
            if self.damaged.get(name) != stamp:
                self._context.warnings.warn(f"{name} is damaged")
                self.damaged[name], self._due_ms = stamp, 0

    def forget_before(self, number: int) -> None:
        """Takes the first segment that retention leaves."""
        for name in list(self.damaged):
            if (names.numbers_of(name) or (0, 0))[1] < number and not name.startswith(names.SHARED):
                del self.damaged[name]

    def _judge(self, listing: _Listing, next_number: int) -> None:
        if listing.is_replaced:
            raise AdminError(f"{self._context.objects.location} now holds another archive, as after a mount")
        if foreign := [each.name for each in listing.extents if each.last >= next_number]:
            raise AdminError(f"another archiver has written {foreign[0]} in {self._context.objects.location}")
        self._last, self.keep_ms, needs = listing, listing.keep_ms, listing.needs
        stamps = self._stamps = {each.name: each.stamp for each in listing.extents}
        stamps |= {name: each.stamp for name, each in listing.files.items()}
        self._read = {name: stamp for name, stamp in self._read.items() if stamps.get(name) == stamp}
        self.damaged = {
            name: stamp for name, stamp in self.damaged.items() if stamps.get(name, stamp) == stamp
        }
        usable, faults = cover(listing.extents, self.damaged), {}
        for each in needs.snapshots:
            if (hole := hole_in(usable, each.first, needs.last)) is not None:
                faults[each.name] = f"the segment {names.digits(hole)} is missing or damaged"
        for name in filter(None, (*(each.name for each in needs.snapshots), needs.shared)):
            if name not in stamps or name in self.damaged:
                faults[name] = f"{name} is missing or damaged"
        # A listing that overlaps a merge can miss both the merged object and its sources.
        self.lost = {name: fault for name, fault in faults.items() if name in self._suspected}
        if faults.keys() - self._suspected.keys():
            self._due_ms = 0
        self._suspected = faults

    def _read_next(self) -> None:
        if self._reading is not None or (listing := self._last) is None:
            return
        unread = self._stamps.keys() - self._read.keys() - self.damaged.keys()
        extents = [each for each in cover(listing.extents, self.damaged) if each.name in unread]
        batch = next(batches(extents[:_READ_AT_ONCE]), [])
        checksums = {each.name: each.sha256 for each in listing.needs.snapshots}
        checksums[listing.needs.shared] = names.suffix_of(listing.needs.shared)
        files = dict([each for each in checksums.items() if each[0] in unread][:1])
        self._begun = {name: self._stamps[name] for name in (*(each.name for each in batch), *files)}
        if self._begun:
            self._reading = self._context.use_storage(partial(_read, batch, files))


def _list(needs: Needs, keep_ms: int, objects: Objects) -> _Listing:
    """It puts back the two objects that only the start of an archiver writes otherwise."""
    if objects.is_replaced():
        return _Listing(needs, [], {}, keep_ms, is_replaced=True)
    first = min((each.first for each in needs.snapshots), default=needs.last)
    extents = objects.extents(max(first, 1))
    files = objects.entries(names.SNAPSHOTS, names.digits(first))
    if needs.shared:
        files |= objects.entries(names.SHARED, needs.shared.partition("/")[2].partition("-")[0])
    if not exists(objects.location, ARCHIVE_NAME):
        with suppress(FileExistsError):
            objects.describe()
    if (remembered_ms := objects.keep_ms()) is None:
        objects.set_keep_ms(keep_ms)
    return _Listing(needs, extents, files, remembered_ms or keep_ms)


def _read(extents: list[Extent], checksums: dict[str, str], objects: Objects) -> list[str]:
    """Returns the damaged objects. One that is gone may have been merged, as a listing will show."""
    errors = [
        each for each in objects.read_all(objects.segments, extents) if isinstance(each, BadObjectError)
    ]
    for name, checksum in checksums.items():
        try:
            for _ in objects.checked_chunks(name, checksum):
                pass
        except BadObjectError as error:
            errors.append(error)
    return [each.name for each in errors if not each.is_missing]
