"""Hashes: reading or setting fields and, in the same step, removing them or saying when they expire.

Source: https://redis.io/docs/latest/commands/hsetex/, hgetex/ and hgetdel/
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from starling.cluster.commands.arguments import integer_between
from starling.cluster.commands.collections import removed, wrong_arity
from starling.cluster.commands.expirations import TIME_UNITS
from starling.cluster.commands.hashes.expiry import EACH, FIELDS, end_of_field, named_fields, set_ends
from starling.cluster.commands.hashes.fields import end_of
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError, c_string
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.resp.types import Reply

_TIMES: Final = (
    "EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time"
    " | PXAT unix-time-milliseconds:unix-time"
)


@command("HGETDEL", f"key {FIELDS}", group="hash", since="8.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE", complexity=EACH)  # fmt: skip
def hgetdel(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Returns the values of fields of a hash and removes the fields, and the hash with its last one."""
    value = ctx.db.typed_for_write(key, Hash)
    fields = named_fields(words)
    if value is None:
        return [None] * len(fields)
    found: list[Reply] = []
    gone = []
    for field in fields:
        found.append(value.get(field))
        if value.delete(field):
            gone.append(field)
    if gone:
        removed(ctx, key, b"hdel", len(gone), value)
        ctx.propagate_instead([[b"HDEL", key, *gone]])
    return found


@command("HGETEX", f"key expiration=[{_TIMES} | PERSIST] {FIELDS}", group="hash", since="8.0.0",
         flags="WRITE FAST", keys="RW ACCESS UPDATE # It may change when fields expire",
         complexity=EACH)  # fmt: skip
def hgetex(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Returns the values of fields of a hash and may change when the fields expire."""
    value = ctx.db.typed_for_write(key, Hash)
    option, at_ms = words[0].upper(), 0
    if option in TIME_UNITS:
        at_ms = _end(ctx, option, words[1], "hgetex")
    fields = named_fields(words[2 if option in TIME_UNITS else option == b"PERSIST" :])
    if value is None:
        return [None] * len(fields)
    found: list[Reply] = [value.get(field) for field in fields]
    if option in TIME_UNITS:
        _, instead = set_ends(ctx, key, value, fields, at_ms)
        if instead:
            ctx.propagate_instead([instead])
    elif option == b"PERSIST" and isinstance(value, ExpiringHash):
        changed = [field for field in fields if value.persist(field)]
        if changed:
            ctx.changed(key, b"hpersist")
            ctx.propagate_instead([[b"HPERSIST", key, b"FIELDS", b"%d" % len(changed), *changed]])
    return found


@command("HSETEX",
         f"key condition=[FNX | FXX] expiration=[{_TIMES} | KEEPTTL]"
         " FIELDS {numfields:integer data={field value}+}",
         group="hash", since="8.0.0", flags="WRITE DENYOOM FAST", keys="RW UPDATE",
         complexity=EACH)  # fmt: skip
def hsetex(ctx: Context, key: bytes, *words: bytes) -> Reply:
    """Sets fields of a hash and when they expire, if all or none of them exist."""
    options = _options(ctx, words)
    value = ctx.db.typed_for_write(key, Hash)
    fields = options.data[::2]
    wants = options.condition == b"FXX"
    if options.condition and any((value is not None and field in value) != wants for field in fields):
        return 0
    value = ctx.db.typed_or_new(key, Hash)
    put = value.set_keep_ttl if options.expiry == b"KEEPTTL" else value.set
    for field, text in zip(fields, options.data[1::2], strict=True):
        put(field, text, ctx.server.options)
    ctx.changed(key, b"hset", len(fields))
    instead = [[b"HSET", key, *options.data]]
    if options.expiry in TIME_UNITS:
        instead.append(set_ends(ctx, key, value, fields, options.at_ms)[1])
    elif options.expiry:
        for field in dict.fromkeys(fields):
            instead += end_of(key, value, field)
    ctx.propagate_instead(instead)
    return 1


@dataclass(slots=True)
class _Options:
    """`expiry` is EX, PX, EXAT, PXAT, KEEPTTL or empty; `data` are fields and values in turn."""

    condition: bytes = b""
    expiry: bytes = b""
    at_ms: int = 0
    data: Sequence[bytes] = ()


def _options(ctx: Context, words: Sequence[bytes]) -> _Options:
    """Raises CommandError."""
    options = _Options()
    at = 0
    while words[at].upper() != b"FIELDS":
        name = words[at].upper()
        if name in (b"FNX", b"FXX"):
            if options.condition:
                raise CommandError("ERR Only one of FXX or FNX arguments can be specified")
            options.condition = name
        elif name in TIME_UNITS or name == b"KEEPTTL":
            if options.expiry:
                raise CommandError("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
            options.expiry = name
            if name in TIME_UNITS:
                at += 1
                if at == len(words):
                    raise CommandError("ERR missing expire time")
                options.at_ms = _end(ctx, name, words[at], "hsetex")
        else:
            raise CommandError(b"ERR unknown argument: " + c_string(words[at]))
        at += 1
        if at == len(words):
            raise CommandError("ERR missing FIELDS argument")
    options.data = words[at + 2 :]
    if at + 1 == len(words):
        raise wrong_arity("hsetex")
    size = integer_between(words[at + 1], 1, INT64_MAX, "ERR invalid number of fields")
    if len(options.data) != 2 * size:
        raise wrong_arity("hsetex")
    return options


def _end(ctx: Context, unit: bytes, time: bytes, name: str) -> int:
    unit_ms, relative = TIME_UNITS[unit]
    return end_of_field(ctx, time, name, unit_ms=unit_ms, relative=relative)
