"""DEBUG subcommands that report memory layout.

Starling lacks Redis's C structures, so these subcommands describe the closest equivalent.
"""

from __future__ import annotations

from collections.abc import Sequence
from sys import getsizeof

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.helptext import wrong_subcommand
from starling.cluster.commands.keys.objects import encoding
from starling.cluster.server.context import Context
from starling.cluster.spec.errors import NO_SUCH_KEY, CommandError
from starling.cluster.store.footprint import TABLE_SHARE_BYTES, Footprint
from starling.cluster.store.key_entry import KeyEntry
from starling.cluster.store.table import Slot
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


def string_length(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG SDSLEN: reports the length and allocated size of a key and its string value."""
    key, value = args[0], _entry(ctx, args[0]).value
    if not isinstance(value, (bytes, bytearray)) or encoding(ctx, value) == "int":
        raise CommandError("ERR Not an sds encoded string.")
    return Status(
        b"key_sds_len:%d, key_sds_avail:0, key_zmalloc: %d, val_sds_len:%d, val_sds_avail:0, val_zmalloc: %d"
        % (len(key), getsizeof(key), len(value), getsizeof(value))
    )


def tables(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG HTSTATS: reports how a database's keys are distributed. Starling keeps one dict per hash
    slot, so it reports hash slots where Redis reports hash table buckets.
    """
    index = integer(args[0])
    if not 0 <= index < len(ctx.server.databases):
        raise CommandError("ERR Out of range database")
    database = ctx.server.databases[index]
    sizes = [len(slot) for slot in database.slots if slot]
    found = Footprint()
    for slot in filter(None, database.slots):
        found.add_shallow(slot, 1)
    other_bytes = found.total_bytes + database.field_expiry.size_bytes() - TABLE_SHARE_BYTES * sum(sizes)
    return Verbatim(
        f"[Dictionary HT]\n number of elements: {sum(sizes)}\n different slots: {len(sizes)}\n"
        f" max elements of a slot: {max(sizes, default=0)}\n"
        f" bytes beyond MEMORY USAGE: {other_bytes}\n"
        f"[Expires HT]\n number of elements: {len(database.expiry)}\n".encode()
    )


def table(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG HTSTATS-KEY: reports the number of elements in a hashtable or skiplist value."""
    value = _entry(ctx, args[0]).value
    if encoding(ctx, value) not in ("hashtable", "skiplist"):
        raise CommandError("ERR The value stored at the specified key is not represented using an hash table")
    return Verbatim(b" number of elements: %d\n" % len(value))


def sizes(_ctx: Context, _args: Sequence[bytes]) -> Reply:
    """Handles DEBUG STRUCTSIZE: reports the memory size of Starling's per-key record, of an empty Python
    bytes object and of an empty dict.
    """
    return b"bits:64 entry:%d bytes:%d dict:%d " % (
        getsizeof(Slot().add(b"", b"", 0, 0)),
        getsizeof(b""),
        getsizeof({}),
    )


def quicklist(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG QUICKLIST: logs the sizes of the quicklist nodes that DUMP would write for a list."""
    value = _entry(ctx, args[0]).value
    if encoding(ctx, value) != "quicklist":
        raise CommandError("ERR Not a quicklist encoded object.")
    nodes = quicklist_nodes(ListRecord(value.elements, ctx.server.plain_bytes))
    node_sizes = " ".join(str(len(content)) for _, content in nodes)
    ctx.server.host.log("notice", f"Quicklist: {len(value)} elements, node sizes in bytes: {node_sizes}")
    return Status(b"Quicklist structure printed on stdout")


def match_test(ctx: Context, _args: Sequence[bytes]) -> Reply:
    """Handles DEBUG STRINGMATCH-TEST: fuzzes the glob matcher with random patterns and strings."""
    source = ctx.server.random
    for _ in range(_TRIES):
        matcher(bytes(source.choices(b"*?[]\\-^ab", k=16)))(source.randbytes(16))
    return Status(b"Apparently Redis did not crash: test passed")


def client_buckets(ctx: Context, _args: Sequence[bytes]) -> Reply:
    """Handles DEBUG CLIENT-EVICTION: groups the clients into buckets by memory usage."""
    if not ctx.server.options.maxmemory_clients:
        raise CommandError("ERR maxmemory-clients is disabled.")
    usages = [session.memory_bytes() for session in ctx.server.sessions.values()]
    lines = []
    for number in range(_BUCKETS):
        low = _BUCKET_BYTES_MIN << (number - 1) if number else 0
        is_last = number == _BUCKETS - 1
        high = (_BUCKET_BYTES_MIN << number) - 1
        within = [size for size in usages if low <= size and (is_last or size <= high)]
        span = f"{low:10}+            " if is_last else f"{low:10} - {high:10}"
        lines.append(f"bucket {span}: tot-mem: {sum(within):10}, clients: {len(within)}\n")
    return Verbatim("".join(lines).encode())


def reply_buffer(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG REPLYBUFFER. It only validates the arguments: Starling has no resizable reply buffers."""
    name, value = args[0].upper(), args[1].upper()
    if name == b"PEAK-RESET-TIME" and value not in (b"NEVER", b"RESET"):
        integer(value)
    if name not in (b"PEAK-RESET-TIME", b"RESIZING"):
        raise wrong_subcommand(ctx)
    return OK
