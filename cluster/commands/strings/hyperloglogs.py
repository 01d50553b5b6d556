"""HyperLogLog commands, which estimate the number of distinct elements without storing them.

Source: https://redis.io/docs/latest/commands/?group=hyperloglog
"""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.key_entry import KeyEntry, value_in
from starling.cluster.store.values.hyperloglog import (
    add,
    cache_estimate,
    cached_estimate,
    editable,
    estimate,
    estimate_registers,
    invalidate_estimate,
    is_sketch,
    is_sparse,
    merge,
    new_sketch,
    raise_all,
)
from starling.cluster.store.values.sparse_registers import REGISTERS, CorruptSketch, EditableSketch
from starling.protocol.resp.types import OK, Reply

CORRUPT = "INVALIDOBJ Corrupted HLL object detected"

_NOT_A_SKETCH = "WRONGTYPE Key is not a valid HyperLogLog string value."
_ESTIMATE_MAX = 1 << 63


@command("PFADD", "key [element]+", group="hyperloglog", since="2.8.9", flags="WRITE DENYOOM FAST",
         keys="RW INSERT", complexity="O(1) for each element")  # fmt: skip
def pfadd(ctx: Context, key: bytes, *elements: bytes) -> Reply:
    """Records elements in a HyperLogLog, creating it if needed."""
    return _add(ctx, key, elements)


@command("PFCOUNT", "key+", group="hyperloglog", since="2.8.9", flags="READONLY MAY_REPLICATE",
         keys="RW ACCESS # May cache the estimate in the value and propagate that",
         complexity="Usually O(1) for one key; O(N) for N keys")  # fmt: skip
def pfcount(ctx: Context, *keys: bytes) -> Reply:
    """Estimates the number of distinct elements in the union of HyperLogLogs."""
    count = _count(ctx, keys[0]) if len(keys) == 1 else estimate_registers(_merged(ctx, keys)[0])
    # Only a corrupt HyperLogLog reaches the maximum, which Redis reports as a signed 64-bit integer.
    return -count if count == _ESTIMATE_MAX else count


@command("PFMERGE", "destkey sourcekey+", group="hyperloglog", since="2.8.9", flags="WRITE DENYOOM", arity=-2,
         keys="RW ACCESS INSERT; RO ACCESS", complexity="O(N) for N HyperLogLogs")  # fmt: skip
def pfmerge(ctx: Context, *keys: bytes) -> Reply:
    """Merges HyperLogLogs into a destination key, including its current contents."""
    _merge(ctx, keys[0], keys)
    return OK


def _add(ctx: Context, key: bytes, elements: tuple[bytes, ...]) -> Reply:
    value = _value(ctx.db.lookup_for_write(key))
    sketch = writable_sketch(ctx, key, value)
    sparse_bytes_max = ctx.server.options.hll_sparse_max_bytes
    updates = 1 if value is None else 0
    try:
        for element in elements:
            updates += add(sketch, element, sparse_bytes_max)
    except CorruptSketch:
        if updates:
            # Registers before the corrupt part have changed. Redis does not propagate that, but replicas need
            # it to stay in sync.
            ctx.propagate_instead([ctx.argv])
            if ctx.session.kind is Kind.PRIMARY:
                return 1  # The primary got no further, so this copy must not count as diverged.
        return CommandError(CORRUPT).reply
    if not updates:
        return 0
    ctx.changed(key, b"pfadd", updates)
    return 1


def _count(ctx: Context, key: bytes) -> int:
    value = ctx.db.get(key)
    if value is None:
        return 0
    sketch = writable_sketch(ctx, key, value)
    known = cached_estimate(sketch)
    if known is None:
        try:
            known = estimate(sketch)
        except CorruptSketch:
            raise CommandError(CORRUPT) from None
        # Caching the estimate changes the value's bytes, so it is propagated, but without a keyspace event.
        cache_estimate(sketch, known)
        ctx.server.watches.touch((ctx.db.index, key))
        ctx.server.tracking.changed(key, ctx.session)
        ctx.server.dirty += 1
    return known


def _merge(ctx: Context, destination: bytes, keys: tuple[bytes, ...]) -> None:
    registers, has_dense = _merged(ctx, keys)
    sketch = writable_sketch(ctx, destination, _value(ctx.db.lookup_for_write(destination)))
    raise_all(sketch, registers, ctx.server.options.hll_sparse_max_bytes, has_dense)
    ctx.changed(destination, b"pfadd")


def _merged(ctx: Context, keys: tuple[bytes, ...]) -> tuple[bytearray, bool]:
    """Merges the HyperLogLogs at `keys`, skipping missing keys. Returns the per-register maximums, and
    whether any input has the dense encoding. Raises CommandError for the first invalid value.
    """
    registers, has_dense = None, False
    for key in keys:
        value = ctx.db.get(key)
        if value is None:
            continue
        if not is_sketch(value):
            raise _wrong_type(value)
        has_dense = has_dense or not is_sparse(value)
        try:
            registers = merge(registers, value)
        except CorruptSketch:
            raise CommandError(CORRUPT) from None
    return registers or bytearray(REGISTERS), has_dense


def writable_sketch(ctx: Context, key: bytes, value: object) -> EditableSketch:
    """Takes a key's value and returns it as a mutable HyperLogLog, which the key then holds. A missing key
    gets an empty one. Raises CommandError if the value is not a HyperLogLog.
    """
    if value is None:
        sketch = new_sketch()
        invalidate_estimate(sketch)
        ctx.db.put(key, sketch)
        return sketch
    if not is_sketch(value):
        raise _wrong_type(value)
    sketch = editable(value)
    if sketch is not value:
        ctx.db.replace_value(key, sketch)
    return sketch


def _value(entry: KeyEntry | None) -> object:
    """Returns the entry's value, or None. A caller that keeps no entry lets Keyspace.replace_value() release
    the space of an inline string.
    """
    return None if entry is None else value_in(entry)


def _wrong_type(value: object) -> CommandError:
    return CommandError(_NOT_A_SKETCH if isinstance(value, (bytes, bytearray)) else WRONG_TYPE)
