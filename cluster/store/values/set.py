"""The set type. A small set of integers iterates in numerical order, like Redis's intset."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from random import Random

from starling.cluster.store.table import register_packed_type
from starling.cluster.store.values.large import LargeCollection
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.sampler import SMALL_MAX, Sampler
from starling.cluster.store.values.string import is_integer


class Set(Packed):
    """A Redis set. A large one is a dict rather than a Python set, so its order does not depend on the hash
    seed.

    A small set is one serialized buffer whatever its members are, although Redis 7.0 does that only for
    integers.
    """

    __slots__ = ()

    @classmethod
    def from_items(cls, members: Iterable[bytes], limits: Limits = DEFAULT_LIMITS) -> Set:
        """Builds a set from its members and chooses the encoding from its content."""
        result = cls()
        distinct = dict.fromkeys(members)
        if len(distinct) > limits.set_max_intset_entries or not all(map(is_integer, distinct)):
            result.mark_converted()
        result._fill(distinct)
        return result

    def _fill(self, members: dict[bytes, None]) -> None:
        if not self.replace_elements(self.end(), 0, [*members]):
            self.enlarge(members)

    def copy(self) -> Set:
        """Returns an independent set with the same members and encoding."""
        result = Set()
        if self.is_converted():
            result.mark_converted()
        result._fill(dict(self.members))
        return result

    @property
    def members(self) -> Mapping[bytes, None]:
        """A mapping whose keys are the members. Callers must not modify it."""
        large = self.large()
        if large is None:
            return dict.fromkeys(self.packed_elements())
        members: Mapping[bytes, None] = large.members()
        return members

    def __len__(self) -> int:
        large = self.large()
        return self.count() if large is None else large.count

    def __contains__(self, member: bytes) -> bool:
        large = self.large()
        return self.find(member, 1) >= 0 if large is None else member in large.part_of(member)

    def __iter__(self) -> Iterator[bytes]:
        members = self._listed()
        return iter(members if self.is_converted() else sorted(members, key=int))

    def add(self, member: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Adds a member. Returns whether it is new."""
        large = self.large()
        is_converted = self.is_converted() if large is None else large.is_converted
        if large is None:
            if self.find(member, 1) >= 0:
                return False
            if not self.replace_elements(self.end(), 0, (member,)):
                large = self._unpack()
        if large is not None and not large.set(member, None):
            return False
        if not is_converted and (not is_integer(member) or len(self) > limits.set_max_intset_entries):
            self.mark_converted()
        return True

    def remove(self, member: bytes) -> bool:
        """Removes a member. Returns whether it existed."""
        large = self.large()
        return self.remove_group(member, 1) if large is None else large.remove(member)

    def draw(self, random: Random, count: int) -> list[bytes]:
        """Returns up to `count` distinct random members. A negative `count` gives `-count`, possibly
        repeated.
        """
        size = len(self)
        if count >= size:
            return [*self]
        if size > SMALL_MAX:
            return self._unpack().draw(random, count)
        members = self._listed()
        return [members[int(random.random() * size)]] if count == 1 else Sampler(members).draw(random, count)

    def pop_random(self, random: Random) -> bytes:
        """Removes and returns a random member. The set must not be empty."""
        large = self.large()
        if large is not None:
            return large.pop_random(random)
        position = self.position_of(int(random.random() * self.count()))
        member = self.element_at(position)
        self.replace_elements(position, 1, ())
        return member

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """Performs one SSCAN step. Returns the next cursor and members. An intset is returned in one step."""
        if not self.is_converted() or len(self) <= SMALL_MAX:
            return 0, [*self]
        return self._unpack().scan(cursor, count)

    def _listed(self) -> list[bytes]:
        large = self.large()
        return self.packed_elements() if large is None else [*large.members()]

    def _unpack(self) -> LargeCollection:
        return self.large() or self.enlarge(self.members)

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "hashtable" if self.is_converted() else "intset"

    def take_one(self, random: Random) -> bytes:
        """A deprecated alias of pop_random(), kept for custom Python commands."""
        return self.pop_random(random)


register_packed_type(Set)
