"""The basic string commands: GET, SET, their variants, APPEND and SETRANGE."""

from __future__ import annotations

from starling.cluster.commands.expirations import (
    COMPARISONS,
    SECOND_MS,
    StringOptions,
    expires_now,
    getex_options,
    parse_set_expiry,
    set_options,
)
from starling.cluster.commands.overwrites import overwrite
from starling.cluster.commands.strings.comparisons import compare
from starling.cluster.commands.tokens import int64, int64_between
from starling.cluster.server.context import Context
from starling.cluster.session.session import Kind
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, WRONG_TYPE, CommandError
from starling.cluster.store.key_entry import KeyEntry, expiry_of, string_size, value_in
from starling.cluster.store.prefetch import prefetch_next
from starling.cluster.store.string_edits import write_in_place
from starling.cluster.store.values.bits import padded
from starling.cluster.store.values.string import EMBEDDED_BYTES_MAX
from starling.protocol.resp.large_bulks import LARGE_BYTES
from starling.protocol.resp.primitives import decimal
from starling.protocol.resp.types import OK, Reply

TOO_LONG = "ERR string exceeds maximum allowed size (proto-max-bulk-len)"

EACH_SHARD = ("request_policy:multi_shard",)
_PAIRS_MAX = (1 << 31) - 1
_COPIED_BYTES_MAX = 512
"""Up to this size APPEND makes a new string, which takes less memory than a bytearray."""
_ALLOCATION_BYTES_MAX = 1 << 62
"""No machine has more memory, and near 2**63 Python raises OverflowError instead of MemoryError."""
_EMPTY_BUFFER = bytearray()
_READS = frozenset((b"GET", *COMPARISONS))


# Reading


@command("GET", "key", group="string", since="1.0.0", flags="READONLY FAST", keys="RO ACCESS")
def get(ctx: Context, key: bytes) -> Reply:
    """Returns the string value of a key."""
    return _get(ctx, key)


def _get(ctx: Context, key: bytes) -> bytes | None:
    value = ctx.db.get(key)
    if value is None or type(value) is bytes:
        return value
    if isinstance(value, (bytes, bytearray)):
        return _immutable(ctx, key, value)
    raise CommandError(WRONG_TYPE)


def _immutable(ctx: Context, key: bytes, value: bytes | bytearray) -> bytes:
    """Copies a string that was changed in place. A large copy replaces it, so that slow readers share one.

    That is not done for a script or a custom command, which may still hold the bytearray.
    """
    copy = bytes(value)
    if len(copy) >= LARGE_BYTES and ctx.session is ctx.client:
        ctx.db.replace_value(key, copy)
    return copy


@command(
    "MGET",
    "key+",
    group="string",
    since="1.0.0",
    flags="READONLY FAST",
    keys="RO ACCESS",
    tips=EACH_SHARD,
    complexity="O(N) where N is the number of keys.",
)
def mget(ctx: Context, *keys: bytes) -> Reply:
    """Returns the string values of several keys."""
    return _mget(ctx, keys)


def _mget(ctx: Context, keys: tuple[bytes, ...]) -> Reply:
    values: list[Reply] = []
    for index, key in enumerate(keys):
        prefetch_next(ctx.db.slots, keys, index)
        value = ctx.db.get(key)
        if type(value) is bytes:
            values.append(value)
        else:
            values.append(_immutable(ctx, key, value) if isinstance(value, (bytes, bytearray)) else None)
    return values


@command("STRLEN", "key", group="string", since="2.2.0", flags="READONLY FAST", keys="RO")
def strlen(ctx: Context, key: bytes) -> Reply:
    """Returns the length of a string value."""
    return _strlen(ctx, key)


def _strlen(ctx: Context, key: bytes) -> int:
    return _size(ctx.db.entry(key))


@command(
    "GETRANGE",
    "key start:integer end:integer",
    group="string",
    since="2.4.0",
    flags="READONLY",
    keys="RO ACCESS",
    complexity="O(N) where N is the length of the result.",
)
def getrange(ctx: Context, key: bytes, start_text: bytes, end_text: bytes) -> Reply:
    """Returns part of a string value, by offsets."""
    return _getrange(ctx, key, start_text, end_text)


