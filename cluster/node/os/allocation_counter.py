"""The pure-Python stub of the allocation counter.

Only the Cython version can count Python's malloc() calls.
"""

from __future__ import annotations


def start_counting() -> bool:
    """Starts counting if it has not started yet, and returns whether counting is possible."""
    return False


def counted_bytes() -> int:
    """Returns the bytes allocated minus the bytes freed since counting started, excluding Lua and OpenSSL."""
    return 0
