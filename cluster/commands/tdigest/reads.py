"""The TDIGEST commands that return estimates, and TDIGEST.INFO."""

from __future__ import annotations

from math import inf, nan

from starling.cluster.commands.arguments import float64
from starling.cluster.commands.bloom.common import info_reply, titles
from starling.cluster.commands.tdigest.access import existing
from starling.cluster.commands.tokens import int64
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.tdigest.estimates import cdf, quantile, trimmed_mean
from starling.cluster.store.tdigest.sketch import Sketch
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.resp.types import Reply

_QUANTILE, _CDF, _RANK, _REVRANK, _BYRANK, _BYREVRANK = range(6)
_INT64_MAX = (1 << 63) - 1
_FORM = titles(
    b"Compression", b"Capacity", b"Merged nodes", b"Unmerged nodes", b"Merged weight", b"Unmerged weight",
    b"Observations", b"Total compressions", b"Memory usage",
)  # fmt: skip


def minimum(ctx: Context, key: bytes) -> Reply:
    sketch = existing(ctx, key)
    return sketch.extreme(is_largest=False) if sketch.count else nan


def maximum(ctx: Context, key: bytes) -> Reply:
    sketch = existing(ctx, key)
    return sketch.extreme(is_largest=True) if sketch.count else nan


def quantiles(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _each(ctx, key, texts, _QUANTILE)


def cdfs(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _each(ctx, key, texts, _CDF)


def ranks(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _each(ctx, key, texts, _RANK)


def reverse_ranks(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _each(ctx, key, texts, _REVRANK)


def by_rank(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _each(ctx, key, texts, _BYRANK)


def by_reverse_rank(ctx: Context, key: bytes, *texts: bytes) -> Reply:
    return _each(ctx, key, texts, _BYREVRANK)


def mean(ctx: Context, key: bytes, low_text: bytes, high_text: bytes) -> Reply:
    sketch = existing(ctx, key)
    low = float64(low_text, "ERR T-Digest: error parsing low_cut_percentile")
    high = float64(high_text, "ERR T-Digest: error parsing high_cut_percentile")
    if not (0 <= low <= 1 and 0 <= high <= 1):
        raise CommandError("ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]")
    if low >= high:
        raise CommandError("ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile")
    return trimmed_mean(sketch, low, high) if sketch.count else nan


def info(ctx: Context, key: bytes) -> Reply:
    """As in the payload, all nodes count as merged. The memory usage is that of RedisBloom."""
    sketch = existing(ctx, key)
    capacity, weight = sketch.capacity(), _whole(sketch.weight)
    sizes: list[Reply] = [sketch.compression, capacity, sketch.count, 0, weight, 0, weight]
    return info_reply(ctx, _FORM, [*sizes, sketch.compressions, 16 * capacity + 8])


def _each(ctx: Context, key: bytes, texts: tuple[bytes, ...], kind: int) -> list[Reply]:
    sketch = existing(ctx, key)
    replies: list[Reply] = []
    for at in range(len(texts)):
        if kind == _QUANTILE:
            replies.append(_quantile(sketch, texts[at]))
        elif kind == _CDF:
            value = float64(texts[at], "ERR T-Digest: error parsing cdf")
            replies.append(cdf(sketch, value) if sketch.count else nan)
        elif kind <= _REVRANK:
            replies.append(_rank(sketch, texts[at], is_reversed=kind == _REVRANK))
        else:
            replies.append(_at_rank(sketch, texts[at], is_reversed=kind == _BYREVRANK))
        if at & 4095 == 4095:
            handle_signals()
    return replies


def _quantile(sketch: Sketch, text: bytes) -> float:
    fraction = float64(text, "ERR T-Digest: error parsing quantile")
    if not 0 <= fraction <= 1:
        raise CommandError("ERR T-Digest: quantile should be in [0,1]")
    return quantile(sketch, fraction) if sketch.count else nan


def _rank(sketch: Sketch, text: bytes, is_reversed: bool) -> int:
    """A half is rounded down in both directions."""
    value = float64(text, "ERR T-Digest: error parsing value")
    if not sketch.count:
        return -2
    if value < sketch.extreme(is_largest=False):
        return _whole(sketch.weight) if is_reversed else -1
    if value > sketch.extreme(is_largest=True):
        return -1 if is_reversed else _whole(sketch.weight)
    below = cdf(sketch, value) * sketch.weight
    rank = _whole(below)
    if below - rank > 0.5 or (is_reversed and below - rank == 0.5):
        return _whole(sketch.weight - rank - 1) if is_reversed else _whole(rank + 1.0)
    return _whole(sketch.weight - rank) if is_reversed else rank


def _at_rank(sketch: Sketch, text: bytes, is_reversed: bool) -> float:
    rank = int64(text, "ERR T-Digest: error parsing rank")
    if rank < 0:
        raise CommandError("ERR T-Digest: rank needs to be non negative")
    if not sketch.count:
        return nan
    if not rank:
        return sketch.extreme(is_largest=is_reversed)
    if rank >= sketch.weight:
        return -inf if is_reversed else inf
    return quantile(sketch, (sketch.weight - rank - 1 if is_reversed else rank) / sketch.weight)


def _whole(weight: float) -> int:
    return int(weight) if weight < 2.0**63 else _INT64_MAX
