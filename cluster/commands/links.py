"""Finds the keys that a value names, such as the destination of a compaction rule.

Requests do not name these keys, so routing has not checked where they are.
"""

from __future__ import annotations

from starling.cluster.core.slots.routing import TRY_AGAIN
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.key_entry import value_in
from starling.protocol.keyslot import key_slot
from starling.protocol.value_types import DeclaredValue

_PRIMARY = Kind.PRIMARY


def is_apart(ctx: Context, key: bytes, other: bytes) -> bool:
    """Whether two keys may be on different shards."""
    return ctx.server.is_spread(ctx.db.index) and key_slot(key) != key_slot(other)


def linked_value(ctx: Context, key: bytes, other: bytes) -> object:
    """Returns the value at `other`, which `key` names, or None if that is missing or may be on another shard.

    Raises TRYAGAIN if a migration has separated the two keys, or is copying the other one.
    """
    if is_apart(ctx, key, other):
        return None
    entry, server = ctx.db.lookup_for_write(other), ctx.server
    if ctx.client.kind is not _PRIMARY:
        if server.in_transfer and other in server.in_transfer:
            raise CommandError(TRY_AGAIN)
        if entry is None and server.is_spread(ctx.db.index):
            core, slot = server.core, key_slot(key)
            assert core is not None
            if slot in core.migrating or slot in core.importing or slot in core.slot_map.replicated_marks:
                raise CommandError(TRY_AGAIN)
    return None if entry is None else value_in(entry)


def rename_links(ctx: Context, value: DeclaredValue, old: bytes, new: bytes) -> None:
    """Prepares RENAME, and may refuse it. The tools see a changed key only if a command names it."""
    others = {key: linked_value(ctx, old, key) for key in value.linked_keys() if key != new}
    commands = [ctx.argv]
    for key, other in others.items():
        if isinstance(other, DeclaredValue) and (command := other.rename_link(old, new)):
            ctx.changed(key, command[0].lower())
            commands.append(command)
    if len(commands) > 1:
        ctx.propagate_instead(commands)
    value.set_key(new, keeps_links=True)