def _getrange(ctx: Context, key: bytes, start_text: bytes, end_text: bytes) -> bytes:
    start = int64(start_text)
    end = int64(end_text)
    value = ctx.db.string(key)
    if not value or (start < 0 and end < 0 and start > end):
        return b""
    size = len(value)
    start = max(0, start + size if start < 0 else start)
    end = max(0, end + size if end < 0 else min(end, size))
    part = value[start : end + 1]
    return part if type(part) is bytes else bytes(part)


@command(
    "SUBSTR",
    "key start:integer end:integer",
    group="string",
    since="1.0.0",
    flags="READONLY",
    keys="RO ACCESS",
    doc_flags=("deprecated",),
    deprecated_since="2.0.0",
    replaced_by="`GETRANGE`",
    complexity="O(N) where N is the length of the result.",
)
def substr(ctx: Context, key: bytes, start_text: bytes, end_text: bytes) -> Reply:
    """Returns part of a string value, by offsets."""
    return _getrange(ctx, key, start_text, end_text)


# Setting


@command(
    "SET",
    "key value condition=[NX | XX | IFEQ ifeq-value | IFNE ifne-value | IFDEQ ifdeq-digest"
    " | IFDNE ifdne-digest] [GET] expiration=[EX seconds:integer | PX milliseconds:integer"
    " | EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time | KEEPTTL]",
    group="string",
    since="1.0.0",
    flags="WRITE DENYOOM",
    keys="RW ACCESS UPDATE VARIABLE_FLAGS # With the GET option it reads the key as well",
    key_flags=lambda argv: (
        "RW ACCESS UPDATE" if _READS.intersection(map(bytes.upper, argv[3:])) else "OW UPDATE"
    ),
    history=(
        ("2.6.12", "Accepts EX, PX, NX and XX."),
        ("6.0.0", "Accepts KEEPTTL."),
        ("6.2.0", "Accepts GET, EXAT and PXAT."),
        ("7.0.0", "NX and GET can be combined."),
        ("8.4.0", "Accepts IFEQ, IFNE, IFDEQ and IFDNE."),
    ),
)
def set_(ctx: Context, key: bytes, value: bytes, *args: bytes) -> Reply:
    """Sets a key to a string value, replacing any previous value."""
    if not args:
        _store(ctx, key, value)
        return OK
    return _set_with_options(ctx, key, value, args)


def _set_with_options(ctx: Context, key: bytes, value: bytes, args: tuple[bytes, ...]) -> Reply:
    options = set_options(args)
    expire_ms = options.expire_ms(ctx, "set")
    old = _get(ctx, key) if options.get else None
    is_conditional = options.nx or options.xx or options.comparison is not None
    if is_conditional and not _may_set(options, ctx.db.peek(key)):
        ctx.db.lookup_for_write(key)  # a failed condition still updates the key's LRU or LFU data
        return old
    if expire_ms and expires_now(ctx, expire_ms):
        if ctx.db.peek(key) is not None:
            ctx.remove(key)
        return old if options.get else OK
    _store(ctx, key, value, _expiry(ctx.db.peek(key)) if options.keep else expire_ms)
    if expire_ms:
        ctx.changed(key, b"expire", 0)
    if ctx.propagates():
        _propagate_set(ctx, options, expire_ms)
    return old if options.get else OK


def _propagate_set(ctx: Context, options: StringOptions, expire_ms: int) -> None:
    """Rewrites a SET that has a relative time, a comparison or GET."""
    key, value = ctx.argv[1], ctx.argv[2]
    compares = options.comparison is not None
    if expire_ms and (compares or options.relative or options.unit_ms != 1):
        ctx.propagate_as(set_command(key, value, expire_ms))
    elif compares:
        ctx.propagate_as([b"SET", key, value, b"KEEPTTL"] if options.keep else [b"SET", key, value])
    elif options.get:
        ctx.propagate_as(ctx.argv[:3] + [arg for arg in ctx.argv[3:] if arg.upper() != b"GET"])


