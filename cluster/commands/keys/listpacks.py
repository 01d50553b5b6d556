"""Decides which lists and sets OBJECT ENCODING calls a listpack.

The answer comes from the content when it is asked for, so that writes do not have to track it.
"""

from __future__ import annotations

from starling.cluster.spec.options import ServerOptions
from starling.cluster.store.values.limits import PACKED_SET_BYTES_MAX, PACKED_SET_MEMBERS_MAX
from starling.cluster.store.values.list import List
from starling.cluster.store.values.set import Set
from starling.protocol.rdb.packed import LISTPACK_EMPTY_BYTES, listpack_item_bytes

_COUNTED_LIST_BYTES_MAX = 8192
"""The size limit that applies as well if `list-max-listpack-size` is a number of elements."""


def counts_as_listpack(value: object, options: ServerOptions) -> bool:
    """Returns whether the value is a list or a set within Redis's listpack limits."""
    if isinstance(value, List):
        return _list_fits(value, options.list_max_listpack_size)
    return isinstance(value, Set) and _set_fits(
        value, options.set_max_listpack_entries, options.set_max_listpack_value
    )


def _list_fits(value: List, limit: int) -> bool:
    if limit >= 0 and len(value) > max(limit, 1):
        return False
    bytes_left = (_COUNTED_LIST_BYTES_MAX if limit >= 0 else 2048 << min(-limit, 5)) - LISTPACK_EMPTY_BYTES
    if 2 * len(value) > bytes_left:  # No element takes less.
        return False
    for start in range(0, len(value), 8):  # Elements may be huge, so few are copied at a time.
        bytes_left -= sum(map(listpack_item_bytes, value.slice(start, min(start + 8, len(value)))))
        if bytes_left < 0:
            return False
    return True


def _set_fits(value: Set, members_max: int, member_bytes_max: int) -> bool:
    if len(value) > members_max:
        return False
    is_packed_within_limits = (
        members_max <= PACKED_SET_MEMBERS_MAX and members_max * member_bytes_max <= PACKED_SET_BYTES_MAX
    )
    if is_packed_within_limits and value.table() is not None:
        return False  # It has exceeded the limits before, and Redis does not convert a set back.
    return all(len(value.member_at(index)) <= member_bytes_max for index in range(len(value)))
