"""A running total of what Python has from the C library: only tally.pyx can keep one."""

from __future__ import annotations


def begin_tally() -> bool:
    """Has it kept from now on, if it is not yet; whether that can be done."""
    return False


def tallied_bytes() -> int:
    """What has been allocated since, less what has been freed. Lua and OpenSSL are not in it."""
    return 0
