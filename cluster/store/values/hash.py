"""A hash: fields and their values, in the order in which the fields came."""

from __future__ import annotations

from collections.abc import ItemsView, Iterable, Iterator, Mapping
from itertools import chain
from random import Random

from starling.cluster.store.table import admit
from starling.cluster.store.values.large import Large
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.sampler import FEW, Sampler


class Hash(Packed):
    """As words fields and values take turns; a large one is a dict."""

    __slots__ = ()

    @classmethod
    def from_items(
        cls, items: Iterable[tuple[bytes, bytes]], limits: Limits = DEFAULT_LIMITS, *, packed: bool = False
    ) -> Hash:
        """A hash made in one go, as from a file; its encoding follows from what it holds. Where it was
        `packed` before, only the number of its fields can change that."""
        made = cls()
        fields = dict(items)
        longest = limits.hash_max_listpack_value
        if len(fields) > limits.hash_max_listpack_entries or not (
            packed or all(len(field) <= longest and len(value) <= longest for field, value in fields.items())
        ):
            made.mark()
        made._fill(fields)
        return made

    def _fill(self, fields: dict[bytes, bytes]) -> None:
        if not self.splice(self.end(), 0, [*chain.from_iterable(fields.items())]):
            self.enlarge(fields)

    def copy(self) -> Hash:
        """An independent hash of the same content and encoding."""
        made = Hash()
        if self.is_marked():
            made.mark()
        made._fill(dict(self.fields))
        return made

    @property
    def fields(self) -> Mapping[bytes, bytes]:
        """All fields with their values, not to be changed."""
        large = self.large()
        fields: Mapping[bytes, bytes] = self.pairs() if large is None else large.members()
        return fields

    def __len__(self) -> int:
        large = self.large()
        return self.count() // 2 if large is None else large.count

    def __contains__(self, field: bytes) -> bool:
        large = self.large()
        return self.find(field, 2) >= 0 if large is None else field in large.part_of(field)

    def __iter__(self) -> Iterator[bytes]:
        return iter(self.fields)

    def flat(self) -> list[bytes]:
        """Fields and values in turn."""
        return self.words() if self.large() is None else [*chain.from_iterable(self.items())]

    def items(self) -> ItemsView[bytes, bytes]:
        return self.fields.items()

    def get(self, field: bytes) -> bytes | None:
        large = self.large()
        value: bytes | None
        if large is None:
            place = self.find(field, 2)
            value = None if place < 0 else self.word(self.after(place))
        else:
            fields = large.part_of(field)
            value = fields.get(field)
        return value

    def set(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Sets a field; whether it is a new one."""
        large = self.large()
        is_marked = self.is_marked() if large is None else large.is_marked
        if large is None:
            place = self.find(field, 2)
            is_new = place < 0
            if is_new:
                has_room = self.splice(self.end(), 0, (field, value))
            else:
                has_room = self.splice(self.after(place), 1, (value,))
            if not has_room:
                large = self._unpack()
        if large is not None:
            is_new = large.set(field, value)
        if not is_marked:
            longest = limits.hash_max_listpack_value
            if len(value) > longest or len(field) > longest or len(self) > limits.hash_max_listpack_entries:
                self.mark()
        return is_new

    def set_keep_ttl(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> None:
        """As set(), for what makes a new value of the old: where the field has an end, that stays."""
        self.set(field, value, limits)

    def delete(self, field: bytes) -> bool:
        """Whether it was there."""
        large = self.large()
        return self.drop(field, 2) if large is None else large.remove(field)

    def draw(self, random: Random, count: int) -> list[bytes]:
        """`count` random fields, distinct ones (at most all), or with repeats when it is negative."""
        return (Sampler([*self]) if len(self) <= FEW else self._unpack()).draw(random, count)

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """The next piece of a scan: cursor to go on with, and members. A packed one comes whole."""
        if not self.is_marked() or len(self) <= FEW:
            return 0, [*self]
        return self._unpack().scan(cursor, count)

    def _unpack(self) -> Large:
        return self.large() or self.enlarge(self.fields)

    def encoding(self) -> str:
        """As OBJECT ENCODING names it."""
        return "hashtable" if self.is_marked() else "listpack"


admit(Hash)
