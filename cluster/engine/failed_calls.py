"""Cleans up after a handler that raised an exception, such as MemoryError, where Redis would exit."""

from __future__ import annotations

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.uncertain import Uncertain
from starling.cluster.store.key_effects import is_empty, replacement_command
from starling.cluster.store.key_entry import expiry_of, value_in
from starling.protocol.resp.types import ErrorReply

OUT_OF_MEMORY = Uncertain.OUT_OF_MEMORY.error()
_ALLOCATE_FIRST = ("string", "bitmap")
"""The command groups that allocate before they change a key, and report each change at once."""


def recover(ctx: Context, entry: CommandEntry, error: Exception, has_reported_changes: bool) -> ErrorReply:
    """Returns the error for a command that raised `error`, perhaps halfway through a write.

    A collection that the command left empty is deleted. The replicas and the AOF get the present state of its
    keys, because the command itself would do more there than it did here.
    """
    if isinstance(error, CommandError):
        reply, may_have_written = error.reply, False
    elif isinstance(error, MemoryError):
        ctx.server.host.log("warning", f"Out of memory in {entry.name}")
        reply, may_have_written = OUT_OF_MEMORY, entry.spec.group not in _ALLOCATE_FIRST
    else:
        reply, may_have_written = ctx.server.internal_error(ctx.argv[0]), True
        if entry.writes:
            reply = Uncertain.INTERRUPTED.error(reply)
    ctx.rewritten = None
    # Scripts and custom commands have no targets, because they propagate their own changes.
    if entry.writes and entry.targets and (has_reported_changes or may_have_written):
        keys = [ctx.argv[at] for at, flags in entry.spec.flagged_keys(ctx.argv) if "RO" not in flags]
        ctx.propagate_instead([each for key in dict.fromkeys(keys) if (each := _settle(ctx, key))])
        if has_reported_changes and not keys:
            ctx.server.host.rebuild_copies()
    return reply


def _settle(ctx: Context, key: bytes) -> list[bytes] | None:
    """Returns the command that gives a replica this key's present state, if one is needed and fits."""
    stored = ctx.db.stored(key)
    if stored is None:
        return [b"DEL", key]
    if is_empty(value_in(stored)):
        ctx.db.delete_stored(key)
        ctx.changed(key, b"del")
        return [b"DEL", key]
    ctx.changed(key, b"restore")
    try:
        return replacement_command(key, value_in(stored), expiry_of(stored))[1] if ctx.propagates() else None
    except Exception:  # There is still no memory, or the command has damaged the value.
        ctx.server.host.rebuild_copies()
        return None
