"""The keyspace events `overwritten` and `type_changed`, for commands that replace a key's whole value."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.store.key_entry import KeyEntry, string_size, value_in
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.types import Value, type_name


def _type_of(entry: KeyEntry) -> bytes:
    return b"string" if string_size(entry) >= 0 else type_name(value_in(entry))


def overwritten_type(ctx: Context, database: Keyspace, key: bytes) -> bytes | None:
    """Returns the type of a key that is about to be replaced, or None if that causes no event."""
    wanted = ctx.server.events.wanted
    if not (wanted and ("o" in wanted or "c" in wanted)):
        return None
    entry = database.peek(key)
    return None if entry is None or ctx.server.is_hidden(database.index, key) else _type_of(entry)


def notify_overwrite(ctx: Context, database: Keyspace, key: bytes, old_type: bytes) -> None:
    """Publishes the events for a key that has been replaced."""
    ctx.server.events.notify(database.index, b"overwritten", key)
    entry = database.stored(key)
    if entry is not None and _type_of(entry) != old_type:
        ctx.server.events.notify(database.index, b"type_changed", key)


def overwrite(ctx: Context, key: bytes, value: Value, expire_ms: int = 0) -> None:
    """Like Keyspace.put(), with the events. As in Redis, they precede the command's own event."""
    old_type = overwritten_type(ctx, ctx.db, key)
    ctx.db.put(key, value, expire_ms)
    if old_type is not None:
        notify_overwrite(ctx, ctx.db, key, old_type)
