"""Lists the allocations of filters and sketches for MEMORY USAGE."""

from __future__ import annotations

from collections.abc import Iterable
from sys import getsizeof

_EMPTY_BYTES = getsizeof(bytearray())


def allocations(objects: Iterable[object], buffers: Iterable[bytearray]) -> list[tuple[int, float]]:
    """A bytearray has two allocations: the object and its content."""
    sizes = [*map(getsizeof, objects)]
    for each in buffers:
        sizes += _EMPTY_BYTES, getsizeof(each) - _EMPTY_BYTES
    return [(size, 1) for size in sizes]
