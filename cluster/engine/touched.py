"""Which keys a request touches, an EXEC's queue included."""

from __future__ import annotations

from starling.cluster.engine.command_table import CommandEntry


def keys_of(
    entry: CommandEntry, argv: list[bytes], queued: list[tuple[CommandEntry, list[bytes]]]
) -> list[bytes]:
    """The keys in order of appearance, repeated as often as they are named."""
    keys = entry.spec.keys(argv) if entry.is_keyed else []
    for each, words in queued:
        if each.is_keyed:
            keys += each.spec.keys(words)
    return keys
