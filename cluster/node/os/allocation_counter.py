"""The pure-Python stub of the allocation counter.

Only the Cython version can count Python's malloc() calls.
"""

from __future__ import annotations


def start_counting() -> bool:
    """Starts counting the bytes that Python allocates with malloc(), and returns whether that is possible.
    This pure-Python stub always returns False.
    """
    return False


def counted_bytes() -> int:
    """Returns the net bytes that Python has allocated with malloc() since start_counting(), excluding Lua and
    OpenSSL. This pure-Python stub always returns 0.
    """
    return 0
