"""The storage of a large list: O(1) at both ends and O(N) in the middle.

The compiled build packs the elements into blocks (elements.pyx), which takes a fourth of the memory for
short elements.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from itertools import islice
from sys import getsizeof
from typing import Final

from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.scored_list import ScoredList
from starling.cluster.store.values.storage import LargeStorage
from starling.protocol.rdb.encode import each_quicklist_node
from starling.protocol.rdb.records import ListRecord
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.builder import ReplyBuilder

PACKED_ELEMENTS_MAX: Final = 32
"""A longer list is not packed into one buffer. The compiled build has a higher limit."""

_REMOVED_IN_PLACE_MAX: Final = 64
"""To remove more elements than this, rebuilding the list is faster than deleting them one by one."""

_SHRUNK_ELEMENTS_MAX: Final = 4096
"""Beside more elements, the up to 8 kB of spare blocks in a deque do not matter."""

_ENCODED_ONCE_BYTES_MAX: Final = 2 << 20
_POOLED_BYTES_MAX: Final = 512
_BYTES_HEADER: Final = getsizeof(b"")


class Elements(LargeStorage):
    """The elements of a list. Indexes must lie within it, and it must not be modified during iteration."""

    __slots__ = ("_items", "_large_blocks", "_large_bytes", "_peak", "_small_bytes")

    def __init__(self) -> None:
        self._items: deque[bytes] = deque()
        self._small_bytes = self._large_blocks = self._large_bytes = self._peak = 0

    def __len__(self) -> int:
        return len(self._items)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._items)

    def copy(self) -> Elements:
        result = Elements()
        result._items, result._small_bytes = self._items.copy(), self._small_bytes
        result._large_blocks, result._large_bytes = self._large_blocks, self._large_bytes
        return result

    def push(self, element: bytes, left: bool) -> None:
        self._account(element, 1)
        if left:
            self._items.appendleft(element)
        else:
            self._items.append(element)

    def append_packed(self, other: Packed) -> None:
        """Appends the elements of a packed list."""
        for element in other.packed_elements():
            self.push(element, left=False)

    def pop(self, left: bool) -> bytes:
        element = self._items.popleft() if left else self._items.pop()
        self._account(element, -1)
        self._shrink()
        return element

    def _shrink(self) -> None:
        """Copies a short deque that has halved, to free spare blocks that getsizeof() does not count."""
        size = len(self._items)
        if size > self._peak:
            self._peak = size
        elif size < min(self._peak // 2, _SHRUNK_ELEMENTS_MAX):
            self._items, self._peak = self._items.copy(), size

    def drop_end(self, count: int, left: bool) -> None:
        """Removes up to `count` elements from one end."""
        for _ in range(min(count, len(self._items))):
            self.pop(left)

    def at(self, index: int) -> bytes:
        return self._items[index]

    def replace(self, index: int, element: bytes) -> None:
        self._account(self._items[index], -1)
        self._account(element, 1)
        self._items[index] = element

    def insert(self, pivot: bytes, element: bytes, before: bool) -> bool:
        """Implements List.insert()."""
        try:
            index = self._items.index(pivot)
        except ValueError:
            return False
        self._account(element, 1)
        self._items.insert(index if before else index + 1, element)
        return True

    def indexes(self, element: bytes, reverse: bool, skipped: int, limit: int, compared: int) -> list[int]:
        """Implements List.indexes()."""
        candidates = islice(reversed(self._items) if reverse else self._items, compared)
        found = (index for index, candidate in enumerate(candidates) if candidate == element)
        last = len(self._items) - 1
        return [last - index if reverse else index for index in islice(found, skipped, skipped + limit)]

    def remove(self, element: bytes, reverse: bool, limit: int) -> int:
        """Removes the first `limit` matches, or the last if `reverse`. Returns the number removed."""
        indexes = set(self.indexes(element, reverse, 0, limit, len(self._items)))
        if len(indexes) > _REMOVED_IN_PLACE_MAX:
            self._items = deque(each for index, each in enumerate(self._items) if index not in indexes)
        else:
            for index in sorted(indexes, reverse=True):
                del self._items[index]
                self._shrink()
        self._account(element, -len(indexes))
        return len(indexes)

    def slice(self, start: int, stop: int) -> list[bytes]:
        """Returns the elements in [start, stop)."""
        size = len(self._items)
        if size - start < start:
            return list(islice(reversed(self._items), size - stop, size - start))[::-1]
        return list(islice(self._items, start, stop))

    def collect(self, into: ScoredList, start: int, stop: int) -> None:
        """Implements List.collect()."""
        into.add_all(self.slice(start, stop), 0.0)

    def write_range(self, out: ReplyBuilder, first: int, count: int, reverse: bool) -> None:
        """Implements List.write_range()."""
        out.bulks(
            self.slice(first + 1 - count, first + 1)[::-1] if reverse else self.slice(first, first + count)
        )

    def write_nodes(self, writer: Writer, plain_bytes: int) -> Iterator[None]:
        """Writes the number of quicklist nodes and then the nodes, as RPUSH would fill them in Redis.

        Yields after each node. A large list is encoded twice, so that its nodes need not be kept.
        """
        record = ListRecord(self._items, plain_bytes)
        is_large = self._small_bytes + self._large_bytes > _ENCODED_ONCE_BYTES_MAX
        nodes = [] if is_large else [*each_quicklist_node(record)]
        writer.length(sum(1 for _ in nodes or each_quicklist_node(record)))
        for kind, node in nodes or each_quicklist_node(record):
            writer.length(kind)
            writer.string(node)
            yield

    def free_some(self, count: int) -> None:
        self.drop_end(count, left=False)

    def allocations(self) -> tuple[int, int, int]:
        small_blocks = len(self._items) - self._large_blocks
        return (
            small_blocks + 1,
            self._small_bytes + getsizeof(self),
            self._large_bytes + getsizeof(self._items),
        )

    def _account(self, element: bytes, count: int) -> None:
        """Adds `count` copies of an element to the totals that allocations() reports."""
        size = _BYTES_HEADER + len(element)
        if size > _POOLED_BYTES_MAX:
            self._large_blocks += count
            self._large_bytes += count * (size + 8 + 15 & ~15)
        else:
            self._small_bytes += count * (size + 15 & ~15)
