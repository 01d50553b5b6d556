"""Commands on keys of any type: DEL, EXISTS, TOUCH, TYPE, RENAME, COPY and MOVE."""

from __future__ import annotations

from starling.cluster.commands.arguments import integer
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, NOT_AN_INTEGER, SYNTAX, CommandError
from starling.cluster.store.keyspace import Keyspace, Value, type_name
from starling.cluster.store.table import KeyEntry
from starling.cluster.store.values.string import UnsharedInteger, string_encoding
from starling.protocol.resp.types import OK, Reply, Status

SAME_OBJECT = "ERR source and destination objects are the same"
DB_OUT_OF_RANGE = "ERR DB index is out of range"
INDEX_OUT_OF_RANGE = "ERR value is out of range, value must between -2147483648 and 2147483647"

EACH_SHARD = ("request_policy:multi_shard", "response_policy:agg_sum")


def lookup_no_touch(ctx: Context, key: bytes, *, notifies: bool = True) -> KeyEntry | None:
    """Looks up a key and counts a keyspace hit or miss, without updating its LRU or LFU data.

    If `notifies` is set, a miss also fires the keymiss keyspace event.
    """
    entry = ctx.db.peek(key)
    if entry is None and notifies:
        ctx.db.record_miss(key)
    elif entry is None:
        ctx.db.misses += 1
    else:
        ctx.db.hits += 1
    return entry


def database_index(text: bytes, message: str = "") -> int:
    """Parses a database index without checking that the database exists.

    Raises CommandError(message). Without `message`, it uses Redis's errors for a non-integer and for a value
    beyond 32 bits.
    """
    index = integer(text, message or NOT_AN_INTEGER)
    if not -(1 << 31) <= index < 1 << 31:
        raise CommandError(message or INDEX_OUT_OF_RANGE)
    return index


def database(ctx: Context, index: int) -> Keyspace:
    """Returns the database with this index. Raises CommandError if there is none."""
    if not 0 <= index < len(ctx.server.databases):
        raise CommandError(DB_OUT_OF_RANGE)
    return ctx.server.databases[index]


@command(
    "DEL",
    "key+",
    group="generic",
    since="1.0.0",
    flags="WRITE",
    keys="RM DELETE",
    tips=EACH_SHARD,
    complexity="O(N) where N is the number of keys plus the elements of their collections.",
)
def del_(ctx: Context, *keys: bytes) -> Reply:
    """Removes keys."""
    removed = 0
    for key in keys:
        if ctx.db.delete(key):
            ctx.changed(key, b"del")
            removed += 1
    return removed


@command(
    "UNLINK",
    "key+",
    group="generic",
    since="4.0.0",
    flags="WRITE FAST",
    keys="RM DELETE",
    tips=EACH_SHARD,
    complexity="O(1) for each key.",
)
def unlink(ctx: Context, *keys: bytes) -> Reply:
    """Removes keys and frees their memory lazily."""
    return del_(ctx, *keys)


@command(
    "EXISTS",
    "key+",
    group="generic",
    since="1.0.0",
    flags="READONLY FAST",
    keys="RO",
    tips=EACH_SHARD,
    complexity="O(N) where N is the number of keys.",
    history=(("3.0.3", "Accepts several keys."),),
)
def exists(ctx: Context, *keys: bytes) -> Reply:
    """Counts how many of the keys exist; a key given twice counts twice."""
    return sum(lookup_no_touch(ctx, key) is not None for key in keys)


@command(
    "TOUCH",
    "key+",
    group="generic",
    since="3.2.1",
    flags="READONLY FAST",
    keys="RO",
    tips=EACH_SHARD,
    complexity="O(N) where N is the number of keys.",
)
def touch(ctx: Context, *keys: bytes) -> Reply:
    """Updates the access time of keys and counts how many exist."""
    return sum(ctx.db.entry(key) is not None for key in keys)


@command("TYPE", "key", group="generic", since="1.0.0", flags="READONLY FAST", keys="RO")
def type_(ctx: Context, key: bytes) -> Reply:
    """Returns the type of a key's value."""
    entry = lookup_no_touch(ctx, key)
    return Status(type_name(entry.value) if entry else b"none")


