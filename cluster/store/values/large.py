"""What a hash, list, set or sorted set has become that is too large to lie in its entry as words."""

from __future__ import annotations

from collections.abc import ItemsView, Iterator, Mapping
from itertools import chain
from random import Random
from typing import Any

from starling.cluster.store.tightening import tighten
from starling.cluster.store.values.sampler import Sampler, drawn

WHOLE_MAX = 10_000
"""With more members a dict becomes PARTS dicts. One that grows is made anew each time that it is full: that
takes 40 ms at 700,000 members, while nobody is served."""

PARTS = 64

_PLACE_STEP = 1 << 40
"""In the cursor of a scan the number of the part, from 1 on, stands above the cursor within it."""


class Large:
    """A list's `elements`, or the members of another collection, with what belongs to each, in one dict or in
    PARTS of them; and what is kept beside them once there is a need: their order, and samplers.

    `kind` is the class by which it is read; `is_marked` is as Packed.mark() has it.
    """

    __slots__ = ("count", "dicts", "elements", "is_marked", "kind", "mask", "order", "samplers")

    def __init__(self, kind: Any, members: Any, order: Any, is_marked: bool) -> None:
        self.kind = kind
        self.order = order
        self.is_marked = is_marked
        self.dicts: tuple[dict[bytes, Any], ...] = ()
        self.samplers: list[Sampler | None] = []
        self.mask = 0
        self.count = 0
        self.elements: Any = None
        if not isinstance(members, dict):
            self.elements = members
            return
        self._keep((members,))
        self.count = len(members)
        if self.count > WHOLE_MAX:
            self._split()

    def _keep(self, dicts: tuple[dict[bytes, Any], ...]) -> None:
        self.dicts = dicts
        self.samplers = [None] * len(dicts)
        self.mask = len(dicts) - 1

    def _split(self) -> None:
        (members,) = self.dicts
        self._keep(tuple([{} for _ in range(PARTS)]))
        for member, value in members.items():
            self.part_of(member)[member] = value

    def _place(self, member: bytes) -> int:
        # These bits of the hash are others than those by which a dict places its members.
        return hash(member) >> 20 & self.mask

    def part_of(self, member: bytes) -> dict[bytes, Any]:
        """The dict in which a member is, or belongs."""
        return self.dicts[self._place(member)]

    def members(self) -> Mapping[bytes, Any]:
        """All members, not to be changed."""
        return _Joined(self) if self.mask else self.dicts[0]

    def __len__(self) -> int:
        return self.count if self.dicts else len(self.elements)

    def set(self, member: bytes, value: Any) -> bool:
        """Keeps a member with what belongs to it; whether it is new."""
        place = self._place(member)
        members = self.dicts[place]
        size = len(members)
        members[member] = value
        if len(members) == size:
            return False
        self.count += 1
        sampler = self.samplers[place]
        if sampler is not None:
            sampler.add(member)
        if self.count > WHOLE_MAX and not self.mask:
            self._split()
        return True

    def remove(self, member: bytes) -> bool:
        """Whether it was there."""
        place = self._place(member)
        members = self.dicts[place]
        if member not in members:
            return False
        del members[member]
        self.count -= 1
        if not len(members) & (len(members) - 1):
            tighten(members)
        sampler = self.samplers[place]
        if sampler is not None:
            sampler.remove(member)
        return True

    def draw(self, random: Random, count: int) -> list[bytes]:
        """As drawn() has it."""
        return drawn(self.members(), self._one, random, count)

    def _one(self, random: Random) -> bytes:
        return self.sampler(self._any_place(random)).one(random)

    def pop_random(self, random: Random) -> bytes:
        """Removes a random member, and says which it was; there is one."""
        place = self._any_place(random)
        member = self.sampler(place).pop_random(random)
        members = self.dicts[place]
        del members[member]
        self.count -= 1
        if not len(members) & (len(members) - 1):
            tighten(members)
        return member

    def _any_place(self, random: Random) -> int:
        """The more members a part has, the likelier it is."""
        if not self.mask:
            return 0
        place, left = -1, int(random.random() * self.count)
        while left >= 0:
            place += 1
            members = self.dicts[place]
            left -= len(members)
        return place

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """As Sampler has it. A scan that began before there were parts begins anew: members may come twice,
        and none is left out."""
        if not self.mask:
            return self.sampler(0).scan(cursor, count)
        number, within = divmod(cursor, _PLACE_STEP) if cursor >= _PLACE_STEP else (1, 0)
        found: list[bytes] = []
        while number <= PARTS and len(found) < count:
            within, piece = self.sampler(number - 1).scan(within, count - len(found))
            found += piece
            number += not within
        return (number * _PLACE_STEP + within if number <= PARTS else 0), found

    def sampler(self, place: int) -> Sampler:
        """The members of a part in an order that can be indexed."""
        sampler = self.samplers[place]
        if sampler is None:
            sampler = self.samplers[place] = Sampler(self.dicts[place])
        return sampler

    def shed(self, count: int) -> None:
        """Lets go of up to so many members, of which nobody will hear any more."""
        if self.order is not None:
            self.order.remove_ranks(max(0, len(self) - count), len(self))
        for members, sampler in zip(self.dicts, self.samplers, strict=True):
            taken = min(count, len(members))
            for _ in range(taken):
                members.popitem()
            if sampler is not None:
                sampler.shed(taken)
            self.count -= taken
            count -= taken
        if not self.dicts:
            for _ in range(min(count, len(self.elements))):
                self.elements.pop()


class _Joined(Mapping[bytes, Any]):
    """The members of all parts as one mapping."""

    __slots__ = ("large",)

    def __init__(self, large: Large) -> None:
        self.large = large

    def __getitem__(self, member: bytes) -> Any:
        return self.large.part_of(member)[member]

    def __contains__(self, member: object) -> bool:
        return isinstance(member, bytes) and member in self.large.part_of(member)

    def __iter__(self) -> Iterator[bytes]:
        return chain.from_iterable(self.large.dicts)

    def __len__(self) -> int:
        return len(self.large)

    def items(self) -> ItemsView[bytes, Any]:
        return _Items(self)


class _Items(ItemsView[bytes, Any]):
    """Without a look for each member's part."""

    _mapping: _Joined

    def __iter__(self) -> Iterator[tuple[bytes, Any]]:
        return chain.from_iterable(members.items() for members in self._mapping.large.dicts)
