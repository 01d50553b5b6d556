"""Looks up the sketch of a t-digest."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.tdigest.sketch import Sketch
from starling.cluster.store.tdigest.value_type import TDigest


def existing(ctx: Context, key: bytes, writes: bool = False) -> Sketch:
    value = ctx.db.typed_for_write(key, TDigest) if writes else ctx.db.typed(key, TDigest)
    if value is None:
        raise CommandError("ERR T-Digest: key does not exist")
    return value.root
