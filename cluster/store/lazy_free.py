"""Frees large deleted values and flushed databases in small steps, between client requests.

Freeing a million elements at once would block the node for 100 ms.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from itertools import compress
from sys import getrefcount
from typing import Final

from starling.cluster.store.key_entry import IS_PACKED, collection_in
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.table import Slot
from starling.cluster.store.values.storage import STEP_ELEMENTS, Freeable, LargeStorage
from starling.cluster.store.values.stream import Stream
from starling.protocol.keyslot import SLOTS
from starling.protocol.value_types import DeclaredValue

LARGE_BLOCK_BYTES = 1024
"""The assumed size of a collection's allocations that are too large for Python's pools."""
REMAINING_DIVISOR = 32
"""One step frees at most 1/REMAINING_DIVISOR of a database's remaining keys."""


class LazyFreeQueue:
    """A queue of large deleted values and flushed databases, which are freed in small steps between requests.

    When work is added to an idle queue, the queue passes an iterator to the `begin` callback. Each next() on
    that iterator frees one batch. The callback must schedule those calls until the iterator is exhausted.

    `pending_objects` and `freed_objects` count for INFO. As in Redis, a collection is one object, and a
    database or slot is one per key.
    """

    def __init__(self, begin: Callable[[Iterator[bool]], None]) -> None:
        self._begin = begin
        self._queue: deque[Iterator[bool]] = deque()
        self.pending_objects = self.freed_objects = 0
        self._is_running = False

    def __bool__(self) -> bool:
        return bool(self._queue)

    def add(self, value: Freeable) -> None:
        """Queues a deleted or overwritten collection if it is too large to free at once."""
        if _is_slow_to_free(value):
            self._enqueue(self._free_if_unshared(value), 1)

    def add_slot(self, slot: Slot) -> None:
        """Queues the table of a dropped slot, however small: thousands may be dropped at once."""
        self._enqueue(_free_slot(slot, len(slot) * REMAINING_DIVISOR, self._count_freed), len(slot))

    def add_steps(self, steps: Iterator[bool]) -> None:
        """Queues other work that frees memory. It yields True after each step."""
        self._enqueue(steps, 0)

    def add_databases(self, databases: Iterable[Keyspace]) -> None:
        """Queues the contents of flushed databases, which no client can see any more, to be freed in steps.

        Small databases are freed immediately, so that a thousand flushes in a row do not keep a thousand
        databases alive.
        """
        for each in databases:
            count = each.stored_count()
            if count > STEP_ELEMENTS:
                self._enqueue(free_database(each, self._count_freed), count)
                continue
            for slot in each.filled_slots() if count else ():
                for entry in each.slots[slot].free_some(STEP_ELEMENTS):
                    value = collection_in(entry)
                    if value is not None and _is_slow_to_free(value):
                        self.add(value)
                    else:
                        self.freed_objects += 1
            each.clear()

    def _count_freed(self, objects: int) -> None:
        self.pending_objects -= objects
        self.freed_objects += objects

    def _free_if_unshared(self, value: Freeable) -> Iterator[bool]:
        """Frees a collection in steps, unless it is still in use, as under a new key after RENAME."""
        if getrefcount(value) == _UNSHARED_REFERENCES:
            yield from _free_elements(value)
            self.freed_objects += 1
        self.pending_objects -= 1

    def _enqueue(self, steps: Iterator[bool], objects: int) -> None:
        self.pending_objects += objects
        self._queue.append(steps)
        if not self._is_running:
            self._is_running = True
            self._begin(self._steps())

    def _steps(self) -> Iterator[bool]:
        try:
            while self.step():
                yield True
        finally:
            self._is_running = False

    def step(self) -> bool:
        """Frees the next batch. Returns False if the queue is empty."""
        while self._queue:
            if next(self._queue[0], False):
                return True
            self._queue.popleft()
        return False


def _uncounted(_keys: int) -> None:
    """The callback for keys that INFO does not count as lazily freed."""


def free_database(database: Keyspace, on_freed: Callable[[int], None] = _uncounted) -> Iterator[bool]:
    """Frees a detached database in batches, passing each one's key count to `on_freed` and yielding."""
    if database.expiry.local is not None:
        yield from _free_slot(database.expiry.local, len(database.expiry.local), _uncounted)
    for index in database.indexes.values():
        yield from index.free(STEP_ELEMENTS)
    remaining = database.stored_count()
    for number in compress(range(SLOTS), database._filled):  # Listing them first would take a millisecond.
        count = database.slot_count(number)
        yield from _free_slot(database.slots[number], remaining, on_freed)
        remaining -= count
        database.shrink_slot(number)
    database.clear()


def _free_slot(slot: Slot, remaining: int, on_freed: Callable[[int], None]) -> Iterator[bool]:
    """Frees a slot's keys, yielding after each batch. `remaining` includes the keys of later slots."""
    while len(slot):
        entries = slot.free_some(_batch_size(remaining))
        remaining -= len(entries)
        for entry in entries:
            value = collection_in(entry)
            if value is not None and _is_slow_to_free(value):
                yield from _free_elements(value)
        on_freed(len(entries))
        yield True


def _is_slow_to_free(value: Freeable) -> bool:
    """Returns whether a collection is worth freeing in steps. Elements in shared blocks cost little."""
    if len(value) <= STEP_ELEMENTS:
        return False
    if isinstance(value, LargeStorage):
        small_blocks, _, large_bytes = value.allocations()
        return small_blocks + large_bytes // LARGE_BLOCK_BYTES > STEP_ELEMENTS
    return not (IS_PACKED and isinstance(value, Stream) and not value.groups) or (
        len(value._nodes) > STEP_ELEMENTS
    )


def _batch_size(remaining: int) -> int:
    """Returns how many of the remaining keys to free in the next step.

    Python returns a one-megabyte arena to the system only when its last object is freed. Nearly all arenas
    are therefore released with the last few keys, at 0.2 ms each, so the steps shrink toward the end.
    """
    return min(STEP_ELEMENTS, remaining // REMAINING_DIVISOR + 1)


def _references(value: object) -> Iterator[int]:
    yield getrefcount(value)


_UNSHARED_REFERENCES: Final = next(_references(object()))
"""What getrefcount() reports for a generator's argument that nothing else refers to.

A higher count means that a deleted value is still in use. The number differs between Python versions.
"""


def _free_elements(value: Freeable) -> Iterator[bool]:
    if isinstance(value, DeclaredValue):
        yield from value.value_type().free(value, STEP_ELEMENTS)
        return
    while len(value):
        value.free_some(STEP_ELEMENTS)
        yield True
