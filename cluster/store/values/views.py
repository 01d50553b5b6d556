"""Iterators over collections and read-only mappings over hashes, which do not copy a large one as a whole."""

from __future__ import annotations

from collections.abc import Callable, Collection, ItemsView, Iterator, Mapping, Sized, ValuesView
from itertools import chain, islice
from typing import Any, Final, TypeVar

BATCH: Final = 1024
"""How many members of a large collection become Python objects at a time."""

_FEW_MEMBERS_MAX: Final = 16
_FEW_BYTES: Final = 64 << 10

_T = TypeVar("_T")


def in_batches(value: Sized, read: Callable[[int, int], list[_T]]) -> Iterator[_T]:
    """Iterates over what `read(start, stop)` returns for consecutive ranges of a collection's members.

    Raises RuntimeError if the size of a large collection changes meanwhile, as a dict would.
    """
    size = len(value)
    if size <= BATCH:
        return iter(read(0, size))

    def batch(start: int) -> list[_T]:
        if len(value) != size:
            raise RuntimeError("collection changed size during iteration")
        return read(start, min(start + BATCH, size))

    return chain.from_iterable(map(batch, range(0, size, BATCH)))


def batch_size(value: Any) -> int:
    """Returns how many members a job may copy at a time. Some may be far larger than the average."""
    storage = value.storage()
    size = 0 if storage is None else sum(storage.allocations()[1:])
    return BATCH if size <= _FEW_BYTES else max(1, min(_FEW_MEMBERS_MAX, _FEW_BYTES * len(value) // size))


def in_small_batches(value: Sized, read: Callable[[int, int], list[_T]]) -> Iterator[_T]:
    """Like in_batches(), in little memory even if the members are large. The collection must not change."""
    size, step = len(value), batch_size(value)
    if size <= step:
        return iter(read(0, size))
    return chain.from_iterable(read(start, min(start + step, size)) for start in range(0, size, step))


class Computed(Collection[_T]):
    """A collection whose `size` items are produced anew for each iteration."""

    def __init__(self, size: int, produce: Callable[[], Iterator[_T]]) -> None:
        self._size = size
        self._produce = produce

    def __len__(self) -> int:
        return self._size

    def __iter__(self) -> Iterator[_T]:
        return self._produce()

    def __contains__(self, item: object) -> bool:
        return any(each == item for each in self)


class FieldsView(Mapping[bytes, Any]):
    """Maps the fields of a hash to their values."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value

    def __getitem__(self, field: bytes) -> Any:
        found = self.value.get(field)
        if found is None:
            raise KeyError(field)
        return found

    def __contains__(self, field: object) -> bool:
        return isinstance(field, bytes) and field in self.value

    def __iter__(self) -> Iterator[bytes]:
        fields: Iterator[bytes] = iter(self.value)
        return fields

    def __len__(self) -> int:
        return len(self.value)

    def items(self) -> ItemsView[bytes, Any]:
        return _Items(self)

    def values(self) -> ValuesView[Any]:
        return _Values(self)


class ExpiriesView(Mapping[bytes, int]):
    """Maps those fields of a hash that have a TTL to their expiry times."""

    __slots__ = ("value",)

    def __init__(self, value: Any) -> None:
        self.value = value

    def __getitem__(self, field: bytes) -> int:
        position = self.value.locate(field)
        at_ms: int = 0 if position < 0 else self.value.expiry_at(position)
        if not at_ms:
            raise KeyError(field)
        return at_ms

    def __iter__(self) -> Iterator[bytes]:
        times = in_batches(self.value, self.value.expiry_range)
        return (field for field, at_ms in zip(self.value, times, strict=True) if at_ms)

    def __len__(self) -> int:
        return sum(map(bool, in_batches(self.value, self.value.expiry_range)))

    def __bool__(self) -> bool:
        return bool(self.value.earliest_ms())


class _Items(ItemsView[bytes, Any]):
    """Iterates directly. The inherited iterator would look up every field again for its value."""

    _mapping: FieldsView

    def __iter__(self) -> Iterator[tuple[bytes, Any]]:
        flat = in_batches(self._mapping.value, self._mapping.value.flat_range)
        return zip(flat, flat, strict=True)


class _Values(ValuesView[Any]):
    _mapping: FieldsView

    def __iter__(self) -> Iterator[Any]:
        return islice(in_batches(self._mapping.value, self._mapping.value.flat_range), 1, None, 2)
