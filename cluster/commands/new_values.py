"""Creates the keys of types that the previous release cannot hold."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.protocol.value_types import DeclaredValue


def put_new(ctx: Context, key: bytes, value: DeclaredValue) -> None:
    """Stores a value at a missing key. It may raise CommandError, so call it before any other change."""
    ctx.db.put(key, value)
