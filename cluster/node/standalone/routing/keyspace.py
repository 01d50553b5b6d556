"""The commands that cover all keys. Each shard checks that it has the expected slots, so none is missed."""

from __future__ import annotations

import zlib
from collections.abc import Callable, Generator
from typing import Final

from starling.cluster.commands.arguments import scan_cursor
from starling.cluster.node.standalone.routing.request import (
    Pieces,
    Procedure,
    Request,
    decode,
    first_error,
    for_node,
    is_error,
    may_have_applied,
    reply_in_part,
    to_integer,
    to_pieces,
)
from starling.cluster.node.standalone.routing.tunnels import NO_OWNER, Tunnels
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.resp.reply_scanner import join_arrays

_HEADER_PIECES_MAX: Final = 12
"""Enough for an array's length, even if it arrives byte by byte."""
_FINGERPRINTS: Final = 1 << 14


def _shards(tunnels: Tunnels, slots: int) -> dict[str, int]:
    """Returns all slots of each node that owns some of `slots`."""
    core = tunnels.core
    if core.slot_map.uncovered & slots:
        return {NO_OWNER: slots}
    return {node_id: core.peers[node_id].owned for node_id in sorted(core.owners.among(slots))}


def _read_all(tunnels: Tunnels, argv: list[bytes]) -> Generator[list[Request], None, list[Pieces]]:
    refused: list[str] = []
    while True:
        shards = _shards(tunnels, slotset.ALL_SLOTS)
        # While a shard is down, the others must not run KEYS at every retry.
        ids = [each for each in shards if each in refused or not tunnels.is_up(each)] or list(shards)
        parts = [for_node(each, argv, slots=shards[each]) for each in ids]
        yield parts
        refused = [each for each, part in zip(ids, parts, strict=True) if part.was_refused]
        if len(parts) == len(shards) and not refused:
            return [part.reply for part in parts]
        if refused:
            yield []


def _dbsize(tunnels: Tunnels, argv: list[bytes]) -> Procedure:
    replies = yield from _read_all(tunnels, argv)
    return first_error(replies) or to_pieces(sum(map(to_integer, replies)))


def _keys(tunnels: Tunnels, argv: list[bytes]) -> Procedure:
    replies = yield from _read_all(tunnels, argv)
    if error := first_error(replies):
        return error
    count = sum(int(b"".join(reply[:_HEADER_PIECES_MAX]).partition(b"\r")[0][1:]) for reply in replies)
    return join_arrays(count, replies)


def _random_key(tunnels: Tunnels, argv: list[bytes]) -> Procedure:
    replies = yield from _read_all(tunnels, argv)
    found = [reply for reply in replies if decode(reply) is not None]
    return first_error(replies) or tunnels.server.random.choice(found or replies)


def _flush(tunnels: Tunnels, argv: list[bytes]) -> Procedure:
    # Only a shard knows whether it would refuse, as during a key-by-key move. Every user may run HELLO.
    for reply in (yield from _read_all(tunnels, [b"HELLO"])):
        if is_error(reply) and not b"".join(reply).startswith(b"-ERR unknown command"):  # It may be renamed.
            return reply
    left = slotset.ALL_SLOTS
    while True:
        shards = _shards(tunnels, left)
        # A shard that is known to be down must not leave the cluster half flushed.
        shards = {each: slots for each, slots in shards.items() if tunnels.is_gone(each)} or shards
        parts = [for_node(node_id, argv, slots=slots, writes=True) for node_id, slots in shards.items()]
        yield parts
        for part, slots in zip(parts, shards.values(), strict=True):
            if not is_error(part.reply):
                left = slotset.without(left, slots)
        if error := first_error([part.reply for part in parts if not part.was_refused]):
            has_begun = left != slotset.ALL_SLOTS or any(may_have_applied(part.reply) for part in parts)
            return reply_in_part(error) if has_begun else error
        if not left:
            return parts[0].reply
        yield []


def _scan(tunnels: Tunnels, argv: list[bytes]) -> Procedure:
    """Scans the slots in order. The cursor has a position, a fingerprint and a slot, from the high bits down.

    A position is valid only in the process that returned it, so any other begins the slot again.
    """
    try:
        rest, slot = divmod(scan_cursor(argv[1]), SLOTS)
    except CommandError as error:
        return to_pieces(error.reply)
    while True:
        ((node_id, slots),) = _shards(tunnels, 1 << slot).items()
        fingerprint = _fingerprint(tunnels, node_id)
        position = rest // _FINGERPRINTS if rest % _FINGERPRINTS == fingerprint else 0
        part = for_node(node_id, [argv[0], b"%d" % (position * SLOTS + slot), *argv[2:]], slots=slots)
        yield [part]
        if not part.was_refused and fingerprint == _fingerprint(tunnels, node_id):
            break
        yield []
    if is_error(part.reply):
        return part.reply
    cursor, keys = decode(part.reply)
    position, next_slot = divmod(int(cursor), SLOTS)
    end = next(last + 1 for _, last in slotset.to_ranges(slots) if last >= slot)
    if cursor == b"0" or next_slot >= end:  # The node has skipped over slots of other shards.
        position, next_slot, keys = 0, end % SLOTS, [key for key in keys if key_slot(key) < end]
    rest = position * _FINGERPRINTS + fingerprint if position else 0
    return to_pieces([b"%d" % (rest * SLOTS + next_slot), keys])


def _fingerprint(tunnels: Tunnels, node_id: str) -> int:
    """A node's incarnation grows when it restarts, and its config epoch when it gains a slot."""
    peer = tunnels.core.peers.get(node_id)
    text = f"{node_id} {peer.incarnation} {peer.config_epoch}" if peer is not None else ""
    return zlib.crc32(text.encode()) % _FINGERPRINTS


ON_ALL_KEYS: Final[dict[str, Callable[[Tunnels, list[bytes]], Procedure]]] = {
    "dbsize": _dbsize,
    "keys": _keys,
    "randomkey": _random_key,
    "flushall": _flush,
    "flushdb": _flush,
    "scan": _scan,
}
