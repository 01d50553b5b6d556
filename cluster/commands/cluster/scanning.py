"""CLUSTERSCAN: iterates over the keys of a whole cluster, slot by slot.

A cursor has the form fingerprint-{tag}-position. The hash tag maps to the next slot to scan, so any cluster
client routes the cursor to the right node. The position within the slot is valid only on the node
with that fingerprint. After a failover or slot move, the new owner scans the slot from the start. A slot that
moves key by key is scanned on its source, and then on its target. A key that exists for the whole scan is
therefore returned at least once, and may be returned twice.

Source: https://valkey.io/commands/clusterscan/
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from functools import cache
from itertools import product
from string import ascii_lowercase, ascii_uppercase, digits
from typing import Final

from starling.cluster.commands.arguments import scan_cursor, scan_options
from starling.cluster.commands.cluster.members import core_of
from starling.cluster.commands.cluster.slots import slot_number
from starling.cluster.commands.keys.listing import filter_scanned
from starling.cluster.core.core import Core
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError, c_string
from starling.cluster.store.scan import SLOT_BITS
from starling.cluster.store.values.types import type_named
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.pattern_slot import slot_of_pattern
from starling.protocol.resp.types import Reply
from starling.protocol.spread import HOME_SLOT

START: Final = b"0"
END: Final = b"0"
_CURSOR: Final = re.compile(rb"([0-9a-f]+)-(\{[^{}]+\})-(\d+)\Z")
_ON_TARGET: Final = b"0" * 9
"""Begins the fingerprint once the source of a key-by-key move has returned its keys of the slot."""


@cache
def slot_tags() -> tuple[bytes, ...]:
    """Returns the shortest alphanumeric hash tag for each slot, the same tags that redis-benchmark uses."""
    tags: dict[int, bytes] = {}
    for length in (1, 2, 3):
        for letters in product(digits + ascii_uppercase + ascii_lowercase, repeat=length):
            tag = "".join(letters).encode()
            tags.setdefault(key_slot(tag), tag)
            if len(tags) == SLOTS:
                return tuple(tags[slot] for slot in range(SLOTS))
    raise AssertionError("three letters reach every slot")


@command("CLUSTERSCAN",
         "cursor [MATCH pattern:pattern] [COUNT count:integer] [TYPE type] [SLOT slot:integer]",
         group="generic", since="9.1.0", flags="READONLY", keys="RO NOT_KEY @ index:1 range:0,1,0",
         key_finder=lambda _argv: [], complexity="O(1) for each call, O(N) for all keys",
         tips=("nondeterministic_output", "request_policy:special", "response_policy:special"))  # fmt: skip
def clusterscan(ctx: Context, cursor: bytes, *args: bytes) -> Reply:
    """Iterates over the keys of the whole cluster; the cursor's hash tag routes the next call."""
    core = core_of(ctx)
    others, only_slot = _split_slot_option(args)
    options = scan_options(others, takes_type=True)
    if options.kind is not None and type_named(options.kind) is None:
        raise CommandError(b"ERR unknown type name '%b'" % c_string(options.kind))
    pattern_slot = None if options.pattern is None else slot_of_pattern(options.pattern)
    if only_slot is not None and pattern_slot is not None and pattern_slot != only_slot:
        return [END, []]
    if cursor == START:
        return [_cursor(pattern_slot or only_slot or 0), []]

    slot, fingerprint, position = _parse_cursor(cursor)
    if only_slot is not None and slot != only_slot:
        raise CommandError("ERR Cursor slot mismatch")
    is_spread = ctx.server.is_spread(ctx.db.index)
    is_open = is_spread and (slot in core.migrating or slot in core.importing)
    is_on_target = is_open and fingerprint.startswith(_ON_TARGET)
    _require_served(ctx, core, slot if is_spread else HOME_SLOT, is_on_target=is_on_target)
    if pattern_slot is not None and slot != pattern_slot:
        return [_cursor(pattern_slot) if slot < pattern_slot else END, []]
    single_slot = only_slot is not None or pattern_slot is not None
    end = slot + 1 if single_slot or is_on_target else _end_of_range(core, slot) if is_spread else SLOTS
    is_own = fingerprint == _fingerprint(ctx, slot, is_on_target=is_on_target)
    next_cursor, found = ctx.db.scan((position if is_own else 0) << SLOT_BITS | slot, options.count, end)
    position, next_slot = next_cursor >> SLOT_BITS, next_cursor & (SLOTS - 1)
    if is_open and slot in core.migrating and not (position or is_on_target):
        following = b"%b-{%b}-0" % (_ON_TARGET, slot_tags()[slot])
    elif next_cursor == 0 or (single_slot and next_slot != slot):
        following = END
    else:
        following = _cursor(next_slot, _fingerprint(ctx, next_slot, is_on_target=is_on_target), position)
    return [following, filter_scanned(ctx, found, options)]


def _fingerprint(ctx: Context, slot: int, *, is_on_target: bool) -> bytes:
    return b"%b%x" % (_ON_TARGET * is_on_target, ctx.server.scan_cursors.fingerprint(slot))


def _split_slot_option(args: Sequence[bytes]) -> tuple[Sequence[bytes], int | None]:
    """Separates CLUSTERSCAN's SLOT option from the ordinary SCAN options. Returns (the other options, the
    slot number or None). Raises CommandError if SLOT is invalid or repeated.
    """
    positions = [pos for pos in range(0, len(args) - 1, 2) if args[pos].upper() == b"SLOT"]
    if not positions:
        return args, None
    if len(positions) > 1:
        raise CommandError("ERR SLOT option can only be specified once")
    pos = positions[0]
    return [*args[:pos], *args[pos + 2 :]], slot_number(args[pos + 1])


def _parse_cursor(cursor: bytes) -> tuple[int, bytes, int]:
    """Parses a CLUSTERSCAN cursor into (slot, fingerprint of the node that issued it, position within the
    slot). Raises CommandError if it is malformed.
    """
    found = _CURSOR.match(cursor)
    if found is None:
        raise CommandError("ERR Invalid cursor")
    return key_slot(found[2]), found[1], scan_cursor(found[3])


def _cursor(slot: int, fingerprint: bytes = b"0", position: int = 0) -> bytes:
    return b"%b-{%b}-%d" % (fingerprint if position else b"0", slot_tags()[slot], position)


def _require_served(ctx: Context, core: Core, slot: int, *, is_on_target: bool) -> None:
    """Raises CommandError (MOVED, CLUSTERDOWN, ...) unless this node serves the slot.

    The source of a migrating slot first returns the keys that it still holds, and then answers ASK.
    """
    session = ctx.session
    error = core.route(
        slot,
        writes=False,
        readonly=session.readonly,
        asking=session.asking,
        keys=1,
        missing=int(is_on_target),
        pubsub=False,
        migrate=False,
        origin=session.origin,
    )
    if error is not None:
        raise CommandError(error)


def _end_of_range(core: Core, slot: int) -> int:
    """Returns the first slot after `slot` that this node's shard does not own. A migrating slot is a range of
    its own.
    """
    owner = core.me.primary_id or core.me.node_id
    ranges = core.queries.slot_ranges(owner)
    end = next((last + 1 for first, last in ranges if first <= slot <= last), slot + 1)
    return min([end, *(max(each, slot + 1) for each in core.migrating if each >= slot)])
