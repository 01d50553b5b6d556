"""What an index needs from the structure of each field type.

A document's id stands for one version of a key, and is never updated. A changed or deleted key only leaves
the index's set of live ids. Its entries stay until a sweep, after which the id can be used again. So a query
that works in steps sees no change, provided that it keeps to the ids that were live when it began.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from starling.cluster.search.steps import Steps

if TYPE_CHECKING:
    from pyroaring import BitMap

NUMBER_BYTES_MAX = 1 << 20
"""A longer number or point is not indexed, because no signal handler can interrupt its conversion."""


class FieldIndex:
    def from_hash(self, value: bytes) -> Any:
        """Returns what add() needs for a hash's value. It changes nothing, and may raise NotIndexable."""
        raise NotImplementedError

    def from_json(self, matches: list[bytes]) -> Any:
        """The same for the compact texts of a path's matches. Returns None if there is nothing to index."""
        raise NotImplementedError

    def add(self, id_: int, prepared: Any) -> None:
        raise NotImplementedError

    def match(self, node: Any) -> Steps[BitMap]:
        """Returns the ids that meet a condition, and maybe dead ones. Nobody may change the result."""
        raise NotImplementedError

    def sweep(self, dead: BitMap) -> Steps[None]:
        """Forgets some ids, and frees their memory. Queries and add() can run between the steps."""
        raise NotImplementedError

    def memory_bytes(self) -> int:
        """Estimates the memory in constant time."""
        raise NotImplementedError

    def records(self) -> int:
        """Counts the pairs of a document and a word, tag or number, until they are swept."""
        return 0

    def bitmap_bytes(self) -> int:
        """Estimates the part of that which pyroaring takes from malloc, if it is more than a bit per id."""
        return 0
