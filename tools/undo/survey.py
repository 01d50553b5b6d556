"""Reads the archive once to find the named writes, and the keys whose history must be replayed."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from functools import partial

from starling.protocol.keyslot import key_slot
from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.archives.catalog import Catalog, show_time
from starling.tools.lib.archives.points import Point
from starling.tools.lib.archives.writes import OF_ALL_KEYS, Writes, only_key, writes_after, written_keys
from starling.tools.lib.console.output import out
from starling.tools.lib.console.stages import Stage
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.slots import ALL_SLOTS
from starling.tools.lib.nodes.spread import is_mixed
from starling.tools.undo.dependence import linked_keys
from starling.tools.undo.groups import Groups
from starling.tools.undo.naming import FLUSHES, Naming, changes_indexes

KEYS_MAX = 1_000_000
"""With more, it takes less memory to replay all keys, which are kept on disk."""


def show_progress(point: Point) -> str:
    return f"up to {show_time(point.time_ms)}"


class Survey:
    """Keys are known by their names alone, because commands move them between databases.

    `start_ms` is the time of the last restore point before the first named write. `linked` has the keys
    that a command such as RENAME connects with a named key after that point.
    """

    def __init__(self, naming: Naming, catalog: Catalog, *, links_writes: bool) -> None:
        """With `links_writes`, all keys of a write are linked, so that it can be discarded whole.

        Raises AdminError.
        """
        self.counts: Counter[bytes] = Counter()
        self.found_ids: set[str] = set()
        self.start_ms = self.first_ms = self.last_ms = 0
        self.flushes_ms: set[int] = set()
        self.may_drop_indexes = False
        self._naming, self._links_writes = naming, links_writes
        self._keys: set[bytes] = set()
        self._links: Groups[bytes] = Groups()
        self._has_flush = self._has_too_many = False
        self._streams: set[str] = set()
        self._broken_ms = 0
        first_ms, last_ms = naming.span_ms
        with Stage(out, "finding the writes") as stage:
            for point, batches in writes_after(catalog, catalog.start_of_reading(first_ms - 1).time_ms):
                for batch in batches:
                    self._add(batch)
                self._reach(point)
                stage.detail = partial(show_progress, point)
                if point.time_ms > last_ms and not self.counts:
                    break
        self.linked: set[bytes] = set()
        self.link(filter(self.is_needed, self._links))

    def link(self, keys: Iterable[bytes]) -> None:
        """Makes these keys needed, with all that commands connect with them."""
        self.linked |= self._links.around(keys)
        self._keys |= self.linked

    @property
    def needs_all(self) -> bool:
        return self._has_too_many or (self._has_flush and not self._naming.commands.patterns)

    def is_needed(self, key: bytes) -> bool:
        return (
            key in self._keys
            or self._has_too_many
            or (self._has_flush and self._naming.commands.matches(key))
        )

    def is_linked(self, key: bytes) -> bool:
        return self._has_too_many or key in self.linked

    def slots(self, point: Point) -> frozenset[int]:
        """Returns those of the needed keys. Any shard may have the newest definitions of the indexes."""
        if self._has_too_many or self._has_flush or self.may_drop_indexes:
            return ALL_SLOTS
        return frozenset(map(key_slot, self._keys)).union([HOME_SLOT] * is_mixed(point.spread))

    def _reach(self, point: Point) -> None:
        """A stream that begins with keys lacks their last writes, so an earlier point cannot be replayed."""
        new = [each for each in point.shards if each.stream not in self._streams]
        self._streams.update(each.stream for each in new)
        if not (self.counts or point.problem):
            self.start_ms, self._links, self._broken_ms = point.time_ms, Groups(), 0
        elif any(each.state.keys for each in new):
            self._broken_ms = self._broken_ms or point.time_ms

    def _add(self, batch: Writes) -> None:
        for number, write in enumerate(batch.writes, batch.first):
            for _, _, argv in write:
                if not only_key(argv[0]) or argv[0] == b"MOVE":
                    self._links.join(linked_keys(argv))
            if self._links_writes:
                self._links.join([key for _, _, argv in write for key in written_keys(argv)])
            if not (named := self._naming.named(batch, number, write)):
                continue
            self._note_time(batch.time_ms)
            self.counts.update(name for _, name, _ in named)
            self.flushes_ms.update(batch.time_ms for _, name, _ in named if name in FLUSHES)
            if (write_id := f"{batch.id_prefix}{number}") in self._naming.ids:
                self.found_ids.add(write_id)
            for _, name, argv in write:
                self._keys.update(written_keys(argv))
                self._has_flush |= name in OF_ALL_KEYS
                if name in OF_ALL_KEYS or changes_indexes(argv):
                    self.may_drop_indexes = self._naming.has_all_keys
        if self._has_too_many or len(self._keys) + len(self._links) > KEYS_MAX:
            self._has_too_many, self._keys, self._links = True, set(), Groups()

    def _note_time(self, time_ms: int) -> None:
        if self._broken_ms:
            raise AdminError(
                f"the archive lacks writes of a shard before {show_time(self._broken_ms)}. "
                "Choose a period on one side of that time"
            )
        self.first_ms, self.last_ms = min(self.first_ms or time_ms, time_ms), max(self.last_ms, time_ms)
