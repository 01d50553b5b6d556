"""The list type. Both ends are O(1), and access by index walks over blocks of elements."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from starling.cluster.store.key_entry import register_packed_type
from starling.cluster.store.values.elements import PACKED_ELEMENTS_MAX, Elements
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.scored_list import ScoredList
from starling.protocol.rdb import codes
from starling.protocol.rdb.errors import CorruptPayload
from starling.protocol.rdb.packed import read_listpack
from starling.protocol.rdb.source import Source
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.builder import ReplyBuilder

_COUNT_MAX = PACKED_ELEMENTS_MAX
_BYTES_MAX = 8000
"""A packed list stays below the 8 kB of one quicklist node."""


class List(Packed):
    """A Redis list. A small one is packed into one buffer, and a large one is an Elements object.

    Unless a method says otherwise, indexes must lie within the list.
    """

    __slots__ = ()

    @classmethod
    def from_items(cls, elements: Iterable[bytes]) -> List:
        result = cls()
        result.push([*elements], left=False)
        return result

    def copy(self) -> List:
        """Returns an independent list with the same elements."""
        result, stored = List(), self._stored()
        if stored is None:
            result.copy_packed(self)
        else:
            result.adopt(stored.copy())
        return result

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports, unless the list counts as a listpack."""
        return "quicklist"

    def _stored(self) -> Elements | None:
        return self.storage()  # type: ignore[return-value]  # cast() would be a call

    def _stored_for(self, count: int, size: int) -> Elements | None:
        """Like _stored(), but unpacks a list that cannot grow by `count` elements of `size` bytes."""
        stored = self._stored()
        if stored is None and (self.count() + count > _COUNT_MAX or self.packed_bytes() + size > _BYTES_MAX):
            stored = Elements()
            stored.append_packed(self)
            self.adopt(stored)
        return stored

    def __len__(self) -> int:
        stored = self._stored()
        return self.count() if stored is None else len(stored)

    # The ends

    def push(self, elements: Sequence[bytes], left: bool) -> int:
        """Pushes elements one by one onto the left or right end. Returns the new length."""
        stored = self._stored_for(len(elements), 0)
        if stored is None:
            for element in elements:
                self.push_one(element, left)
            return len(self)
        for element in elements:
            stored.push(element, left)
        return len(stored)

    def push_one(self, element: bytes, left: bool) -> None:
        stored = self._stored_for(1, len(element))
        if stored is None:
            self.insert_elements(self.first() if left else self.end(), element)
        else:
            stored.push(element, left)

    def pop(self, left: bool) -> bytes:
        """Removes and returns the leftmost or rightmost element. The list must not be empty."""
        stored = self._stored()
        if stored is not None:
            return stored.pop(left)
        position = self.first() if left else self.previous_position(self.end())
        element = self.element_at(position)
        self.remove_elements(position, 1)
        return element

    def drop_end(self, count: int, left: bool) -> None:
        """Removes `count` elements from one end."""
        stored = self._stored()
        if stored is not None:
            stored.drop_end(count, left)
        elif count:
            self.remove_elements(self.position_of(0 if left else self.count() - count), count)

    def keep(self, start: int, stop: int) -> None:
        """Trims the list to the elements in [start, stop)."""
        self.drop_end(len(self) - stop, left=False)
        self.drop_end(min(start, stop), left=True)

    # Indexes

    def at(self, index: int) -> bytes:
        stored = self._stored()
        return self.element_at(self.position_of(index)) if stored is None else stored.at(index)

    def replace(self, place: int, element: bytes) -> None:
        """Overwrites the element at the index `place`. A negative index counts from the end."""
        size = len(self)
        if not -size <= place < size:
            raise IndexError("there is no such element")
        index = place + size if place < 0 else place
        stored = self._stored_for(0, len(element))
        if stored is None:
            self.set_element(self.position_of(index), element)
        else:
            stored.replace(index, element)

    def slice(self, start: int, stop: int) -> list[bytes]:
        """Returns the elements in [start, stop). The range may extend beyond the list."""
        stored, start, stop = self._stored(), max(start, 0), min(stop, len(self))
        if start >= stop:
            return []
        if stored is None:
            return self.elements_from(self.position_of(start), stop - start, 1)
        return stored.slice(start, stop)

    @property
    def elements(self) -> list[bytes]:
        """A copy of all elements."""
        return self.slice(0, len(self))

    def __iter__(self) -> Iterator[bytes]:
        stored = self._stored()
        return iter(self.elements) if stored is None else iter(stored)

    def collect(self, into: ScoredList, start: int, stop: int) -> None:
        """Appends the elements in [start, stop) to a list, with the score 0."""
        stored = self._stored()
        if stored is None:
            into.add_all(self.slice(start, stop), 0.0)
        else:
            stored.collect(into, start, stop)

    def write_range(self, out: ReplyBuilder, first: int, count: int, reverse: bool) -> None:
        """Adds `count` elements to a reply, from the index `first` on. With `reverse`, it counts down."""
        stored = self._stored()
        if stored is not None:
            stored.write_range(out, first, count, reverse)
        elif reverse:
            out.bulks(self.slice(first + 1 - count, first + 1)[::-1])
        else:
            self.write_elements(out, self.position_of(first), count, 1)

    # Searches

    def indexes(self, element: bytes, reverse: bool, skipped: int, limit: int, compared: int) -> list[int]:
        """Returns the indexes of up to `limit` matches after the first `skipped`. Only the first `compared`
        elements are searched. With `reverse`, the search starts at the tail.
        """
        stored = self._stored()
        if stored is not None:
            return stored.indexes(element, reverse, skipped, limit, compared)
        found: list[int] = []
        position, size = self.find(element, 1), self.count()
        while position >= 0 and (reverse or len(found) < skipped + limit):
            index = self.index_of(position)
            if (size - 1 - index if reverse else index) < compared:
                found.append(index)
            position = self.find_from(self.next_position(position), element, 1)
        if reverse:
            found.reverse()
        return found[skipped : skipped + limit]

    def remove(self, element: bytes, count: int) -> int:
        """Removes the first `count` matches (the last if negative, all if 0). Returns the number removed."""
        stored, size = self._stored(), len(self)
        limit = abs(count) if count and -size < count < size else size
        if stored is not None:
            return stored.remove(element, count < 0, limit)
        found = self.indexes(element, count < 0, 0, limit, size)
        if count >= 0:
            found.reverse()  # A removal changes the indexes after it.
        for index in found:
            self.remove_elements(self.position_of(index), 1)
        return len(found)

    def insert(self, pivot: bytes, element: bytes, before: bool) -> bool:
        """Inserts before or after the first element equal to `pivot`. Returns False if there is none."""
        stored = self._stored_for(1, len(element))
        if stored is not None:
            return stored.insert(pivot, element, before)
        position = self.find(pivot, 1)
        if position >= 0:
            self.insert_elements(position if before else self.next_position(position), element)
        return position >= 0

    # RDB files and DUMP payloads

    def rdb_type(self, _version: int) -> int:
        return codes.LIST_QUICKLIST_2

    def write_rdb(self, writer: Writer) -> None:
        stored = self._stored()
        if stored is None and self.count() and writer.plain_bytes > _BYTES_MAX:
            writer.length(1)
            writer.length(codes.NODE_PACKED)
            writer.string(self.listpack())
            return
        if stored is None:
            stored = Elements()
            stored.append_packed(self)
        for _ in stored.write_nodes(writer, writer.plain_bytes):
            pass

    @staticmethod
    def from_rdb(source: Source, _rdb_type: int, _limits: object) -> List:
        """Reads an untrusted value of type LIST_QUICKLIST_2. Raises CorruptPayload."""
        return _read(source)

    def read_node(self, source: Source) -> None:
        """Reads one quicklist node, and then appends its elements."""
        _read_node(self, source)

    def _append_listpack(self, data: bytes) -> None:
        node = List()
        if not node.load_listpack(data):
            self.push(read_listpack(data), left=False)
            return
        stored = self._stored_for(node.count(), node.packed_bytes())
        if stored is not None:
            stored.append_packed(node)
        elif self.count():
            self.extend(node.packed_elements())
        else:
            self.copy_packed(node)


def _read(source: Source) -> List:
    result = List()
    for _ in range(source.length()):
        _read_node(result, source)
    return result


def _read_node(into: List, source: Source) -> None:
    container = source.length()
    if container == codes.NODE_PACKED:
        into._append_listpack(source.string())
    elif container == codes.NODE_PLAIN:
        into.push_one(source.string(), left=False)
    else:
        raise CorruptPayload("Quicklist integrity check failed")


register_packed_type(List)
