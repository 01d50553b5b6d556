"""Prefetches the memory that a pipeline's requests will read into the CPU cache.

Finding a key, or a member of a large collection, takes three dependent cache misses: a third of a simple
request's time. Overlapped, the misses of sixteen requests take barely longer than those of one.

Source: https://valkey.io/blog/unlock-one-million-rps-part2/
"""

from __future__ import annotations

from starling.cluster.store.table import Slot


def prefetch(slots: list[Slot], requests: list[list[bytes]]) -> None:
    """Loads into the CPU cache the keys and collection members that pipelined requests will probably look up.

    It guesses that argv[1] is a key and argv[2] a member, and a wrong guess is harmless. It does nothing in
    the pure-Python build, which cannot issue prefetch instructions.
    """
