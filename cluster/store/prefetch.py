"""Has the processor fetch what a pipeline's requests are going to look at, all at once.

To find a key, or a member of a large collection, is to wait for memory three times, one after the other: a
third of a simple request's time. For sixteen requests together it takes hardly longer than for one.

Source: https://valkey.io/blog/unlock-one-million-rps-part2/
"""

from __future__ import annotations

from starling.cluster.store.table import Slot


def prefetch(slots: list[Slot], requests: list[list[bytes]]) -> None:
    """Takes each request's second word for a key and its third for a member; changes nothing, whatever they
    are. Only the compiled form can ask for memory without waiting for it."""