def set_command(key: bytes, value: bytes, expire_ms: int) -> list[bytes]:
    """Returns the SET that gives a replica this value and expiry (0 for none)."""
    return [b"SET", key, value, b"PXAT", decimal(expire_ms)] if expire_ms else [b"SET", key, value]


def _may_set(options: StringOptions, entry: KeyEntry | None) -> bool:
    """Returns whether SET's condition (NX, XX, IFEQ, IFNE, IFDEQ or IFDNE) allows the write. Raises
    CommandError if it has to compare a value that is not a string.
    """
    if options.comparison is None or options.compared is None:
        return not options.xx if entry is None else not options.nx
    if entry is None:
        return options.comparison in (b"IFNE", b"IFDNE")
    return compare(options.comparison, options.compared, _string(entry))


@command(
    "SETNX",
    "key value",
    group="string",
    since="1.0.0",
    flags="WRITE DENYOOM FAST",
    keys="OW INSERT",
    doc_flags=("deprecated",),
    deprecated_since="2.6.12",
    replaced_by="`SET` with the `NX` argument",
)
def setnx(ctx: Context, key: bytes, value: bytes) -> Reply:
    """Sets the string value of a key unless the key exists."""
    return _setnx(ctx, key, value)


def _setnx(ctx: Context, key: bytes, value: bytes) -> int:
    if ctx.db.lookup_for_write(key) is not None:
        return 0
    _store(ctx, key, value)
    return 1


@command(
    "SETEX",
    "key seconds:integer value",
    group="string",
    since="2.0.0",
    flags="WRITE DENYOOM",
    keys="OW UPDATE",
    doc_flags=("deprecated",),
    deprecated_since="2.6.12",
    replaced_by="`SET` with the `EX` argument",
)
def setex(ctx: Context, key: bytes, seconds: bytes, value: bytes) -> Reply:
    """Sets the string value of a key and its time to live in seconds."""
    return _set_with_ttl(ctx, key, value, parse_set_expiry(ctx, seconds, "setex", SECOND_MS, relative=True))


@command(
    "PSETEX",
    "key milliseconds:integer value",
    group="string",
    since="2.6.0",
    flags="WRITE DENYOOM",
    keys="OW UPDATE",
    doc_flags=("deprecated",),
    deprecated_since="2.6.12",
    replaced_by="`SET` with the `PX` argument",
)
def psetex(ctx: Context, key: bytes, milliseconds: bytes, value: bytes) -> Reply:
    """Sets the string value of a key and its time to live in milliseconds."""
    return _set_with_ttl(ctx, key, value, parse_set_expiry(ctx, milliseconds, "psetex", 1, relative=True))


@command(
    "GETSET",
    "key value",
    group="string",
    since="1.0.0",
    flags="WRITE DENYOOM FAST",
    keys="RW ACCESS UPDATE",
    doc_flags=("deprecated",),
    deprecated_since="6.2.0",
    replaced_by="`SET` with the `!GET` argument",
)
def getset(ctx: Context, key: bytes, value: bytes) -> Reply:
    """Sets a key to a string value and returns the previous value."""
    return _getset(ctx, key, value)


def _getset(ctx: Context, key: bytes, value: bytes) -> bytes | None:
    old = _get(ctx, key)
    _store(ctx, key, value)
    if ctx.propagates():
        ctx.propagate_as([b"SET", key, value])
    return old


@command("GETDEL", "key", group="string", since="6.2.0", flags="WRITE FAST", keys="RW ACCESS DELETE")
def getdel(ctx: Context, key: bytes) -> Reply:
    """Returns the string value of a key and removes the key."""
    return _getdel(ctx, key)


def _getdel(ctx: Context, key: bytes) -> bytes | None:
    value = _get(ctx, key)
    if value is not None:
        ctx.remove(key)
    return value


