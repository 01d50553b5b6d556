"""Commands on keys of any type: DEL, EXISTS, TOUCH, TYPE, RENAME, COPY and MOVE."""

from __future__ import annotations

from starling.cluster.commands.links import rename_links
from starling.cluster.commands.overwrites import notify_overwrite, overwritten_type
from starling.cluster.commands.tokens import is_option
from starling.cluster.server.context import Context
from starling.cluster.server.selection import check_same_kind, database, database_index, use_other_database
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, SYNTAX, CommandError
from starling.cluster.store.key_entry import INITIAL_FREQUENCY, KeyEntry, expiry_of, string_size, value_in
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.expiring_hash import ExpiringHash
from starling.cluster.store.values.string import FloatResult, UnsharedInteger, is_integer
from starling.cluster.store.values.types import TYPE_NAMES, Value, type_name
from starling.protocol.resp.types import OK, Reply, Status
from starling.protocol.value_types import DeclaredValue

SAME_OBJECT = "ERR source and destination objects are the same"

EACH_SHARD = ("request_policy:multi_shard", "response_policy:agg_sum")

_TYPE_REPLIES = {name: Status(name) for name in (*TYPE_NAMES, b"none")}


def lookup_no_touch(ctx: Context, key: bytes, notifies: bool = True) -> KeyEntry | None:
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


def type_of(entry: KeyEntry) -> bytes:
    """Returns the name that TYPE reports for a key, without copying a string value."""
    return b"string" if string_size(entry) >= 0 else type_name(value_in(entry))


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
    return _delete(ctx, keys)


def _delete(ctx: Context, keys: tuple[bytes, ...]) -> int:
    removed = 0
    for key in keys:
        if ctx.db.delete(key):
            ctx.changed(key, b"del")
            removed += 1
    if removed:
        ctx.count_deletions(removed)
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
    return _delete(ctx, keys)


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
    return _count_existing(ctx, keys, touches=False)


def _count_existing(ctx: Context, keys: tuple[bytes, ...], touches: bool) -> int:
    found = 0
    for key in keys:
        found += (ctx.db.entry(key) if touches else lookup_no_touch(ctx, key)) is not None
    return found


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
    return _count_existing(ctx, keys, touches=True)


@command("TYPE", "key", group="generic", since="1.0.0", flags="READONLY FAST", keys="RO")
def type_(ctx: Context, key: bytes) -> Reply:
    """Returns the type of a key's value."""
    entry = lookup_no_touch(ctx, key)
    name = b"none" if entry is None else type_of(entry)
    reply = _TYPE_REPLIES.get(name)
    return Status(name) if reply is None else reply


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
    return _renamenx(ctx, key, new)


def _renamenx(ctx: Context, key: bytes, new: bytes) -> int:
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
    database, keeping its value, expiry, access time, LFU counter and hash field expiries.
    """
    put_new(target, key, value_in(entry), expiry_of(entry))
    if not target.touches:
        target.set_access(key, entry.access_ms)
    if entry.frequency != INITIAL_FREQUENCY:
        target.set_frequency(key, entry.frequency)


def put_new(target: Keyspace, key: bytes, value: Value, expire_ms: int) -> None:
    """Stores a whole value under a key that does not exist, and schedules the expiry of its hash fields."""
    target.put(key, value, expire_ms)
    if type(value) is ExpiringHash:
        target.track_field_expiry(key, value, is_new=True)


def _rename(ctx: Context, key: bytes, entry: KeyEntry, new: bytes) -> None:
    value = value_in(entry)
    if isinstance(value, DeclaredValue):
        rename_links(ctx, value, key, new)
    old_type = overwritten_type(ctx, ctx.db, new)
    ctx.db.delete(key)
    ctx.db.delete(new)
    _put_moved(ctx.db, new, entry)
    ctx.changed(key, b"rename_from")
    ctx.changed(new, b"rename_to", 0)
    if old_type is not None:
        notify_overwrite(ctx, ctx.db, new, old_type)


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
    return _copy(ctx, key, new, args)


def _copy(ctx: Context, key: bytes, new: bytes, args: tuple[bytes, ...]) -> int:
    target, replace = _copy_options(ctx, args) if args else (ctx.db, False)
    if target is ctx.db and key == new:
        raise CommandError(SAME_OBJECT)
    entry = ctx.db.entry(key)
    if entry is None or (not replace and target.lookup_for_write(new) is not None):
        return 0
    duplicate = _duplicate(value_in(entry))
    if isinstance(duplicate, DeclaredValue):
        duplicate.drop_links()  # A copy in another database may have the same name.
        duplicate.set_key(new, keeps_links=False)
    old_type = overwritten_type(ctx, target, new)
    target.delete(new)
    put_new(target, new, duplicate, expiry_of(entry))
    ctx.changed(new, b"copy_to", 1, target)
    if old_type is not None:
        notify_overwrite(ctx, target, new, old_type)
    return 1


def _copy_options(ctx: Context, args: tuple[bytes, ...]) -> tuple[Keyspace, bool]:
    target, replace = ctx.db, False
    rest = iter(args)
    for arg in rest:
        index = next(rest, None) if is_option(arg, b"db") else None
        if is_option(arg, b"replace"):
            replace = True
        elif index is not None:
            number = database_index(index)
            if 0 < number < max(ctx.server.options.databases, len(ctx.server.databases)):
                use_other_database(ctx, "Copying to another database")
            target = database(ctx, number)
            check_same_kind(ctx, number, "COPY")
        else:
            raise CommandError(SYNTAX)
    return target, replace


def _duplicate(value: Value) -> Value:
    """Returns a copy of a value that shares no mutable state with the original."""
    if not isinstance(value, bytes):
        return value.copy()
    return UnsharedInteger(value) if type(value) is not FloatResult and is_integer(value) else value


@command(
    "MOVE", "key db:integer", group="generic", since="1.0.0", flags="WRITE FAST", keys="RW ACCESS UPDATE"
)
def move(ctx: Context, key: bytes, index: bytes) -> Reply:
    """Moves a key to another database."""
    return _move(ctx, key, index)


def _move(ctx: Context, key: bytes, index: bytes) -> int:
    use_other_database(ctx, "MOVE")
    target = database(ctx, database_index(index))
    check_same_kind(ctx, target.index, "MOVE")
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
