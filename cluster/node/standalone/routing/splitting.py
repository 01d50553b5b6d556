"""Splits MGET, MSET, DEL, UNLINK, EXISTS, TOUCH, JSON.MGET and JSON.MSET, and merges the replies.

Reads are split by shard. Writes are split by slot, because a slot migration cannot follow a write to several.
So is JSON.MGET, because an owner takes all arguments of a read across slots for keys.
"""

from __future__ import annotations

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.node.standalone.routing.request import (
    Pieces,
    Procedure,
    Request,
    first_error,
    reply_in_part,
    to_integer,
)
from starling.cluster.session.session import SEVERAL_SLOTS
from starling.cluster.spec.errors import CommandError
from starling.cluster.spec.shard_limits import SPLIT_READS, SPLITTABLE
from starling.cluster.store.json.parser import DEPTH_MAX, parse
from starling.cluster.store.json.path import parse_path
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.reply_scanner import interleave_arrays


def is_splittable(entry: CommandEntry, argv: list[bytes]) -> bool:
    return entry.name in SPLITTABLE and (len(argv) - 1) % entry.key_step == 0


def sets_values(entry: CommandEntry) -> bool:
    """Returns whether a splittable command is MSET or JSON.MSET. If two of those are split at the same time,
    each key can keep the value of another one, so they need `standalone-split-transactions`.
    """
    return entry.key_step > 1


def split(argv: list[bytes], key_step: int, last_key: int) -> dict[int, list[bytes]]:
    """Returns the command for each slot. `last_key` counts from the end, as in COMMAND INFO."""
    if key_step == 3:
        argv = _only_invalid_triplet(argv)
    commands: dict[int, list[bytes]] = {}
    index, end = 1, len(argv) + last_key + 1
    while index < end:
        key = argv[index]
        slot = key_slot(key)
        command = commands.get(slot)
        if command is None:
            command = commands[slot] = [argv[0], key]
        else:
            command.append(key)
        if key_step == 2:  # MSET
            command.append(argv[index + 1])
        elif key_step == 3:  # JSON.MSET
            command.extend(argv[index + 1 : index + 3])
        index += key_step
    if end < len(argv):  # JSON.MGET's path
        for command in commands.values():
            command.extend(argv[end:])
    return commands


def _only_invalid_triplet(argv: list[bytes]) -> list[bytes]:
    """Reduces a JSON.MSET to its first invalid path or value, if any, so that it fails without a change."""
    for index in range(1, len(argv), 3):
        try:
            parse_path(argv[index + 1])
            parse(argv[index + 2], DEPTH_MAX, is_strict=False)
        except CommandError:
            return [argv[0], *argv[index : index + 3]]
    return argv


def merge(
    entry: CommandEntry, argv: list[bytes], commands: list[list[bytes]], replies: list[Pieces]
) -> Pieces:
    """Returns the command's reply, given those to the commands into which it was split."""
    error = first_error(replies)
    if error is not None and entry.writes and replies.count(error) < len(replies):
        return reply_in_part(error)
    if error is not None or len(replies) == 1 or entry.key_step > 1:
        return error or replies[0]
    if entry.name not in ("mget", "json.mget"):
        return [b":%d\r\n" % sum(map(to_integer, replies))]
    number_of: dict[bytes, int] = {}
    for number, command in enumerate(commands):
        for index in range(1, len(command) + entry.last_key + 1):
            number_of[command[index]] = number
    end = len(argv) + entry.last_key + 1
    return interleave_arrays(replies, [number_of[argv[index]] for index in range(1, end)])


def run_split(entry: CommandEntry, argv: list[bytes], owner_ids: list[str]) -> Procedure:
    """`owner_ids` is the pipeline's slot map. The pipeline may replace parts, with split_returned()."""
    if entry.name in SPLIT_READS:
        parts = _by_shard(argv, owner_ids)
    else:
        parts = _by_slot(argv, entry.key_step, entry.last_key, entry.writes)
    yield parts
    return _merge_parts(entry, argv, parts)


def split_returned(parts: list[Request]) -> int:
    """Splits the reads by slot that a shard has not executed. Returns how many parts that adds."""
    count = len(parts)
    for index in range(count):
        part = parts[index]
        if part.slot == SEVERAL_SLOTS and not (part.is_sent or part.is_done):
            parts[index], *others = _by_slot(part.argv, 1, -1, writes=False)
            parts += others
    return len(parts) - count


# Cython cannot type the variables of a generator, so these loops are outside it.


def _by_slot(argv: list[bytes], key_step: int, last_key: int, writes: bool) -> list[Request]:
    return [Request(command, slot, writes) for slot, command in split(argv, key_step, last_key).items()]


def _by_shard(argv: list[bytes], owner_ids: list[str]) -> list[Request]:
    # In a loop of their own, the cache misses in the slot map overlap.
    node_ids = [owner_ids[key_slot(argv[index])] for index in range(1, len(argv))]
    parts: dict[str, Request] = {}
    for index, node_id in enumerate(node_ids, 1):
        part = parts.get(node_id)
        if part is None:
            part = parts[node_id] = Request([argv[0]], SEVERAL_SLOTS, writes=False)
            part.node_id = node_id
        part.argv.append(argv[index])
    return list(parts.values())


def _merge_parts(entry: CommandEntry, argv: list[bytes], parts: list[Request]) -> Pieces:
    return merge(entry, argv, [part.argv for part in parts], [part.reply for part in parts])
