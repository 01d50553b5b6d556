"""What no key has any more and is too large to be let go of at once: a million members take 100 ms. So it
goes a piece at a time, while clients are served.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from sys import getrefcount
from typing import TYPE_CHECKING, Final, Protocol

from starling.cluster.store.table import collection_in

if TYPE_CHECKING:
    from starling.cluster.store.keyspace import Keyspace

STEP_ELEMENTS = 500
"""So many keys or members go in one step; a collection with no more than that goes as a whole."""
LEFT_SHARE = 32
"""No more than this share of the keys that are left goes in a step."""


class Members(Protocol):
    """What a large collection keeps its members in: a Large, a Stream or an ExpiringHash."""

    def __len__(self) -> int: ...

    def shed(self, count: int) -> None:
        """Lets go of up to so many members, of which nobody will hear any more."""


class LazyFreeQueue:
    """Of one node. `begin(steps)` is called when there is something to do again; its steps are to be gone
    through, sooner or later."""

    def __init__(self, begin: Callable[[Iterator[bool]], None]) -> None:
        self._begin = begin
        self._waiting: deque[Iterator[bool]] = deque()
        self._is_begun = False

    def __bool__(self) -> bool:
        return bool(self._waiting)

    def add(self, value: Members) -> None:
        """What a key had."""
        if len(value) > STEP_ELEMENTS:
            self._wait(_dismantled(value))

    def add_databases(self, databases: Iterable[Keyspace]) -> None:
        """Databases that no client sees any more. A small one goes at once: a thousand flushes in a row must
        not keep a thousand databases."""
        for each in databases:
            if len(each) > STEP_ELEMENTS:
                self._wait(free_database(each))
                continue
            for slot in each.filled_slots() if len(each) else ():
                for entry in each.slots[slot].shed(STEP_ELEMENTS):
                    value = collection_in(entry)
                    if value is not None:
                        self.add(value)
            each.clear()

    def _wait(self, steps: Iterator[bool]) -> None:
        self._waiting.append(steps)
        if not self._is_begun:
            self._is_begun = True
            self._begin(self._steps())

    def _steps(self) -> Iterator[bool]:
        try:
            while self.step():
                yield True
        finally:
            self._is_begun = False

    def step(self) -> bool:
        """Lets go of the next piece; False when there is none."""
        while self._waiting:
            if next(self._waiting[0], False):
                return True
            self._waiting.popleft()
        return False


def free_database(database: Keyspace) -> Iterator[bool]:
    """Lets go of a database that no client sees."""
    yield from database.expiry.dismantled()  # first, or it would keep the entries
    left = len(database)
    for number in database.filled_slots():
        while database.slot_count(number):
            entries = database.slots[number].shed(_piece(left))
            left -= len(entries)
            for entry in entries:
                value = collection_in(entry)
                if value is not None and len(value) > STEP_ELEMENTS:
                    yield from _shed(value)
            yield True
        database.tighten(number)
    database.clear()


def _piece(left: int) -> int:
    """How many keys go in the next step, of those left. Memory goes back to the system by the megabyte,
    when the last object in one has gone; so nearly all of it goes with the last few, at 0.2 ms each."""
    return min(STEP_ELEMENTS, left // LEFT_SHARE + 1)


def _references(value: object) -> Iterator[int]:
    yield getrefcount(value)


_ALONE: Final = next(_references(object()))
"""References to what nobody but a generator has: Python versions count differently."""


def _dismantled(value: Members) -> Iterator[bool]:
    """Lets go of a collection, unless somebody has it still, or again: RENAME removes a key and gives its
    value to another one."""
    if getrefcount(value) == _ALONE:
        yield from _shed(value)


def _shed(value: Members) -> Iterator[bool]:
    while len(value):
        value.shed(STEP_ELEMENTS)
        yield True
