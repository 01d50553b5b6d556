"""The size limits of the compact encodings (listpack, intset) shown by OBJECT ENCODING, DUMP and RDB files.

A value stores only a flag that says whether it has exceeded the limits. The limits are passed to each write,
normally as the node's configuration object, so CONFIG SET applies at once. As in Redis, a value that exceeds
them is converted permanently, even if it shrinks again.
"""

from __future__ import annotations

from typing import Final, Protocol

from starling.protocol.values import value


class Limits(Protocol):
    """The encoding limits of redis.conf. `*_entries` is an element count and `*_value` is in bytes."""

    @property
    def hash_max_listpack_entries(self) -> int: ...

    @property
    def hash_max_listpack_value(self) -> int: ...

    @property
    def set_max_intset_entries(self) -> int: ...

    @property
    def zset_max_listpack_entries(self) -> int: ...

    @property
    def zset_max_listpack_value(self) -> int: ...


@value
class FixedLimits:
    """Listpack and intset limits that no node's configuration affects. The defaults are Redis's."""

    hash_max_listpack_entries: int = 512
    hash_max_listpack_value: int = 64
    set_max_intset_entries: int = 512
    zset_max_listpack_entries: int = 128
    zset_max_listpack_value: int = 64


DEFAULT_LIMITS: Final = FixedLimits()

PACKED_SET_MEMBERS_MAX: Final = 128
PACKED_SET_BYTES_MAX: Final = 8192
"""A set that is not an intset stays packed while it has at most this many members, and their number times the
size of an added member is at most this many bytes. No directive changes that.
"""
