"""The set type. A small set of integers iterates in numerical order, like Redis's intset."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from random import Random

from starling.cluster.store.key_entry import register_packed_type
from starling.cluster.store.values.intset import PackedSet
from starling.cluster.store.values.limits import (
    DEFAULT_LIMITS,
    PACKED_SET_BYTES_MAX,
    PACKED_SET_MEMBERS_MAX,
    Limits,
)
from starling.cluster.store.values.member_table import MemberTable
from starling.cluster.store.values.sampling import random_index, random_indexes, scan_stop
from starling.cluster.store.values.signals import handle_signals
from starling.cluster.store.values.views import BATCH, in_batches
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.builder import ReplyBuilder

SMALL_MEMBERS_MAX = PACKED_SET_MEMBERS_MAX
SMALL_BYTES_MAX = PACKED_SET_BYTES_MAX
"""C constants in the compiled build."""

SCANNED_AT_ONCE_MAX = 64
"""SSCAN returns a set of up to this size in one step, whatever COUNT is."""

WALKS_MAX = 8
"""To pick more members than this from a packed set, decoding all is faster than walking to each."""


class Set(PackedSet):
    """A Redis set: an intset, a packed buffer of any members, or a MemberTable."""

    __slots__ = ()

    @classmethod
    def from_items(cls, members: Iterable[bytes], limits: Limits = DEFAULT_LIMITS) -> Set:
        """Builds a set from its members and chooses the encoding from its content."""
        result, table = Set(), MemberTable()
        for member in members:
            table.add(member)
        result.fill_from(table, limits)
        return result

    def fill(self, members: list[bytes], limits: Limits) -> None:
        """Fills an empty set with distinct members, and chooses the encoding from its content."""
        if len(members) <= limits.set_max_intset_entries and self.fill_integers(members):
            return
        self.mark_converted()
        longest = 0
        for member in members:
            longest = max(longest, len(member))
        if len(members) <= SMALL_MEMBERS_MAX and len(members) * longest <= SMALL_BYTES_MAX:
            self.extend(members)
        else:
            self._unpack(members)

    def fill_from(self, table: MemberTable, limits: Limits) -> None:
        """Like fill(), but a large set takes the table as its storage."""
        if table.count <= SMALL_MEMBERS_MAX or table.count <= limits.set_max_intset_entries:
            self.fill(table.members(0, table.count), limits)
        else:
            self.mark_converted()
            self.adopt(table)

    def _unpack(self, members: list[bytes]) -> MemberTable:
        table = MemberTable()
        table.reserve(len(members) + 1)
        for member in members:
            table.add(member)
        self.adopt(table)
        return table

    def copy(self) -> Set:
        """Returns an independent set with the same members and encoding."""
        result, table = Set(), self.table()
        if table is None:
            result.copy_packed(self)
        else:
            duplicate = MemberTable()
            duplicate.copy_from(table)
            result.mark_converted()
            result.adopt(duplicate)
        return result

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports, unless the set counts as a listpack."""
        return "hashtable" if self.is_converted() else "intset"

    def table(self) -> MemberTable | None:
        """Returns the storage of a large set, or None while the set is packed."""
        return self.storage()  # type: ignore[return-value]

    def size(self) -> int:
        table = self.table()
        return self.count() if table is None else table.count

    def __len__(self) -> int:
        return self.size()

    def contains(self, member: bytes) -> bool:
        table = self.table()
        return (self.find(member, 1) if table is None else table.find(member)) >= 0

    def __contains__(self, member: bytes) -> bool:
        return self.contains(member)

    def index_of_member(self, member: bytes) -> int:
        """Returns a member's index in the order of iteration, or -1."""
        table = self.table()
        if table is not None:
            return table.find(member)
        position = self.find(member, 1)
        return -1 if position < 0 else self.index_of(position)

    def add(self, member: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Adds a member. Returns whether it is new."""
        table = self.table()
        if table is not None:
            size = table.count
            return table.add(member) == size
        if not self.is_converted():
            added = self.add_integer(member)
            if not added or (added > 0 and self.count() <= limits.set_max_intset_entries):
                return added > 0
            self.mark_converted()
            if added > 0:
                if self.count() > SMALL_MEMBERS_MAX:
                    self._unpack(self.packed_elements())
                return True
        if self.find(member, 1) >= 0:
            return False
        size = self.count() + 1
        if size <= SMALL_MEMBERS_MAX and size * len(member) <= SMALL_BYTES_MAX:
            self.insert_elements(self.end(), member)
        else:
            self._unpack(self.packed_elements()).add(member)
        return True

    def remove(self, member: bytes) -> bool:
        """Removes a member. Returns whether it existed."""
        table = self.table()
        return self.remove_group(member, 1) if table is None else table.remove(member)

    def member_at(self, index: int) -> bytes:
        table = self.table()
        return self.element_at(self.position_of(index)) if table is None else table.member_at(index)

    def pop_random(self, random: Random) -> bytes:
        """Removes and returns a random member. The set must not be empty."""
        table, index = self.table(), random_index(random, self.size())
        if table is None:
            position = self.position_of(index)
            member = self.element_at(position)
            self.remove_elements(position, 1)
        else:
            member = table.member_at(index)
            table.remove_at(index)
        return member

    def draw(self, random: Random, count: int) -> list[bytes]:
        """Returns up to `count` distinct random members. A negative `count` gives `-count`, possibly
        repeated.
        """
        if count >= self.size():
            return self.member_range(0, self.size())
        indexes = random_indexes(random, self.size(), count)
        if len(indexes) <= WALKS_MAX or self.table() is not None:
            return [self.member_at(index) for index in indexes]
        members = self.packed_elements()
        return [members[index] for index in indexes]

    def member_range(self, start: int, stop: int) -> list[bytes]:
        """Returns the members with indexes in [start, stop)."""
        table = self.table()
        if table is None:
            return self.elements_from(self.position_of(start), stop - start, 1)
        return table.members(start, stop)

    def write_range(self, out: ReplyBuilder, start: int, stop: int) -> None:
        """Adds the members with indexes in [start, stop), which must lie within the set, to a reply."""
        table = self.table()
        if table is None:
            self.write_elements(out, self.position_of(start), stop - start, 1)
        else:
            table.write_members(out, start, stop)

    def scan_range(self, cursor: int, count: int) -> tuple[int, int]:
        """Returns the indexes (start, stop) that an SSCAN step covers. `start` is the next cursor."""
        size = self.size()
        if size <= SCANNED_AT_ONCE_MAX or not self.is_converted():
            return 0, size
        stop = scan_stop(cursor, size)
        return max(0, stop - count), stop

    def rdb_type(self, version: int) -> int:  # noqa: ARG002 - all versions read these types
        return codes.SET if self.is_converted() else codes.SET_INTSET

    def write_rdb(self, writer: Writer) -> None:
        if not self.is_converted():
            writer.string(self.intset())
            return
        size = self.size()
        writer.length(size)
        for start in range(0, size, BATCH):
            if start:
                handle_signals()
            writer.strings(self.member_range(start, min(size, start + BATCH)))

    @staticmethod
    def from_rdb(source: Source, rdb_type: int, limits: Limits) -> Set | None:
        """Reads a set. Returns None, having read nothing, to leave an unusual one to the general decoder."""
        result, start = Set(), source.position
        if rdb_type == codes.SET:
            result.read_members(source, limits)
        elif not (
            rdb_type == codes.SET_INTSET
            and result.load_intset(source.string())
            and len(result) <= limits.set_max_intset_entries
        ):
            source.position = start
            return None
        return result

    def read_members(self, source: Source, limits: Limits) -> None:
        table, size = MemberTable(), source.count(1)
        table.reserve(size)
        for index in range(size):
            if table.add(source.string()) != index:
                raise CorruptPayload("Duplicate set members detected")
            if index & 0xFFFF == 0xFFFF:
                handle_signals()
        self.fill_from(table, limits)

    def __iter__(self) -> Iterator[bytes]:
        return in_batches(self, self.member_range)


register_packed_type(Set)
