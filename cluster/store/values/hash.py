"""The hash type. Fields are kept in insertion order."""

from __future__ import annotations

from collections.abc import ItemsView, Iterable, Iterator, Mapping
from itertools import chain
from random import Random

from starling.cluster.store.table import register_packed_type
from starling.cluster.store.values.large import LargeCollection
from starling.cluster.store.values.limits import DEFAULT_LIMITS, Limits
from starling.cluster.store.values.packed import Packed
from starling.cluster.store.values.sampler import SMALL_MAX, Sampler


class Hash(Packed):
    """A Redis hash. A small one is serialized as alternating fields and values, and a large one is a dict."""

    __slots__ = ()

    @classmethod
    def from_items(
        cls, items: Iterable[tuple[bytes, bytes]], limits: Limits = DEFAULT_LIMITS, *, packed: bool = False
    ) -> Hash:
        """Builds a hash from (field, value) pairs and chooses its OBJECT ENCODING from the content.

        `packed` means that the pairs were loaded from a listpack. As in Redis, only the limit on the number
        of fields then applies, and the limit on their length is ignored.
        """
        result = cls()
        fields = dict(items)
        longest = limits.hash_max_listpack_value
        if len(fields) > limits.hash_max_listpack_entries or not (
            packed or all(len(field) <= longest and len(value) <= longest for field, value in fields.items())
        ):
            result.mark_converted()
        result._fill(fields)
        return result

    def _fill(self, fields: dict[bytes, bytes]) -> None:
        if not self.replace_elements(self.end(), 0, [*chain.from_iterable(fields.items())]):
            self.enlarge(fields)

    def copy(self) -> Hash:
        """Returns an independent hash with the same content and encoding."""
        result = Hash()
        if self.is_converted():
            result.mark_converted()
        result._fill(dict(self.fields))
        return result

    @property
    def fields(self) -> Mapping[bytes, bytes]:
        """A mapping of all fields to their values. Callers must not modify it."""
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
        """Returns a flat list of alternating fields and values."""
        return self.packed_elements() if self.large() is None else [*chain.from_iterable(self.items())]

    def items(self) -> ItemsView[bytes, bytes]:
        return self.fields.items()

    def get(self, field: bytes) -> bytes | None:
        large = self.large()
        value: bytes | None
        if large is None:
            position = self.find(field, 2)
            value = None if position < 0 else self.element_at(self.next_position(position))
        else:
            fields = large.part_of(field)
            value = fields.get(field)
        return value

    def set(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> bool:
        """Sets a field. Returns whether the field is new."""
        large = self.large()
        is_converted = self.is_converted() if large is None else large.is_converted
        if large is None:
            position = self.find(field, 2)
            is_new = position < 0
            if is_new:
                fits = self.replace_elements(self.end(), 0, (field, value))
            else:
                fits = self.replace_elements(self.next_position(position), 1, (value,))
            if not fits:
                large = self._unpack()
        if large is not None:
            is_new = large.set(field, value)
        if not is_converted:
            longest = limits.hash_max_listpack_value
            if len(value) > longest or len(field) > longest or len(self) > limits.hash_max_listpack_entries:
                self.mark_converted()
        return is_new

    def set_keep_ttl(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> None:
        """Like set(), but keeps the field's TTL, as commands such as HINCRBY must."""
        self.set(field, value, limits)

    def delete(self, field: bytes) -> bool:
        """Deletes a field. Returns whether it existed."""
        large = self.large()
        return self.remove_group(field, 2) if large is None else large.remove(field)

    def draw(self, random: Random, count: int) -> list[bytes]:
        """Returns up to `count` distinct random fields. A negative `count` gives `-count` fields, possibly
        repeated.
        """
        return (Sampler([*self]) if len(self) <= SMALL_MAX else self._unpack()).draw(random, count)

    def scan(self, cursor: int, count: int) -> tuple[int, list[bytes]]:
        """Performs one HSCAN step. Returns the next cursor and fields. A small hash takes a single step."""
        if not self.is_converted() or len(self) <= SMALL_MAX:
            return 0, [*self]
        return self._unpack().scan(cursor, count)

    def _unpack(self) -> LargeCollection:
        return self.large() or self.enlarge(self.fields)

    def encoding(self) -> str:
        """Returns the name that OBJECT ENCODING reports."""
        return "hashtable" if self.is_converted() else "listpack"

    def alter(self, field: bytes, value: bytes, limits: Limits = DEFAULT_LIMITS) -> None:
        """A deprecated alias of set_keep_ttl(), kept for custom Python commands."""
        self.set_keep_ttl(field, value, limits)


register_packed_type(Hash)
