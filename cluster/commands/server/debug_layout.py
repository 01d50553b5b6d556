"""DEBUG's subcommands that tell how data lie in memory. What has no counterpart here is told of what there
is."""

from __future__ import annotations

from collections.abc import Sequence
from sys import getsizeof

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.helptext import wrong_subcommand
from starling.cluster.commands.keys.objects import encoding
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import NO_SUCH_KEY, CommandError
from starling.cluster.store.table import KeyEntry, Slot
from starling.protocol.glob import matcher
from starling.protocol.rdb.encode import quicklist_nodes
from starling.protocol.rdb.records import ListRecord
from starling.protocol.resp.types import OK, Reply, Status, Verbatim

_TRIES = 1000
_BUCKET_BYTES_MIN, _BUCKETS = 1 << 15, 19


def _entry(ctx: Context, key: bytes) -> KeyEntry:
    entry = ctx.db.stored(key)
    if entry is None:
        raise CommandError(NO_SUCH_KEY)
    return entry


def string_length(ctx: Context, words: Sequence[bytes]) -> Reply:
    """SDSLEN key."""
    key, value = words[0], _entry(ctx, words[0]).value
    if not isinstance(value, (bytes, bytearray)) or encoding(value) == "int":
        raise CommandError("ERR Not an sds encoded string.")
    return Status(
        b"key_sds_len:%d, key_sds_avail:0, key_zmalloc: %d, val_sds_len:%d, val_sds_avail:0, val_zmalloc: %d"
        % (len(key), getsizeof(key), len(value), getsizeof(value))
    )


def tables(ctx: Context, words: Sequence[bytes]) -> Reply:
    """HTSTATS database: a table for each slot."""
    index = integer(words[0])
    if not 0 <= index < len(ctx.server.databases):
        raise CommandError("ERR Out of range database")
    database = ctx.server.databases[index]
    sizes = [len(slot) for slot in database.slots if slot]
    return Verbatim(
        f"[Dictionary HT]\n number of elements: {sum(sizes)}\n different slots: {len(sizes)}\n"
        f" max elements of a slot: {max(sizes, default=0)}\n"
        f"[Expires HT]\n number of elements: {len(database.expiry)}\n".encode()
    )


def table(ctx: Context, words: Sequence[bytes]) -> Reply:
    """HTSTATS-KEY key."""
    value = _entry(ctx, words[0]).value
    if encoding(value) not in ("hashtable", "skiplist"):
        raise CommandError("ERR The value stored at the specified key is not represented using an hash table")
    return Verbatim(b" number of elements: %d\n" % len(value))


def sizes(_ctx: Context, _words: Sequence[bytes]) -> Reply:
    """STRUCTSIZE."""
    return b"bits:64 entry:%d bytes:%d dict:%d " % (
        getsizeof(Slot().add(b"", b"", 0, 0)),
        getsizeof(b""),
        getsizeof({}),
    )


def quicklist(ctx: Context, words: Sequence[bytes]) -> Reply:
    """QUICKLIST key [0 or 1]: in the log, the nodes in which DUMP has a list."""
    value = _entry(ctx, words[0]).value
    if encoding(value) != "quicklist":
        raise CommandError("ERR Not a quicklist encoded object.")
    nodes = quicklist_nodes(ListRecord(value.elements, ctx.server.plain_bytes))  # type: ignore[union-attr]
    sizes_shown = " ".join(str(len(content)) for _, content in nodes)
    ctx.server.host.log("notice", f"A quicklist: elements {len(value)}, bytes of its nodes {sizes_shown}")
    return Status(b"Quicklist structure printed on stdout")


def match_test(ctx: Context, _words: Sequence[bytes]) -> Reply:
    """STRINGMATCH-TEST: patterns and words by chance."""
    source = ctx.server.random
    for _ in range(_TRIES):
        matcher(bytes(source.choices(b"*?[]\\-^ab", k=16)))(source.randbytes(16))
    return Status(b"Apparently Redis did not crash: test passed")


def client_buckets(ctx: Context, _words: Sequence[bytes]) -> Reply:
    """CLIENT-EVICTION: how many clients take up how much."""
    if not ctx.server.options.maxmemory_clients:
        raise CommandError("ERR maxmemory-clients is disabled.")
    taken = [session.memory_bytes() for session in ctx.server.sessions.values()]
    lines = []
    for number in range(_BUCKETS):
        low = _BUCKET_BYTES_MIN << (number - 1) if number else 0
        is_last = number == _BUCKETS - 1
        high = (_BUCKET_BYTES_MIN << number) - 1
        within = [size for size in taken if low <= size and (is_last or size <= high)]
        span = f"{low:10}+            " if is_last else f"{low:10} - {high:10}"
        lines.append(f"bucket {span}: tot-mem: {sum(within):10}, clients: {len(within)}\n")
    return Verbatim("".join(lines).encode())


def reply_buffer(ctx: Context, words: Sequence[bytes]) -> Reply:
    """REPLYBUFFER PEAK-RESET-TIME or RESIZING: there are no such buffers, so nothing changes."""
    name, value = words[0].upper(), words[1].upper()
    if name == b"PEAK-RESET-TIME" and value not in (b"NEVER", b"RESET"):
        integer(value)
    if name not in (b"PEAK-RESET-TIME", b"RESIZING"):
        raise wrong_subcommand(ctx)
    return OK