@command(
    "GETEX",
    "key expiration=[EX seconds:integer | PX milliseconds:integer | EXAT unix-time-seconds:unix-time"
    " | PXAT unix-time-milliseconds:unix-time | PERSIST]",
    group="string",
    since="6.2.0",
    flags="WRITE FAST",
    keys="RW ACCESS UPDATE # May change the TTL",
)
def getex(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Returns the string value of a key and optionally changes its expiry."""
    return _getex(ctx, key, args)


def _getex(ctx: Context, key: bytes, args: tuple[bytes, ...]) -> bytes | None:
    options = getex_options(args)
    value = _get(ctx, key)
    if value is None:
        return None
    expire_ms = options.expire_ms(ctx, "getex")
    if expire_ms and expires_now(ctx, expire_ms):
        ctx.remove(key)
    elif expire_ms:
        ctx.db.set_expire(key, expire_ms)
        ctx.changed(key, b"expire")
        if ctx.propagates():
            ctx.propagate_as([b"PEXPIREAT", key, decimal(expire_ms)])
    elif options.persist and _expiry(ctx.db.peek(key)):
        ctx.db.set_expire(key, 0)
        ctx.changed(key, b"persist")
        ctx.propagate_as([b"PERSIST", key])
    return value


@command(
    "MSET",
    "key_value={key value}+",
    group="string",
    since="1.0.1",
    flags="WRITE DENYOOM",
    keys="OW UPDATE",
    tips=(*EACH_SHARD, "response_policy:all_succeeded"),
    complexity="O(N) where N is the number of keys.",
)
def mset(ctx: Context, *pairs: bytes) -> Reply:
    """Sets the string values of several keys at once."""
    if len(pairs) % 2:
        raise CommandError("ERR wrong number of arguments for 'mset' command")
    _store_all(ctx, pairs)
    return OK


@command(
    "MSETNX",
    "key_value={key value}+",
    group="string",
    since="1.0.1",
    flags="WRITE DENYOOM",
    keys="OW INSERT",
    complexity="O(N) where N is the number of keys.",
)
def msetnx(ctx: Context, *pairs: bytes) -> Reply:
    """Sets the string values of several keys unless any of the keys exists."""
    return _msetnx(ctx, pairs)


def _msetnx(ctx: Context, pairs: tuple[bytes, ...]) -> int:
    if len(pairs) % 2:
        raise CommandError("ERR wrong number of arguments for 'msetnx' command")
    for pos in range(0, len(pairs), 2):
        if ctx.db.lookup_for_write(pairs[pos]) is not None:
            return 0
    _store_all(ctx, pairs)
    return 1


@command(
    "MSETEX",
    "numkeys:integer data={key value}+ condition=[NX | XX] expiration=[EX seconds:integer"
    " | PX milliseconds:integer | EXAT unix-time-seconds:unix-time | PXAT unix-time-milliseconds:unix-time"
    " | KEEPTTL]",
    group="string",
    since="8.4.0",
    flags="WRITE DENYOOM MOVABLEKEYS",
    keys="OW UPDATE @ index:1 keynum:0,1,2",
    tips=(*EACH_SHARD, "response_policy:all_succeeded"),
    complexity="O(N) where N is the number of keys.",
)
def msetex(ctx: Context, numkeys: bytes, *args: bytes) -> Reply:
    """Sets several string keys and their expiry, optionally only if all or none of them exist."""
    return _msetex(ctx, numkeys, args)


def _msetex(ctx: Context, numkeys: bytes, args: tuple[bytes, ...]) -> int:
    size = 2 * int64_between(numkeys, 1, _PAIRS_MAX, "ERR invalid numkeys value")
    if size > len(args):
        raise CommandError("ERR wrong number of key-value pairs")
    options = set_options(args, size)
    if options.get or options.comparison is not None:
        raise CommandError(SYNTAX)
    expire_ms = options.expire_ms(ctx, "msetex")
    for pos in range(0, size, 2):
        if not _may_set(options, ctx.db.lookup_for_write(args[pos])):
            return 0
    propagated = []
    for pos in range(0, size, 2):
        key, value = args[pos], args[pos + 1]
        at_ms = _expiry(ctx.db.lookup_for_write(key)) if options.keep else expire_ms
        _store(ctx, key, value, at_ms)
        if expire_ms:
            ctx.changed(key, b"expire", 0)
        if ctx.propagates():
            propagated.append(set_command(key, value, at_ms))
    if propagated:
        ctx.propagate_instead(propagated)
    return 1


# Changing in place


@command(
    "APPEND",
    "key value",
    group="string",
    since="2.0.0",
    flags="WRITE DENYOOM FAST",
    keys="RW INSERT",
)
def append(ctx: Context, key: bytes, value: bytes) -> Reply:
    """Appends to a string value, creating the key if needed."""
    return _append(ctx, key, value)


def _append(ctx: Context, key: bytes, value: bytes) -> int:
    entry = ctx.db.lookup_for_write(key)
    size = _size(entry) + len(value)
    if entry is None:
        ctx.db.put(key, value)
    else:
        _check_size(ctx, size - len(value), len(value))
        old = _string(entry)
        entry = None  # a key that has no other handle can change the size of its allocation
        if type(old) is bytearray:
            old += value
        elif EMBEDDED_BYTES_MAX < size <= _COPIED_BYTES_MAX:
            ctx.db.replace_value(key, old + value)
        else:
            ctx.db.replace_value(key, _EMPTY_BUFFER.join((old, value)))
    ctx.changed(key, b"append")
    return size


@command(
    "SETRANGE",
    "key offset:integer value",
    group="string",
    since="2.2.0",
    flags="WRITE DENYOOM",
    keys="RW UPDATE",
    complexity="O(M) where M is the length of the value.",
)
def setrange(ctx: Context, key: bytes, offset_text: bytes, value: bytes) -> Reply:
    """Overwrites part of a string value at an offset, padding any gap with zero bytes."""
    return _setrange(ctx, key, offset_text, value)


def _setrange(ctx: Context, key: bytes, offset_text: bytes, value: bytes) -> int:
    offset = int64(offset_text)
    if offset < 0:
        raise CommandError("ERR offset is out of range")
    entry = ctx.db.lookup_for_write(key)
    size = _size(entry)
    if not value:
        return size
    _check_size(ctx, offset, len(value))
    if entry is None or not write_in_place(entry, offset, value):
        if offset > _ALLOCATION_BYTES_MAX:
            raise MemoryError
        # All memory is allocated before the key changes. The assignment would copy a bytes object.
        patch, old = bytearray(value), _string(entry)
        entry = None
        buffer = padded(old, offset + len(value))
        buffer[offset : offset + len(value)] = patch
        if buffer is not old:
            ctx.db.replace_value(key, buffer)
    ctx.changed(key, b"setrange")
    return max(size, offset + len(value))


def _store_all(ctx: Context, pairs: tuple[bytes, ...]) -> None:
    for pos in range(0, len(pairs), 2):
        _store(ctx, pairs[pos], pairs[pos + 1])


def _store(ctx: Context, key: bytes, value: bytes, expire_ms: int = 0) -> None:
    overwrite(ctx, key, value, expire_ms)
    ctx.changed(key, b"set")


def _set_with_ttl(ctx: Context, key: bytes, value: bytes, expire_ms: int) -> Reply:
    _store(ctx, key, value, expire_ms)
    ctx.changed(key, b"expire", 0)
    if ctx.propagates():
        ctx.propagate_as(set_command(key, value, expire_ms))
    return OK


def _expiry(entry: KeyEntry | None) -> int:
    return 0 if entry is None else expiry_of(entry)


def _size(entry: KeyEntry | None) -> int:
    size = 0 if entry is None else string_size(entry)
    if size < 0:
        raise CommandError(WRONG_TYPE)
    return size


def _string(entry: KeyEntry | None) -> bytes | bytearray:
    value = b"" if entry is None else value_in(entry)
    if isinstance(value, (bytes, bytearray)):
        return value
    raise CommandError(WRONG_TYPE)


def _check_size(ctx: Context, offset: int, added: int) -> None:
    # A primary, or the node that wrote the AOF, may have a higher limit.
    if offset > ctx.server.options.proto_max_bulk_len - added and ctx.session.kind is not Kind.PRIMARY:
        raise CommandError(TOO_LONG)
