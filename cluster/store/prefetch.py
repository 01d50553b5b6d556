"""Speeds up pipelined requests by loading the memory that they will need into the CPU cache in advance.

Finding a key, or a member of a large collection, causes three cache misses in a row. They take a third of a
simple request's time. Prefetching lets the CPU wait for the misses of 16 requests at once, which takes
barely longer than for one request.

Source: https://valkey.io/blog/unlock-one-million-rps-part2/
"""

from __future__ import annotations

from starling.cluster.store.table import Slot


def prefetch(slots: list[Slot], requests: list[list[bytes]]) -> None:
    """Loads into the CPU cache the keys and collection members that pipelined requests will probably look up.

    It guesses which arguments are the key and the member, and a wrong guess is harmless. It does nothing in
    the pure-Python build, which cannot issue prefetch instructions.
    """


def prefetch_next(slots: list[Slot], keys: tuple[bytes, ...], start: int) -> None:
    """Does the same for the keys of one request, a batch at a time. Call it before looking up each key."""
