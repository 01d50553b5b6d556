"""Translates the commands that only newer Redis and Valkey servers put in a replication stream or an AOF.

Starling refuses them from clients. They are translated only after they have failed, so the commands that it
can apply as they are pay nothing.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from starling.cluster.store.keyspace import Keyspace
from starling.protocol.integers import parse_integer
from starling.protocol.keyslot import SLOTS
from starling.protocol.search_definitions import definition_change

_DELETED_PER_COMMAND: Final = 1000
_SLOT_DELETIONS: Final = (b"TRIMSLOTS", b"CLUSTER FLUSHSLOT")


def _name(argv: list[bytes]) -> bytes:
    name = argv[0].upper()
    return b"CLUSTER " + argv[1].upper() if name == b"CLUSTER" and len(argv) > 1 else name


def is_translated(argv: list[bytes]) -> bool:
    """Whether this is a well-formed command that is missing from the command table, but can be applied."""
    return translate(argv, (), 0) is not None or definition_change(argv) is not None


def translate(argv: list[bytes], databases: Sequence[Keyspace], selected: int) -> list[list[bytes]] | None:
    """Returns the commands that have the effect that `argv` had on its sender, or None if there are none.

    `selected` is the index of the current database, which the commands leave selected.
    """
    name = _name(argv)
    if name == b"CLUSTER SYNCSLOTS":
        # This only reports the state of an atomic slot migration. The keys come and go by other commands.
        return []
    if name in _SLOT_DELETIONS:
        slots = _trimmed_slots(argv[1:]) if name == b"TRIMSLOTS" else _slots(argv[2:3] * 2)
        return None if slots is None else _deletions(slots, databases, selected)
    if name == b"LSET" and len(argv) == 4 and (index := parse_integer(argv[2])) is not None:
        # Redis 7.2 and later, and Valkey, cut the index to 32 bits but propagate the original.
        cut = (index + 2**31) % 2**32 - 2**31
        return None if cut == index else [[argv[0], argv[1], b"%d" % cut, argv[3]]]
    return None


def _trimmed_slots(args: list[bytes]) -> set[int] | None:
    """Parses `RANGES count first last [first last ...]`."""
    if len(args) < 2 or args[0].upper() != b"RANGES" or 2 * (parse_integer(args[1]) or 0) != len(args) - 2:
        return None
    return _slots(args[2:])


def _slots(bounds: list[bytes]) -> set[int] | None:
    """Returns the slots in the inclusive ranges `first last [first last ...]`, or None if one is invalid."""
    slots: set[int] = set()
    for first, last in zip(map(parse_integer, bounds[::2]), map(parse_integer, bounds[1::2]), strict=True):
        if first is None or last is None or not 0 <= first <= last < SLOTS:
            return None
        slots.update(range(first, last + 1))
    return slots or None


def _deletions(slots: set[int], databases: Sequence[Keyspace], selected: int) -> list[list[bytes]]:
    commands = []
    for index, database in enumerate(databases):
        filled = [slot for slot in database.filled_slots() if slot in slots] if len(database) else []
        if filled:
            commands.append([b"SELECT", b"%d" % index])
        # One slot per command, because a node in cluster mode may load the AOF that these go to.
        for slot in filled:
            keys = database.slot_keys(slot, database.slot_count(slot))
            batches = range(0, len(keys), _DELETED_PER_COMMAND)
            commands += [[b"DEL", *keys[start : start + _DELETED_PER_COMMAND]] for start in batches]
    return [*commands, [b"SELECT", b"%d" % selected]] if commands else []
