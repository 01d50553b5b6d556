"""The base class for the storage of a collection that is too large to be packed into one buffer."""

from __future__ import annotations

from sys import getsizeof
from typing import Any, Final, Protocol, TypeAlias

from starling.protocol.value_types import DeclaredValue

STEP_ELEMENTS: Final = 500
"""Keys or elements freed per step. A collection no larger than this is freed immediately."""
_OVERSIZED_BYTES: Final = 256
"""Bytes per member above which a dict is worth shrinking. A dict without removals uses at most 104."""
_SMALL_BYTES: Final = 1024
"""A dict that wastes less memory than this is not worth rebuilding."""


def shrink_dict(members: dict[Any, Any], spare_bytes: int = _SMALL_BYTES) -> None:
    """Rebuilds a dict in place if it is mostly unused space and wastes more than `spare_bytes`.

    A dict never shrinks by itself. Callers that remove members call this each time the size has halved.
    """
    if getsizeof(members) > spare_bytes + _OVERSIZED_BYTES * len(members):
        kept = dict(members)
        members.clear()
        members.update(kept)


class _Shrinking(Protocol):
    """A deleted collection that can be freed in small steps: a LargeStorage or a Stream."""

    def __len__(self) -> int: ...

    def free_some(self, count: int) -> None:
        """Frees up to `count` elements. The collection must not be read afterwards."""


Freeable: TypeAlias = _Shrinking | DeclaredValue


class LargeStorage:
    """What a key's table entry holds for a large hash, list, set or sorted set.

    `kind` is the class of the collection, such as Hash. `is_converted` is True once OBJECT ENCODING no longer
    reports listpack or intset. Packed.adopt() sets both.
    """

    __slots__ = ("is_converted", "kind")

    kind: Any
    is_converted: bool

    def __len__(self) -> int:
        raise NotImplementedError

    def free_some(self, count: int) -> None:
        """Frees up to `count` elements, as one step of lazy freeing. Only len() may be used afterwards."""
        raise NotImplementedError

    def allocations(self) -> tuple[int, int, int]:
        """Returns the number and total size of the allocations of up to 512 bytes, which Python serves from
        its own pools, and the total size of the larger ones. It takes constant time.
        """
        raise NotImplementedError

    def prefetch(self, member: bytes, step: int) -> None:
        """Loads into the CPU cache what step 0, 1 or 2 of a search for `member` reads. This is optional."""
