"""HyperLogLog commands, which estimate the number of distinct elements without storing them.

Source: https://redis.io/docs/latest/commands/?group=hyperloglog
"""

from __future__ import annotations

import math
from random import Random

from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import WRONG_TYPE, CommandError
from starling.cluster.store.table import KeyEntry
from starling.cluster.store.values import hyperloglog
from starling.cluster.store.values.hyperloglog import Sketch, is_sketch, is_sparse
from starling.cluster.store.values.sparse_registers import REGISTERS, CorruptSketch, EditableSketch
from starling.protocol.resp.types import OK, Reply, Status

CORRUPT = "INVALIDOBJ Corrupted HLL object detected"

_NOT_A_SKETCH = "WRONGTYPE Key is not a valid HyperLogLog string value."
_SELFTEST_ELEMENTS = 10_000


def _checked(value: object) -> Sketch:
    if not isinstance(value, (bytes, bytearray)):
        raise CommandError(WRONG_TYPE)
    if not is_sketch(value):
        raise CommandError(_NOT_A_SKETCH)
    return value


def _writable(entry: KeyEntry) -> EditableSketch:
    """Returns a key's HyperLogLog as a mutable object, which replaces the stored bytes. Raises CommandError
    if the value is not a HyperLogLog.
    """
    value = _checked(entry.value)
    if not isinstance(value, EditableSketch):
        value = entry.value = EditableSketch(value)
    return value


def _get_or_create(ctx: Context, key: bytes) -> tuple[EditableSketch, bool]:
    """Returns the key's mutable HyperLogLog and whether it was just created. Raises CommandError."""
    entry = ctx.db.lookup_for_write(key)
    if entry is not None:
        return _writable(entry), False
    sketch = hyperloglog.new_sketch()
    hyperloglog.invalidate_estimate(sketch)
    ctx.db.put(key, sketch)
    return sketch, True


@command("PFADD", "key [element]+", group="hyperloglog", since="2.8.9", flags="WRITE DENYOOM FAST",
         keys="RW INSERT", complexity="O(1) for each element")  # fmt: skip
def pfadd(ctx: Context, key: bytes, *elements: bytes) -> Reply:
    """Records elements in a HyperLogLog, creating it if needed."""
    sketch, new = _get_or_create(ctx, key)
    sparse_bytes_max = ctx.server.options.hll_sparse_max_bytes
    updates = int(new)
    try:
        for element in elements:
            updates += hyperloglog.add(sketch, element, sparse_bytes_max)
    except CorruptSketch:
        if updates:
            # Registers before the corrupt part have changed. Redis does not propagate that, but replicas need
            # it to stay in sync.
            ctx.propagate_instead([ctx.argv])
        return CommandError(CORRUPT).reply
    if updates:
        ctx.changed(key, b"pfadd", updates)
    return int(updates > 0)


@command("PFCOUNT", "key+", group="hyperloglog", since="2.8.9", flags="READONLY MAY_REPLICATE",
         keys="RW ACCESS # May cache the estimate in the value and propagate that",
         complexity="Usually O(1) for one key; O(N) for N keys")  # fmt: skip
def pfcount(ctx: Context, *keys: bytes) -> Reply:
    """Estimates the number of distinct elements in the union of HyperLogLogs."""
    if len(keys) > 1:
        return _signed(hyperloglog.estimate_registers(_merged(ctx, keys)[0]))
    entry = ctx.db.entry(keys[0])
    if entry is None:
        return 0
    sketch = _writable(entry)
    known = hyperloglog.cached_estimate(sketch)
    if known is None:
        try:
            known = hyperloglog.estimate(sketch)
        except CorruptSketch:
            raise CommandError(CORRUPT) from None
        hyperloglog.cache_estimate(sketch, known)
        ctx.server.watches.touch((ctx.db.index, keys[0]))
        ctx.server.tracking.changed(keys[0], ctx.session)  # caching the estimate changed the value's bytes
        _mark_dirty(ctx)
    return _signed(known)


@command("PFMERGE", "destkey sourcekey+", group="hyperloglog", since="2.8.9", flags="WRITE DENYOOM", arity=-2,
         keys="RW ACCESS INSERT; RO ACCESS", complexity="O(N) for N HyperLogLogs")  # fmt: skip
def pfmerge(ctx: Context, destination: bytes, *sources: bytes) -> Reply:
    """Merges HyperLogLogs into a destination key, including its current contents."""
    registers, dense = _merged(ctx, (destination, *sources))
    sketch, _ = _get_or_create(ctx, destination)
    if dense and is_sparse(sketch):
        hyperloglog.to_dense(sketch)
    hyperloglog.raise_all(sketch, registers, ctx.server.options.hll_sparse_max_bytes)
    ctx.changed(destination, b"pfadd")
    return OK


