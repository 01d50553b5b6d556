"""Moves single allocations for active defragmentation. Only the Cython version can."""

from __future__ import annotations


class Relocator:
    """Decides which allocations move, and counts them. This base class moves all that it is offered."""

    hits = misses = 0
    """The numbers of allocations that were moved and that were left in place."""
    key_hits = key_misses = 0
    """The numbers of keys with and without a moved allocation."""
    step_work = 1
    """How many allocations one step examines. Moving a large one counts as several."""
