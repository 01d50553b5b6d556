"""Members in an order that can be indexed: what a dict lacks when a random one is wanted in O(1), or the next
few of a scan.

A scan goes through the list from its end to its beginning, and its cursor is how many are left. Whatever
happens meanwhile moves a member only towards the beginning. So one that is left stays in what is left, and
who is there from the first call to the last is returned at least once, which is Redis's guarantee.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from itertools import filterfalse
from random import Random

SLACK = 64
SHARE_GONE_MAX = 4
"""Members that have gone are kept in the list until they are one in so many, and a few more."""

FEW = 64
"""So few members come whole in a scan, and are listed anew for each draw: most collections are small, and
have no place for a list."""

SHARE_WHOLE = 3
"""Where one member in so many is wanted, they are not drawn one by one."""


class Sampler:
    """A list of a collection's members, some of which may have gone.

    A collection makes one when it is first asked for a random member or scanned, which costs a copy of
    pointers, and tells it of its changes from then on; most collections never are, and pay nothing.

    A member that goes stays in the list, noted in `_gone`, until it is drawn in vain or there are many such.
    So nobody needs to know where in the list a member is, and one that comes back is not there twice.
    """

    __slots__ = ("_gone", "_held", "_source")

    def __init__(self, source: Collection[bytes]) -> None:
        self._source = source
        self._held = list(source)
        self._gone: set[bytes] = set()

    def add(self, member: bytes) -> None:
        """A member has come that was not there."""
        if member in self._gone:
            self._gone.remove(member)
        else:
            self._held.append(member)

    def remove(self, member: bytes) -> None:
        """A member has gone from the collection."""
        self._gone.add(member)
        if len(self._gone) > SLACK + len(self._held) // SHARE_GONE_MAX:
            self._held = list(filterfalse(self._gone.__contains__, self._held))
            self._gone.clear()

    def draw(self, random: Random, count: int) -> list[bytes]:
        """As drawn() has it."""
        return drawn(self._source, self.one, random, count)

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """The next piece of a scan, which begins with cursor 0: the cursor to go on with (0 at the end), and
        up to `count` members."""
        end = min(cursor or len(self._held), len(self._held))
        start = max(0, end - count)
        return start, list(filterfalse(self._gone.__contains__, self._held[start:end]))

    def shed(self, count: int) -> None:
        """Lets go of up to so many members, of which nobody will hear any more."""
        del self._held[max(0, len(self._held) - count) :]

    def pop_random(self, random: Random) -> bytes:
        """A random member, which is going to go from the collection: no need to tell of that."""
        place = self._place(random)
        member = self._held[place]
        self._drop(place)
        return member

    def one(self, random: Random) -> bytes:
        """A random member; there is one."""
        return self._held[self._place(random)]

    def _place(self, random: Random) -> int:
        """Where in the list a random member is."""
        while True:
            place = int(random.random() * len(self._held))
            member = self._held[place]
            if not self._gone or member not in self._gone:
                return place
            self._gone.remove(member)
            self._drop(place)

    def _drop(self, place: int) -> None:
        last = self._held.pop()
        if place < len(self._held):
            self._held[place] = last


def drawn(
    members: Collection[bytes], one: Callable[[Random], bytes], random: Random, count: int
) -> list[bytes]:
    """`count` distinct members (at most all), each as likely as any other; with repeats when `count` is
    negative. There are some, and `one` gives a random one."""
    size = len(members)
    if count >= size:
        return list(members)
    if count < 0:
        return [one(random) for _ in range(-count)]
    if count * SHARE_WHOLE > size:
        return random.sample(list(members), count)
    found: dict[bytes, None] = {}
    while len(found) < count:
        found[one(random)] = None
    return list(found)
