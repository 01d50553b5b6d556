"""CLUSTERSCAN: going through the keys of a whole cluster, slot by slot, with a cursor that tells clients
where to go.

A cursor is fingerprint-{tag}-place. The tag hashes to the slot that comes next, so that any client sends the
cursor to the right node. The place within a slot means something only to the node whose fingerprint it is:
another one, after a failover or when the slot has moved, begins with the slot anew. So a key that is there
all the time is told at least once, and some are told twice.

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
from starling.cluster.commands.keys.databases import chosen
from starling.cluster.core.core import Core
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError, c_string
from starling.cluster.store.keyspace import SLOT_BITS, SLOTS, TYPE_NAMES
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Reply

START: Final = b"0"
END: Final = b"0"
_CURSOR: Final = re.compile(rb"([0-9a-f]+)-(\{[^{}]+\})-(\d+)\Z")
_SPECIAL: Final = re.compile(rb"[*?\[\\]")
_TAG: Final = re.compile(rb"[^{]*\{([^}]+)\}")
_FINGERPRINT_DIGITS: Final = 8


@cache
def slot_tags() -> tuple[bytes, ...]:
    """A hash tag for each slot: the shortest of letters and digits, as redis-benchmark and others use them
    too."""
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
         key_finder=lambda _argv: [], tips=("nondeterministic_output",),
         complexity="O(1) for each call, O(N) for all keys")  # fmt: skip
def clusterscan(ctx: Context, cursor: bytes, *words: bytes) -> Reply:
    """Goes through the keys of a cluster piece by piece; the hash tag in a cursor says which node has the
    next."""
    core = core_of(ctx)
    others, only = _without_slot(words)
    options = scan_options(others, takes_type=True)
    if options.kind is not None and options.kind not in TYPE_NAMES:
        raise CommandError(b"ERR unknown type name '%b'" % c_string(options.kind))
    matched = _slot_of_pattern(options.pattern)
    if only is not None and matched is not None and matched != only:
        return [END, []]
    if cursor == START:
        return [_cursor(matched or only or 0), []]

    slot, fingerprint, place = _read(cursor)
    if only is not None and slot != only:
        raise CommandError("ERR Cursor slot mismatch")
    _require_served(ctx, core, slot)
    if matched is not None and slot != matched:
        return [_cursor(matched) if slot < matched else END, []]
    ours = ctx.server.host.run_id[:_FINGERPRINT_DIGITS].encode()
    stays = only is not None or matched is not None
    end = slot + 1 if stays else _end_of_range(core, slot)
    begin = (place if fingerprint == ours else 0) << SLOT_BITS | slot
    following, found = ctx.db.scan(begin, options.count, end)
    place, next_slot = following >> SLOT_BITS, following & (SLOTS - 1)
    is_over = following == 0 or (stays and next_slot != slot)
    return [END if is_over else _cursor(next_slot, ours, place), chosen(ctx, found, options)]


def _without_slot(words: Sequence[bytes]) -> tuple[Sequence[bytes], int | None]:
    """SCAN's options, and the one that it doesn't have. Raises CommandError."""
    places = [at for at in range(0, len(words) - 1, 2) if words[at].upper() == b"SLOT"]
    if not places:
        return words, None
    if len(places) > 1:
        raise CommandError("ERR SLOT option can only be specified once")
    at = places[0]
    return [*words[:at], *words[at + 2 :]], slot_number(words[at + 1])


def _slot_of_pattern(pattern: bytes | None) -> int | None:
    """The slot of all keys that can match, where it follows from the pattern."""
    if pattern is None:
        return None
    special = _SPECIAL.search(pattern)
    if special is None:
        return key_slot(pattern)
    tag = _TAG.match(pattern[: special.start()])
    return None if tag is None else key_slot(tag[1])


def _read(cursor: bytes) -> tuple[int, bytes, int]:
    """Slot, fingerprint and place. Raises CommandError."""
    found = _CURSOR.match(cursor)
    if found is None:
        raise CommandError("ERR Invalid cursor")
    return key_slot(found[2]), found[1], scan_cursor(found[3])


def _cursor(slot: int, fingerprint: bytes = b"0", place: int = 0) -> bytes:
    return b"%b-{%b}-%d" % (fingerprint if place else b"0", slot_tags()[slot], place)


def _require_served(ctx: Context, core: Core, slot: int) -> None:
    """Raises CommandError: MOVED and the like. What is still here of a slot that moves is told here."""
    session = ctx.session
    refusal = core.route(
        slot,
        writes=False,
        readonly=session.readonly,
        asking=session.asking,
        keys=1,
        missing=0,
        pubsub=False,
        migrate=False,
        by_tls=session.by_tls,
    )
    if refusal is not None:
        raise CommandError(refusal)


def _end_of_range(core: Core, slot: int) -> int:
    """The first slot behind this one that this node's shard doesn't have."""
    owner = core.me.primary_id or core.me.node_id
    return next((last + 1 for first, last in core.slot_ranges(owner) if first <= slot <= last), slot + 1)
