"""The pure-Python stub of the pass that defragments a database. Only the Cython version can move data."""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.store.relocator import Relocator
from starling.cluster.store.slot_tables import SlotTables


def defragment(_database: SlotTables, _relocator: Relocator) -> Iterator[bool]:
    """Offers each of a database's allocations to the relocator, and yields after each step.

    The database may change in any way between two steps, but no step may run within a command.
    """
    return iter(())
