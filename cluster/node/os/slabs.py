"""The pure-Python stub of the slab allocator. Only the Cython version can replace Python's allocator."""

from __future__ import annotations

from starling.cluster.store.relocator import Relocator


class SlabRelocator(Relocator):
    """Moves the allocations that lie in sparsely used slabs."""


def install() -> bool:
    """Makes Python allocate from slabs for the rest of the process's life. Returns whether it could."""
    return False


def statistics() -> tuple[int, int, int, int]:
    """Returns the bytes and the number of the live allocations, the fragmented bytes and the dirty bytes."""
    return 0, 0, 0, 0


def mark_idle_pages() -> None:
    """Lets release_some() return as many dirty pages as have not been needed since the previous call."""


def release_some() -> bool:
    """Returns a few idle pages to the operating system, and returns whether more are waiting."""
    return False


def release_all() -> None:
    """Returns all free pages to the operating system, however long that takes."""