@command(
    "RENAME",
    "key newkey",
    group="generic",
    since="1.0.0",
    flags="WRITE",
    keys="RW ACCESS DELETE; OW UPDATE",
)
def rename(ctx: Context, key: bytes, new: bytes) -> Reply:
    """Renames a key, overwriting the destination."""
    entry = _source(ctx, key)
    if key != new:
        _rename(ctx, key, entry, new)
    return OK


@command(
    "RENAMENX",
    "key newkey",
    group="generic",
    since="1.0.0",
    flags="WRITE FAST",
    keys="RW ACCESS DELETE; OW INSERT",
    history=(("3.2.0", "Renaming a key to itself is no longer an error."),),
)
def renamenx(ctx: Context, key: bytes, new: bytes) -> Reply:
    """Renames a key unless the destination exists."""
    entry = _source(ctx, key)
    if ctx.db.lookup_for_write(new) is not None:
        return 0
    _rename(ctx, key, entry, new)
    return 1


def _source(ctx: Context, key: bytes) -> KeyEntry:
    entry = ctx.db.lookup_for_write(key)
    if entry is None:
        raise CommandError(NO_SUCH_KEY)
    return entry


def _put_moved(target: Keyspace, key: bytes, entry: KeyEntry) -> None:
    """Finishes RENAME or MOVE: stores the record removed from the old key under `key` in the `target`
    database, keeping its value, expiry, LFU counter and hash field expiries.
    """
    target.put(key, entry.value, entry.expire_ms)
    target.set_frequency(key, entry.frequency)
    target.track_field_expiry(key, entry.value, is_new=True)


def _rename(ctx: Context, key: bytes, entry: KeyEntry, new: bytes) -> None:
    ctx.db.delete(key)
    ctx.db.delete(new)
    _put_moved(ctx.db, new, entry)
    ctx.changed(key, b"rename_from")
    ctx.changed(new, b"rename_to", 0)


@command(
    "COPY",
    "source:key destination:key [DB destination-db:integer] [REPLACE]",
    group="generic",
    since="6.2.0",
    flags="WRITE DENYOOM",
    keys="RO ACCESS; OW UPDATE",
    complexity="O(N) where N is the number of members of a collection; O(1) for a string.",
)
def copy(ctx: Context, key: bytes, new: bytes, *args: bytes) -> Reply:
    """Copies a key's value and expiry to another key."""
    target, replace = _copy_options(ctx, args)
    if target is ctx.db and key == new:
        raise CommandError(SAME_OBJECT)
    entry = ctx.db.entry(key)
    if entry is None or (not replace and target.lookup_for_write(new) is not None):
        return 0
    duplicate = _duplicate(entry.value)
    target.delete(new)
    target.put(new, duplicate, entry.expire_ms)
    target.track_field_expiry(new, duplicate, is_new=True)
    ctx.changed(new, b"copy_to", database=target)
    return 1


def _copy_options(ctx: Context, args: tuple[bytes, ...]) -> tuple[Keyspace, bool]:
    target, replace = ctx.db, False
    rest = iter(args)
    for arg in rest:
        name = arg.upper()
        index = next(rest, None) if name == b"DB" else None
        if name == b"REPLACE":
            replace = True
        elif index is not None:
            number = database_index(index)
            if ctx.server.core is not None and 0 < number < ctx.server.options.databases:
                raise CommandError("ERR Copying to another database is not allowed in cluster mode")
            target = database(ctx, number)
        else:
            raise CommandError(SYNTAX)
    return target, replace


def _duplicate(value: Value) -> Value:
    """Returns a copy of a value that shares no mutable state with the original."""
    if not isinstance(value, bytes):
        return value.copy()
    return UnsharedInteger(value) if string_encoding(value) == "int" else value


@command(
    "MOVE", "key db:integer", group="generic", since="1.0.0", flags="WRITE FAST", keys="RW ACCESS UPDATE"
)
def move(ctx: Context, key: bytes, index: bytes) -> Reply:
    """Moves a key to another database."""
    if ctx.server.core is not None:
        raise CommandError("ERR MOVE is not allowed in cluster mode")
    target = database(ctx, database_index(index))
    if target is ctx.db:
        raise CommandError(SAME_OBJECT)
    entry = ctx.db.lookup_for_write(key)
    if entry is None or target.lookup_for_write(key) is not None:
        return 0
    ctx.db.delete(key)
    _put_moved(target, key, entry)
    ctx.changed(key, b"move_from")
    ctx.changed(key, b"move_to", 0, target)
    return 1
