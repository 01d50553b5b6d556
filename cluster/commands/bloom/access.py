"""What the BF commands share: the lookup and creation of a filter."""

from __future__ import annotations

from starling.cluster.commands.allocations import check_allocation
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.bloom.layout import Blueprint, allocate
from starling.cluster.store.bloom.value_type import BloomFilter

NO_MEMORY = "ERR Insufficient memory to create filter"
NOT_FOUND = "ERR not found"


def existing(ctx: Context, key: bytes) -> BloomFilter:
    bloom = ctx.db.typed(key, BloomFilter)
    if bloom is None:
        raise CommandError(NOT_FOUND)
    return bloom


def store_empty(ctx: Context, key: bytes, plan: Blueprint) -> BloomFilter:
    check_allocation(ctx, 0, plan[0])
    try:
        bloom = BloomFilter(allocate(plan))
    except (MemoryError, OverflowError):
        raise CommandError(NO_MEMORY) from None
    ctx.db.put(key, bloom)
    return bloom
