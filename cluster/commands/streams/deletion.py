"""Deletion of stream entries that takes consumer groups into account.

This covers XDELEX, XACKDEL, and the KEEPREF, DELREF and ACKED options of XADD and XTRIM. Redis 7.0 has none
of these, so their effects are propagated as XACK and XDEL.

Source: https://redis.io/docs/latest/commands/xdelex/ and xackdel/
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from typing import Final

from starling.cluster.commands.streams.arguments import counted_ids, stream_id
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.values.stream import Stream
from starling.protocol.resp.types import Reply
from starling.protocol.stream_id import format_id

REFERENCES: Final = "condition=[KEEPREF | DELREF | ACKED]"
_IDS: Final = "ids=IDS{numids:integer id+}"

_NOT_POSITIVE: Final = "ERR Number of IDs must be a positive integer"
_TOO_FEW: Final = "ERR The `numids` parameter must match the number of arguments"

_MISSING: Final = -1
_REMOVED: Final = 1
_STILL_REFERENCED: Final = 2


class ReferencePolicy(Enum):
    """How deleting an entry treats the references to it in the groups' pending entries lists.

    KEEPREF keeps the references and DELREF removes them. ACKED deletes the entry only after all groups have
    read and acknowledged it.
    """

    KEEPREF = b"keepref"
    DELREF = b"delref"
    ACKED = b"acked"


POLICY_BY_OPTION: Final = {policy.value: policy for policy in ReferencePolicy}
"""Maps the lowercase options KEEPREF, DELREF and ACKED to the `ReferencePolicy`, which says how deleting a
stream entry treats consumer groups.
"""


def remove(
    key: bytes, stream: Stream, ids: Iterable[int], policy: ReferencePolicy
) -> tuple[list[int], list[list[bytes]]]:
    """Deletes stream entries under the KEEPREF, DELREF or ACKED policy. Returns XDELEX's result code for each
    ID, and the XACK and XDEL commands that replicate the effect.
    """
    found: list[int] = []
    deleted: dict[int, bytes] = {}
    released: dict[bytes, list[bytes]] = {}
    for id_ in ids:
        if policy is ReferencePolicy.ACKED and stream.is_needed(id_):
            found.append(_STILL_REFERENCED)
            continue
        if policy is ReferencePolicy.DELREF:
            for name, group in stream.groups.items():
                if group.acknowledge(id_):
                    released.setdefault(name, []).append(format_id(id_))
        exists = id_ not in deleted and stream.entry(id_) is not None
        found.append(_REMOVED if exists else _MISSING)
        if exists:
            deleted[id_] = format_id(id_)
    stream.delete(deleted)
    propagated = [[b"XACK", key, name, *texts] for name, texts in released.items()]
    return found, [*propagated, [b"XDEL", key, *deleted.values()]] if deleted else propagated


@command("XDELEX", f"key {REFERENCES} {_IDS}", group="stream", since="8.2.0", flags="WRITE FAST",
         keys="RW DELETE", complexity="O(log N) for each id")  # fmt: skip
def xdelex(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Deletes stream entries, with a choice of how to treat their pending references."""
    stream = ctx.db.typed_for_write(key, Stream)
    policy, texts = _parse_options(args)
    if stream is None:
        return [_MISSING] * len(texts)
    found, propagated = remove(key, stream, [stream_id(text) for text in texts], policy)
    _report_changes(ctx, key, found.count(_REMOVED), propagated)
    return [*found]


@command("XACKDEL", f"key group {REFERENCES} {_IDS}", group="stream", since="8.2.0", flags="WRITE FAST",
         keys="RW UPDATE DELETE", complexity="O(log N) for each id")  # fmt: skip
def xackdel(ctx: Context, key: bytes, name: bytes, *args: bytes) -> Reply:
    """Acknowledges stream entries for a group and deletes them."""
    stream = ctx.db.typed_for_write(key, Stream)
    policy, texts = _parse_options(args)
    group = None if stream is None else stream.groups.get(name)
    if stream is None or group is None:
        return [_MISSING] * len(texts)
    ids = [stream_id(text) for text in texts]
    acknowledged = [group.acknowledge(id_) for id_ in ids]
    done = [id_ for id_, was_pending in zip(ids, acknowledged, strict=True) if was_pending]
    found, propagated = remove(key, stream, done, policy)
    if done:
        propagated.insert(0, [b"XACK", key, name, *map(format_id, done)])
    _report_changes(ctx, key, found.count(_REMOVED), propagated)
    codes = iter(found)
    return [
        (_STILL_REFERENCED if next(codes) == _STILL_REFERENCED else _REMOVED) if each else _MISSING
        for each in acknowledged
    ]


def _parse_options(args: tuple[bytes, ...]) -> tuple[ReferencePolicy, tuple[bytes, ...]]:
    """Parses [KEEPREF | DELREF | ACKED] and IDS numids id..., in any order. Raises CommandError."""
    policy: ReferencePolicy | None = None
    ids: tuple[bytes, ...] = ()
    pos = 0
    while pos < len(args):
        arg = args[pos].lower()
        if policy is None and arg in POLICY_BY_OPTION:
            policy = POLICY_BY_OPTION[arg]
            pos += 1
        elif arg == b"ids" and not ids and pos + 1 < len(args):
            ids, pos = counted_ids(args, pos + 1, _NOT_POSITIVE, _TOO_FEW)
        else:
            raise CommandError(SYNTAX)
    if not ids:
        raise CommandError(SYNTAX)
    return policy or ReferencePolicy.KEEPREF, ids


def _report_changes(ctx: Context, key: bytes, removed: int, propagated: list[list[bytes]]) -> None:
    if removed:
        ctx.changed(key, b"xdel", removed)
    ctx.server.dirty += sum(argv[0] == b"XACK" for argv in propagated)
    ctx.propagate_instead(propagated)