def _merged(ctx: Context, keys: tuple[bytes, ...]) -> tuple[bytes, bool]:
    """Merges the HyperLogLogs at `keys`, skipping missing keys. Returns the per-register maximums, and
    whether any input has the dense encoding. Raises CommandError for an invalid value.
    """
    merged, dense = b"", False
    for key in keys:
        value = ctx.db.get(key)
        if value is None:
            continue
        sketch = _checked(value)
        dense = dense or not is_sparse(sketch)
        try:
            registers = hyperloglog.read_registers(sketch)
        except CorruptSketch:
            raise CommandError(CORRUPT) from None
        merged = hyperloglog.highest(merged, registers) if merged else registers
    return merged or bytes(REGISTERS), dense


def _signed(count: int) -> int:
    """Wraps a cardinality estimate to a signed int64, as Redis does. Only a corrupt HyperLogLog gives an
    estimate of 2**63 or more.
    """
    return count - (1 << 64) if count >> 63 else count


@command("PFDEBUG", "subcommand key", group="hyperloglog", since="2.8.9", flags="WRITE DENYOOM ADMIN",
         keys="RW ACCESS", complexity="O(N) for N registers", doc_flags=("syscmd",))  # fmt: skip
def pfdebug(ctx: Context, name: bytes, key: bytes) -> Reply:
    """Inspects the internal representation of a HyperLogLog, for testing."""
    entry = ctx.db.lookup_for_write(key)
    if entry is None:
        raise CommandError("ERR The specified key does not exist")
    sketch = _writable(entry)
    subcommand = name.lower()
    if subcommand == b"getreg":
        _ensure_dense(ctx, sketch)
        return list(hyperloglog.read_registers(sketch))
    if subcommand == b"decode":
        if not is_sparse(sketch):
            raise CommandError("ERR HLL encoding is not sparse")
        return hyperloglog.describe_runs(sketch)
    if subcommand == b"encoding":
        return Status(b"sparse" if is_sparse(sketch) else b"dense")
    if subcommand == b"todense":
        return int(_ensure_dense(ctx, sketch))
    raise CommandError(b"ERR Unknown PFDEBUG subcommand '%b'" % name)


def _ensure_dense(ctx: Context, sketch: EditableSketch) -> bool:
    """Converts a HyperLogLog to the dense encoding and returns whether it was sparse. Raises CommandError."""
    if not is_sparse(sketch):
        return False
    try:
        hyperloglog.to_dense(sketch)
    except CorruptSketch:
        raise CommandError(CORRUPT) from None
    _mark_dirty(ctx)
    return True


def _mark_dirty(ctx: Context) -> None:
    """Makes the current command reach replicas and the AOF without firing a keyspace event. It is for changes
    to a HyperLogLog's internal bytes that leave its count the same.
    """
    ctx.server.dirty += 1


@command("PFSELFTEST", group="hyperloglog", since="2.8.9", flags="ADMIN", doc_flags=("syscmd",),
         complexity="O(1)")  # fmt: skip
def pfselftest(ctx: Context) -> Reply:
    """Tests the registers and the estimates of HyperLogLogs."""
    failure = self_test(ctx.server.random, ctx.server.options.hll_sparse_max_bytes)
    if failure:
        raise CommandError(f"TESTFAILED {failure}")
    return OK


def self_test(source: Random, sparse_bytes_max: int) -> str:
    """Feeds the same random elements to a dense and a sparse HyperLogLog, and checks that their registers
    agree and the estimate is accurate. Returns a description of the failure, or "".

    An estimate fails if it is off by more than six standard errors, which happens about once in a billion
    runs.
    """
    sparse, dense = hyperloglog.new_sketch(), hyperloglog.new_sketch()
    hyperloglog.to_dense(dense)
    checkpoint = 1
    for seen in range(1, _SELFTEST_ELEMENTS + 1):
        element = source.randbytes(16)
        hyperloglog.add(sparse, element, sparse_bytes_max)
        hyperloglog.add(dense, element, sparse_bytes_max)
        if seen < checkpoint:
            continue
        checkpoint *= 10
        if hyperloglog.read_registers(sparse) != hyperloglog.read_registers(dense):
            return f"dense and sparse registers differ after {seen} elements"
        off = abs(hyperloglog.estimate(dense) - seen)
        if off > math.ceil(6 * 1.04 / math.sqrt(REGISTERS) * seen):
            return f"the estimate is off by {off} after {seen} elements"
    return ""
