"""The storage of a large list: O(1) at both ends and O(N) in the middle.

The compiled build packs the elements into blocks (elements.pyx), which takes a seventh of the memory for
short elements.
"""

from __future__ import annotations

from collections import deque
from itertools import islice


class Elements(deque[bytes]):
    """A deque of list elements that supports slicing. It must not be modified during iteration."""

    __slots__ = ()

    def slice(self, start: int, stop: int) -> list[bytes]:
        """Returns the elements in [start, stop). Both indexes must lie within the list."""
        if len(self) - start < start:
            tail = list(islice(reversed(self), len(self) - stop, len(self) - start))
            tail.reverse()
            return tail
        return list(islice(self, start, stop))
