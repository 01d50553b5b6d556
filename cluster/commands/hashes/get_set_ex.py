"""HGETDEL, HGETEX and HSETEX: read or set hash fields, and delete or expire them in the same command.

Source: https://redis.io/docs/latest/commands/hsetex/, hgetex/ and hgetdel/
"""

from __future__ import annotations

from typing import Final

from starling.cluster.commands.collections import report_removed, wrong_arity
from starling.cluster.commands.hashes.expiry import (
    FIELDS,
    PER_FIELD,
    fields_last,
    parse_field_expiry,
    parse_fields,
    set_field_expiries,
)
from starling.cluster.commands.hashes.fields import expiry_commands
from starling.cluster.commands.tokens import int64, is_option
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError, c_string
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.hash import Hash
from starling.cluster.store.values.integers import integer_text
from starling.protocol.resp.types import Reply

_BAD_COUNT: Final = "ERR invalid number of fields"
_TIMES: Final = (
    "EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time"
    " | PXAT unix-time-milliseconds:unix-time"
)


@command("HGETDEL", f"key {FIELDS}", group="hash", since="8.0.0", flags="WRITE FAST",
         keys="RW ACCESS DELETE", complexity=PER_FIELD)  # fmt: skip
def hgetdel(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Returns the values of hash fields and deletes them, and the key if no fields remain."""
    return _get_and_delete(ctx, key)


def _get_and_delete(ctx: Context, key: bytes) -> Reply:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    fields = parse_fields(ctx.argv, 2)
    if value is None:
        return [None] * len(fields)
    deleted, out = [], ctx.reply()
    out.array(len(fields))
    for field in fields:
        position = value.locate(field)
        if position < 0:
            out.null()
        else:
            out.bulk(value.value_at(position))
            value.delete_at(position)
            deleted.append(field)
    if deleted:
        report_removed(ctx, key, b"hdel", len(deleted), value)
        if ctx.propagates():
            ctx.propagate_as([b"HDEL", key, *deleted])
    return out.finish()


@command("HGETEX", f"key expiration=[{_TIMES} | PERSIST] {FIELDS}", group="hash", since="8.0.0",
         flags="WRITE FAST", keys="RW ACCESS UPDATE # May change the expiry of fields",
         complexity=PER_FIELD)  # fmt: skip
def hgetex(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Returns the values of hash fields and optionally changes their expiry."""
    return _get_and_expire(ctx, key)


def _get_and_expire(ctx: Context, key: bytes) -> Reply:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    argv = fields_last(ctx.argv, 2, 1)
    expires, persists = _is_time_unit(argv[2]), is_option(argv[2], b"persist")
    at_ms = _parse_expiry(ctx, argv[2], argv[3], "hgetex") if expires else 0
    fields = parse_fields(argv, 4 if expires else 3 if persists else 2)
    if value is None:
        return [None] * len(fields)
    out = ctx.reply()
    out.array(len(fields))
    if expires and at_ms <= ctx.clock.now_ms and ctx.db.deletes_expired:
        seen = set()
        for field in fields:  # The fields get deleted, so a repeated one reads as missing.
            if field in seen:
                out.null()
            else:
                seen.add(field)
                value.write_value(out, field)
    else:
        for field in fields:
            value.write_value(out, field)
    if expires:
        propagated = set_field_expiries(ctx, key, value, fields, at_ms)
        if propagated is not None:
            ctx.propagate_as(propagated)
    elif persists and isinstance(value, ExpiringHash):
        changed = [field for field in fields if value.persist(field)]
        if changed:
            ctx.changed(key, b"hpersist")
            ctx.propagate_as([b"HPERSIST", key, b"FIELDS", integer_text(len(changed)), *changed])
    return out.finish()


@command("HSETEX",
         f"key key-condition=[NX | XX] condition=[FNX | FXX] expiration=[{_TIMES} | KEEPTTL]"
         " FIELDS {numfields:integer data={field value}+}",
         group="hash", since="8.0.0", flags="WRITE DENYOOM FAST", keys="RW UPDATE",
         complexity=PER_FIELD)  # fmt: skip
def hsetex(ctx: Context, key: bytes, *_args: bytes) -> Reply:
    """Sets hash fields and their expiry, optionally only if all or none of them exist."""
    return _set_and_expire(ctx, key, _parse_options(ctx, fields_last(ctx.argv, 2, 2)))


def _set_and_expire(ctx: Context, key: bytes, options: _SetOptions) -> int:
    value = ctx.db.hash_for(key, ctx.argv, writes=True)
    if options.needs_key if value is None else options.needs_no_key:
        return 0
    data = options.data
    fields = data[::2]
    if options.needs_fields or options.needs_no_fields:
        for field in fields:
            if (value is not None and value.locate(field) >= 0) != options.needs_fields:
                return 0
    if value is None:
        value = ctx.db.typed_or_new(key, Hash)
    limits = ctx.server.options
    for pos in range(0, len(data), 2):
        if options.expires or options.keeps_ttl:
            value.store(data[pos], data[pos + 1], limits)
        else:
            value.set(data[pos], data[pos + 1], limits)
    ctx.changed(key, b"hset", len(fields))
    expiry = set_field_expiries(ctx, key, value, fields, options.at_ms) if options.expires else None
    if ctx.propagates():
        propagated = [[b"HSET", key, *data]]
        if expiry is not None:
            propagated.append(expiry)
        elif options.keeps_ttl:
            for field in dict.fromkeys(fields):
                propagated += expiry_commands(key, value, field)
        ctx.propagate_instead(propagated)
    return 1


class _SetOptions:
    """HSETEX's options. `data` alternates fields and values."""

    def __init__(self) -> None:
        self.needs_key = self.needs_no_key = self.needs_fields = self.needs_no_fields = False
        self.expires = self.keeps_ttl = False
        self.at_ms = 0
        self.data: list[bytes] = []


def _parse_options(ctx: Context, argv: list[bytes]) -> _SetOptions:
    """Parses an HSETEX request. Raises CommandError."""
    options, pos = _SetOptions(), 2
    while not is_option(argv[pos], b"fields"):
        name = argv[pos]
        if _is_time_unit(name) or is_option(name, b"keepttl"):
            if options.expires or options.keeps_ttl:
                raise CommandError("ERR Only one of EX, PX, EXAT, PXAT or KEEPTTL arguments can be specified")
            options.keeps_ttl = is_option(name, b"keepttl")
            if not options.keeps_ttl:
                pos += 1
                if pos == len(argv):
                    raise CommandError("ERR missing expire time")
                options.expires, options.at_ms = True, _parse_expiry(ctx, name, argv[pos], "hsetex")
        elif is_option(name, b"fnx") or is_option(name, b"fxx"):
            if options.needs_fields or options.needs_no_fields:
                raise CommandError("ERR Only one of FXX or FNX arguments can be specified")
            options.needs_fields = is_option(name, b"fxx")
            options.needs_no_fields = not options.needs_fields
        elif is_option(name, b"nx") or is_option(name, b"xx"):  # Valkey's conditions on the key
            options.needs_key |= is_option(name, b"xx")
            options.needs_no_key |= is_option(name, b"nx")
            if options.needs_key and options.needs_no_key:
                raise CommandError(SYNTAX)
        else:
            raise CommandError(b"ERR unknown argument: " + c_string(name))
        pos += 1
        if pos == len(argv):
            raise CommandError("ERR missing FIELDS argument")
    if pos + 1 == len(argv):
        raise wrong_arity("hsetex")
    size = int64(argv[pos + 1], _BAD_COUNT)
    if size < 1:
        raise CommandError(_BAD_COUNT)
    options.data = argv[pos + 2 :]
    if len(options.data) % 2 or len(options.data) // 2 != size:
        raise wrong_arity("hsetex")
    return options


def _is_time_unit(arg: bytes) -> bool:
    return (
        is_option(arg, b"ex") or is_option(arg, b"px") or is_option(arg, b"exat") or is_option(arg, b"pxat")
    )


def _parse_expiry(ctx: Context, unit: bytes, time: bytes, name: str) -> int:
    unit_ms = 1000 if is_option(unit, b"ex") or is_option(unit, b"exat") else 1
    return parse_field_expiry(ctx, time, name, unit_ms, is_option(unit, b"ex") or is_option(unit, b"px"))
