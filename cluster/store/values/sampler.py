"""An indexable list of a dict's members, for O(1) random picks and for cursor-based scans.

A scan walks the list from the end to the start, and its cursor is the number of items left. Changes only ever
move a member toward the start, so an unvisited member stays in the unvisited part. A member present from the
first call to the last is therefore returned at least once, as Redis guarantees.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from itertools import filterfalse
from random import Random

SLACK = 64
REMOVED_DIVISOR = 4
"""A Sampler's member list is compacted once it holds too many members that were removed from the collection.

The limit is SLACK + (the list's length / REMOVED_DIVISOR).
"""

SMALL_MAX = 64
"""Collections up to this size keep no member list (Sampler) for random picks and scans.

They are scanned in one call, and copied to a temporary list for each random pick. Most collections are this
small, and their serialized form has nowhere to store a list.
"""

BULK_SAMPLE_DIVISOR = 3
"""When more than 1/BULK_SAMPLE_DIVISOR of the members is requested, the whole list is copied and sampled."""


class Sampler:
    """A list of a collection's members, for O(1) random picks and cursor-based scans.

    A collection creates its Sampler on the first random pick or scan, which copies one pointer per member.
    From then on the collection reports every change to the Sampler. Most collections never need one.

    Deleting a member from the list at once would require a map from member to index. Instead the member is
    recorded in `_removed`, and stays listed until a random pick hits it or the list is compacted. If it is
    added again before then, it is not listed twice.
    """

    __slots__ = ("_members", "_removed", "_source")

    def __init__(self, source: Collection[bytes]) -> None:
        self._source = source
        self._members = list(source)
        self._removed: set[bytes] = set()

    def add(self, member: bytes) -> None:
        """Records that a new member was added to the collection."""
        if member in self._removed:
            self._removed.remove(member)
        else:
            self._members.append(member)

    def remove(self, member: bytes) -> None:
        """Records that a member was removed from the collection."""
        self._removed.add(member)
        if len(self._removed) > SLACK + len(self._members) // REMOVED_DIVISOR:
            self._members = list(filterfalse(self._removed.__contains__, self._members))
            self._removed.clear()

    def draw(self, random: Random, count: int) -> list[bytes]:
        """Returns up to `count` distinct random members. A negative `count` gives `-count`, possibly
        repeated.
        """
        return random_members(self._source, self.one, random, count)

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """Returns the next cursor (0 at the end) and up to `count` members. A scan starts with cursor 0."""
        end = min(cursor or len(self._members), len(self._members))
        start = max(0, end - count)
        return start, list(filterfalse(self._removed.__contains__, self._members[start:end]))

    def free_some(self, count: int) -> None:
        """Drops up to `count` listed members, as one step of lazy freeing. The sampler must not be read
        afterwards.
        """
        del self._members[max(0, len(self._members) - count) :]

    def pop_random(self, random: Random) -> bytes:
        """Removes a random member from this list and returns it.

        The caller must delete it from the collection too, and must not report that through remove().
        """
        index = self._random_index(random)
        member = self._members[index]
        self._drop(index)
        return member

    def one(self, random: Random) -> bytes:
        """Returns a random member. The collection must not be empty."""
        return self._members[self._random_index(random)]

    def _random_index(self, random: Random) -> int:
        """Returns the list index of a random member that is still in the collection.

        If a pick hits a member that has been removed from the collection, this drops the member from the list
        and picks again.
        """
        while True:
            index = int(random.random() * len(self._members))
            member = self._members[index]
            if not self._removed or member not in self._removed:
                return index
            self._removed.remove(member)
            self._drop(index)

    def _drop(self, index: int) -> None:
        last = self._members.pop()
        if index < len(self._members):
            self._members[index] = last


def random_members(
    members: Collection[bytes], one: Callable[[Random], bytes], random: Random, count: int
) -> list[bytes]:
    """Returns up to `count` distinct random members. A negative `count` gives `-count`, possibly repeated.

    `members` must not be empty, and the `one` callback must return a uniformly random member.
    """
    size = len(members)
    if count >= size:
        return list(members)
    if count < 0:
        return [one(random) for _ in range(-count)]
    if count * BULK_SAMPLE_DIVISOR > size:
        return random.sample(list(members), count)
    found: dict[bytes, None] = {}
    while len(found) < count:
        found[one(random)] = None
    return list(found)
