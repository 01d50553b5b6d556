"""Splits MGET, MSET, DEL, UNLINK, EXISTS and TOUCH by slot, and merges the replies.

Splitting by shard would need fewer requests, but a slot migration cannot follow a write to several slots.
"""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.node.standalone.routing.request import (
    IN_PART,
    Pieces,
    Procedure,
    Request,
    first_error,
    to_array,
    to_integer,
)
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.reply_scanner import join_arrays, split_array

SPLITTABLE: Final = frozenset(("mget", "mset", "del", "unlink", "exists", "touch"))


def is_splittable(entry: CommandEntry, argv: list[bytes]) -> bool:
    return entry.name in SPLITTABLE and (len(argv) - 1) % entry.key_step == 0


def split(entry: CommandEntry, argv: list[bytes]) -> dict[int, list[bytes]]:
    """Returns the command for each slot."""
    commands: dict[int, list[bytes]] = {}
    index = 1
    while index < len(argv):
        key = argv[index]
        slot = key_slot(key)
        command = commands.get(slot)
        if command is None:
            command = commands[slot] = [argv[0], key]
        else:
            command.append(key)
        if entry.key_step == 2:  # MSET
            command.append(argv[index + 1])
        index += entry.key_step
    return commands


def merge(entry: CommandEntry, argv: list[bytes], replies: list[Pieces]) -> Pieces:
    """Returns the command's reply, given those to the commands of split(), in their order."""
    error = first_error(replies)
    if error is not None and entry.writes and replies.count(error) < len(replies):
        return [b"".join(error)[:-2] + IN_PART + b"\r\n"]
    if error is not None or len(replies) == 1 or entry.name == "mset":
        return error or replies[0]
    if entry.name != "mget":
        return [b":%d\r\n" % sum(map(to_integer, replies))]
    if len(replies) == len(argv) - 1:  # Each key has a slot of its own, so they are in order.
        return join_arrays(len(replies), replies)
    slots = [key_slot(key) for key in argv[1:]]
    values = dict(zip(dict.fromkeys(slots), [iter(split_array(each)) for each in replies], strict=True))
    return to_array([next(values[slot]) for slot in slots])


def run_split(entry: CommandEntry, argv: list[bytes]) -> Procedure:
    parts = _parts(entry, argv)
    yield parts
    return merge(entry, argv, _replies(parts))


# Cython cannot type the variables of a generator, so these loops are outside it.


def _parts(entry: CommandEntry, argv: list[bytes]) -> list[Request]:
    return [Request(command, slot, entry.writes) for slot, command in split(entry, argv).items()]


def _replies(parts: list[Request]) -> list[Pieces]:
    return [part.reply for part in parts]
