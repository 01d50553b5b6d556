"""How a layer above the store learns which keys of a database change."""

from __future__ import annotations

from starling.cluster.store.ledger import Ledger
from starling.cluster.store.table import Slot


class KeyObserver:
    """Takes the place of a database's ledger, so that a database with neither pays for only one test.

    It passes the reports on to that ledger, `sizes`. It may read the stored keys, but must not change them.
    """

    sizes: Ledger | None = None

    def native_bytes(self) -> int:
        """Returns what its libraries take from malloc, which the compiled build does not measure."""
        raise NotImplementedError

    def report(self, slots: list[Slot], key: bytes) -> None:
        """Notes that a key or its TTL may be about to change.

        The observer may take all other keys as complete. So a command that edits a value after it has used
        another key must report the edited key again.
        """
        raise NotImplementedError

    def report_size(self, slots: list[Slot], key: bytes) -> None:
        """Notes that only the memory of a key may change."""
        if self.sizes is not None:
            self.sizes.report(slots, key)

    def report_slot(self, keys: Slot) -> None:
        """Notes that a slot is about to be dropped, hidden or revealed."""
        raise NotImplementedError

    def report_all(self) -> None:
        """Notes that all keys have been removed or exchanged."""
        raise NotImplementedError
