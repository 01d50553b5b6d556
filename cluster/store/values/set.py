"""A set of members; one of not too many integers lists them in numerical order, as Redis's intset does."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from random import Random

from starling.cluster.store.table import admit
from starling.cluster.store.values.large import Large
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.sampler import FEW, Sampler
from starling.cluster.store.values.string import is_integer


class Set(Packed):
    """A large one is a dict, as its order needs no hash seed. A small one lies in its entry whatever its
    members are, though Redis 7.0 packs only integers."""

    __slots__ = ()

    @classmethod
    def from_items(cls, members: Iterable[bytes], limits: Limits = DEFAULT_LIMITS) -> Set:
        """A set made in one go, as from a file; its encoding follows from what it holds."""
        made = cls()
        distinct = dict.fromkeys(members)
        if len(distinct) > limits.set_max_intset_entries or not all(map(is_integer, distinct)):
            made.mark()
        made._fill(distinct)
        return made

    def _fill(self, members: dict[bytes, None]) -> None:
        if not self.splice(self.end(), 0, [*members]):
            self.enlarge(members)

    def copy(self) -> Set:
        """An independent set of the same content and encoding."""
        made = Set()
        if self.is_marked():
            made.mark()
        made._fill(dict(self.members))
        return made

    @property
    def members(self) -> Mapping[bytes, None]:
        """All members, not to be changed."""
        large = self.large()
        if large is None:
            return dict.fromkeys(self.words())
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
        return iter(members if self.is_marked() else sorted(members, key=int))

    def add(self, member: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Whether it is new."""
        large = self.large()
        is_marked = self.is_marked() if large is None else large.is_marked
        if large is None:
            if self.find(member, 1) >= 0:
                return False
            if not self.splice(self.end(), 0, (member,)):
                large = self._unpack()
        if large is not None and not large.set(member, None):
            return False
        if not is_marked and (not is_integer(member) or len(self) > limits.set_max_intset_entries):
            self.mark()
        return True

    def remove(self, member: bytes) -> bool:
        """Whether it was there."""
        large = self.large()
        return self.drop(member, 1) if large is None else large.remove(member)

    def draw(self, random: Random, count: int) -> list[bytes]:
        """`count` random members, distinct ones (at most all), or with repeats when it is negative."""
        size = len(self)
        if count >= size:
            return [*self]
        if size > FEW:
            return self._unpack().draw(random, count)
        members = self._listed()
        return [members[int(random.random() * size)]] if count == 1 else Sampler(members).draw(random, count)

    def pop_random(self, random: Random) -> bytes:
        """Removes a random member, and says which it was; there is one."""
        large = self.large()
        if large is not None:
            return large.pop_random(random)
        place = self.place(int(random.random() * self.count()))
        member = self.word(place)
        self.splice(place, 1, ())
        return member

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """The next piece of a scan: cursor to go on with, and members. An intset comes whole."""
        if not self.is_marked() or len(self) <= FEW:
            return 0, [*self]
        return self._unpack().scan(cursor, count)

    def _listed(self) -> list[bytes]:
        large = self.large()
        return self.words() if large is None else [*large.members()]

    def _unpack(self) -> Large:
        return self.large() or self.enlarge(self.members)

    def encoding(self) -> str:
        """As OBJECT ENCODING names it."""
        return "hashtable" if self.is_marked() else "intset"


admit(Set)
