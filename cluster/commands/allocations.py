"""Refuses a large allocation that a short request asks for, before it is made."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError

_UNCHECKED_BYTES = 64 << 10
"""Like any write, an allocation this small may exceed `maxmemory`."""
_EVICTED_SHARE = 4
"""A node that evicts is always full, so there an allocation may exceed `maxmemory` by a quarter."""
_PRIMARY = Kind.PRIMARY


def check_allocation(ctx: Context, held_bytes: int, added_bytes: int) -> None:
    """Raises CommandError unless a value may grow that much, and otherwise counts the memory."""
    if refusal := allocation_refusal(ctx, held_bytes, added_bytes):
        raise CommandError(refusal)
    if added_bytes > _UNCHECKED_BYTES and ctx.client.kind is not _PRIMARY and ctx.server.limits_memory():
        ctx.server.memory.allocated(added_bytes)


def allocation_refusal(ctx: Context, held_bytes: int, added_bytes: int) -> str:
    """Returns the error, or "". What a primary has executed is never refused."""
    if ctx.client.kind is _PRIMARY:
        return ""
    server, size = ctx.server, held_bytes + added_bytes
    options = server.options
    if size > options.proto_max_bulk_len:
        return f"ERR Insufficient memory: a value of {size} bytes exceeds proto-max-bulk-len"
    if added_bytes > _UNCHECKED_BYTES and server.limits_memory():
        evictable = 0 if options.maxmemory_policy == "noeviction" else options.maxmemory // _EVICTED_SHARE
        is_too_large = size > options.maxmemory - evictable  # Eviction could take all keys, and this one.
        used_bytes_max = options.maxmemory + evictable - added_bytes
        if server.memory.limited_bytes() > used_bytes_max:
            server.memory.recount()  # Deletions show up only in a new measurement.
        if is_too_large or server.memory.limited_bytes() > used_bytes_max:
            return f"OOM command not allowed when {added_bytes} more bytes exceed 'maxmemory'."
    return ""
