"""TDIGEST.CREATE, TDIGEST.RESET, TDIGEST.ADD and TDIGEST.MERGE."""

from __future__ import annotations

from starling.cluster.commands.allocations import allocation_refusal, check_allocation
from starling.cluster.commands.arguments import float64
from starling.cluster.commands.bloom.common import is_client, wrong_arity
from starling.cluster.commands.new_values import create_key
from starling.cluster.commands.tdigest.access import existing
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.tdigest.sketch import COMPRESSION_MAX, EXACT_WEIGHT, Sketch
from starling.cluster.store.tdigest.value_type import TDigest
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import OK, Reply

_COMPRESSION = 100
_CLIENT_WEIGHT_MAX, _STREAM_WEIGHT_MAX = EXACT_WEIGHT, 1e19
"""RedisBloom as a primary counts up to 2 ** 63."""
_WRONG_KEYWORD = "ERR T-Digest: wrong keyword"


def create(ctx: Context, key: bytes, *args: bytes) -> Reply:
    if len(args) not in (0, 2):
        raise wrong_arity(ctx)
    if ctx.db.typed_for_write(key, TDigest) is not None:
        raise CommandError("ERR T-Digest: key already exists")
    if args and not (is_option(args[0], b"compression") or is_option(args[1], b"compression")):
        raise CommandError(_WRONG_KEYWORD)
    create_key(ctx, key, TDigest(_new_sketch(ctx, _compression(args[1]) if args else _COMPRESSION)))
    return _changed(ctx, key, b"tdigest.create")


def reset(ctx: Context, key: bytes) -> Reply:
    existing(ctx, key, writes=True).clear()
    return _changed(ctx, key, b"tdigest.reset")


def add(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _add(ctx, key, texts)


def merge(ctx: Context, destination: bytes, numkeys: bytes, *args: bytes) -> Reply:
    return _merge(ctx, destination, numkeys, args)


def _add(ctx: Context, key: bytes, texts: tuple[bytes, ...]) -> Reply:
    sketch, values = existing(ctx, key, writes=True), []
    for at in range(len(texts)):
        value = float64(texts[at], "ERR T-Digest: error parsing val parameter")
        if value - value != 0:
            raise CommandError("ERR T-Digest: val parameter needs to be a finite number")
        values.append(value)
        if at & 4095 == 4095:
            handle_signals()
    _prepare(ctx, sketch, len(values), len(values))
    for at in range(len(values)):
        sketch.add(values[at], 1)
        if at & 4095 == 4095:
            handle_signals()
    sketch.finish_write()
    return _changed(ctx, key, b"tdigest.add")


def _merge(ctx: Context, destination: bytes, numkeys: bytes, args: tuple[bytes, ...]) -> Reply:
    # Without a valid count, ACLs and routing have seen no keys, so none may be looked up before.
    count = int64(numkeys, "ERR T-Digest: error parsing numkeys")
    if count < 1:
        raise CommandError("ERR T-Digest: numkeys needs to be a positive integer")
    if count > len(args):
        raise wrong_arity(ctx)
    old = ctx.db.typed_for_write(destination, TDigest)
    compression, overrides = _merge_options(ctx, args[count:])
    sources = [existing(ctx, key) for key in args[:count]]
    if old is not None and not overrides:
        sources.insert(0, old.root)
        compression = compression or old.root.compression
    largest, nodes, weight = 0, 0, 0.0
    for source in sources:
        largest = max(largest, source.compression)
        nodes += source.centroid_count()
        weight += source.weight
        handle_signals()
    sketch = _new_sketch(ctx, compression or largest)
    _prepare(ctx, sketch, nodes, weight)
    has_grown = False
    for source in sources:
        if (
            has_grown and sketch.weight > 1
        ):  # RedisBloom does so before each source, which affects the result.
            sketch.compress()
            handle_signals()
        sketch.absorb(source)
        has_grown = source.count > 0
    sketch.finish_write()
    if old is None:
        create_key(ctx, destination, TDigest(sketch))
    else:
        ctx.db.put(destination, TDigest(sketch))  # As in RedisBloom, the key loses its TTL.
    return _changed(ctx, destination, b"tdigest.merge")


def _merge_options(ctx: Context, args: tuple[bytes, ...]) -> tuple[int, bool]:
    """Returns the compression or 0, and OVERRIDE. Beside either, RedisBloom ignores unknown arguments."""
    names = [each.lower() for each in args]
    overrides = b"override" in names
    if b"compression" in names:
        at = names.index(b"compression") + 1
        if at == len(args):
            raise wrong_arity(ctx)
        return _compression(args[at]), overrides
    if args and not overrides:
        raise CommandError(_WRONG_KEYWORD)
    return 0, overrides


def _compression(text: bytes) -> int:
    compression = int64(text, "ERR T-Digest: error parsing compression parameter")
    if compression < 1:
        raise CommandError("ERR T-Digest: compression parameter needs to be a positive integer")
    return compression


def _new_sketch(ctx: Context, compression: int) -> Sketch:
    """A sketch allocates as it grows, but one that could never be filled is refused at once."""
    if compression > COMPRESSION_MAX:
        raise CommandError("ERR T-Digest: allocation failed")
    sketch = Sketch(compression)
    if refusal := allocation_refusal(ctx, 0, sketch.bytes_for(sketch.capacity())):
        raise CommandError(refusal)
    return sketch


def _prepare(ctx: Context, sketch: Sketch, nodes: int, weight: float) -> None:
    """Makes room for so many nodes with that total weight, so that adding them cannot fail halfway."""
    total = sketch.weight + weight
    if total >= _CLIENT_WEIGHT_MAX and (total > _STREAM_WEIGHT_MAX or is_client(ctx)):
        raise CommandError("ERR T-Digest: overflow detected")
    room = sketch.room_for(nodes)
    if room > sketch.room:
        check_allocation(ctx, len(sketch.data), sketch.bytes_for(room) - len(sketch.data))
        sketch.resize(room)


def _changed(ctx: Context, key: bytes, event: bytes) -> Reply:
    ctx.changed(key, event)
    return OK
