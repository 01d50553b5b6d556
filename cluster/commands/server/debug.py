"""DEBUG: subcommands for testing data, replication and client libraries.

The subcommands have their own dispatch table because COMMAND must list DEBUG without subcommands.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from typing import Final

from starling.cluster.commands.arguments import positive, strtod
from starling.cluster.commands.helptext import wrong_subcommand
from starling.cluster.commands.keys.objects import encoding, references
from starling.cluster.commands.server import debug_clock, debug_faults, debug_layout, debug_reset
from starling.cluster.commands.server.debug_protocol import REPLIES, sample
from starling.cluster.server.context import Context
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import NO_SUCH_KEY, CommandError
from starling.cluster.spec.option_kinds import parse_memory
from starling.cluster.store.digest import dataset_digest, value_digest
from starling.cluster.store.dump import dump
from starling.cluster.store.values.list import List
from starling.cluster.store.values.types import Value
from starling.protocol.rdb.encode import quicklist_nodes
from starling.protocol.rdb.records import PLAIN_BYTES, ListRecord
from starling.protocol.resp.types import OK, ErrorReply, Push, Reply, Status
from starling.protocol.search_definitions import Definitions

_LRU_CLOCK_MASK = (1 << 24) - 1
_PAYLOAD_FRAME_BYTES = 11
"""The bytes that a DUMP payload adds to the value: its type, RDB version and checksum."""

_PACKED_THRESHOLD_MAX = (1 << 32) - (1 << 20)
_ANY = 1 << 20
_RELOAD_FAILED = "ERR Error trying to load the RDB dump"


@command(
    "DEBUG",
    group="server",
    since="1.0.0",
    arity=-2,
    flags="ADMIN NOSCRIPT LOADING STALE PROTECTED",
    doc_flags=("syscmd",),
    complexity="Depends on subcommand.",
)
def debug(ctx: Context, name: bytes, *args: bytes) -> Reply:
    """Inspects a node or injects faults, for testing."""
    handler, min_args, max_args = _SUBCOMMANDS.get(name.upper(), (_unknown, 0, -1))
    if not min_args <= len(args) <= max_args:
        raise wrong_subcommand(ctx)
    return handler(ctx, args)


def _unknown(_ctx: Context, _args: Sequence[bytes]) -> Reply:
    raise AssertionError("unreachable: no argument count is valid for an unknown subcommand")


def _object(ctx: Context, args: Sequence[bytes]) -> Reply:
    entry = ctx.db.stored(args[0])  # includes expired keys
    if entry is None:
        raise CommandError(NO_SUCH_KEY)
    idle_s = max(0, ctx.clock.monotonic_ms() - entry.access_ms) // 1000
    size = len(dump(entry.value, plain_bytes=ctx.server.plain_bytes)) - _PAYLOAD_FRAME_BYTES
    return Status(
        f"Value at:{id(entry.value):#x} refcount:{references(entry.value)}"
        f" encoding:{encoding(ctx, entry.value)} serializedlength:{size}"
        f" lru:{entry.access_ms // 1000 & _LRU_CLOCK_MASK} lru_seconds_idle:{idle_s}"
        f"{_quicklist(ctx, entry.value)}".encode()
    )


def _quicklist(ctx: Context, value: Value) -> str:
    """Returns DEBUG OBJECT's ql_* fields, based on the quicklist nodes that DUMP would write for a list."""
    if not isinstance(value, List) or encoding(ctx, value) != "quicklist":
        return ""
    nodes = quicklist_nodes(ListRecord(value.elements, ctx.server.plain_bytes))
    options = ctx.server.options
    return (
        f" ql_nodes:{len(nodes)} ql_avg_node:{len(value) / len(nodes):.2f}"
        f" ql_listpack_max:{options.list_max_listpack_size}"
        f" ql_compressed:{int(options.list_compress_depth > 0)}"
        f" ql_uncompressed_size:{sum(len(content) for _, content in nodes)}"
    )


def _listpack(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG LISTPACK. Starling has no real listpack in memory, so it logs only the length and
    size.
    """
    entry = ctx.db.peek(args[0])
    if entry is None:
        raise CommandError(NO_SUCH_KEY)
    if not encoding(ctx, entry.value).startswith("listpack"):
        raise CommandError("ERR Not a listpack encoded object.")
    size = len(dump(entry.value, compress=False)) - _PAYLOAD_FRAME_BYTES
    ctx.server.host.log("notice", f"Listpack: {len(entry.value)} elements, {size} bytes")
    return Status(b"Listpack structure printed on stdout")


def _quicklist_packed_threshold(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG QUICKLIST-PACKED-THRESHOLD.

    It sets the size from which DUMP writes a list element as a separate plain quicklist node instead of
    inside a listpack. 0 restores the default.
    """
    size = parse_memory(args[0].decode(errors="replace") or "0")
    if size is None or size > _PACKED_THRESHOLD_MAX:
        raise CommandError("ERR argument must be a memory value bigger than 1 and smaller than 4gb")
    ctx.server.plain_bytes = size or PLAIN_BYTES
    return OK


def _protocol(ctx: Context, args: Sequence[bytes]) -> Reply:
    found = sample(args[0], ctx.session.protocol)
    if isinstance(found, Push):
        ctx.session.deliver(found)
        return b"Some real reply following the push reply"
    return found


def _help(_ctx: Context, _args: Sequence[bytes]) -> Reply:
    lines = ["DEBUG <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"]
    for usage, text in _HELP.items():
        lines += [usage, f"    {text}"]
    return [Status(line.encode()) for line in lines]


def _digest(ctx: Context, _args: Sequence[bytes]) -> Reply:
    return Status(dataset_digest(ctx.server.databases, by_registers=ctx.server.options.archive_replay))


def _digest_value(ctx: Context, args: Sequence[bytes]) -> Reply:
    return [Status(value_digest(ctx.db.stored(key))) for key in args]  # includes expired keys


def _populate(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG POPULATE: creates string keys, skipping existing ones, without replicating them."""
    count = positive(args[0])
    prefix = args[1] if len(args) > 1 else b"key"
    size = positive(args[2]) if len(args) > 2 else 0
    ctx.server.replication.note_unpropagated_change()
    for number in range(count):
        key = b"%b:%d" % (prefix, number)
        if ctx.db.peek(key) is None:
            value = b"value:%d" % number
            ctx.db.put(key, value[:size].ljust(size, b"\0") if size else value)
            ctx.server.watches.touch((ctx.db.index, key))
            ctx.server.tracking.changed(key, ctx.session)
    return OK


def _error(_ctx: Context, args: Sequence[bytes]) -> Reply:
    return ErrorReply(args[0])


def _log(ctx: Context, args: Sequence[bytes]) -> Reply:
    ctx.server.host.log("warning", "DEBUG LOG: " + args[0].decode(errors="replace"))
    return OK


def _change_replication_id(ctx: Context, _args: Sequence[bytes]) -> Reply:
    ctx.server.host.log("notice", "Changing replication IDs after receiving change-repl-id")
    ctx.server.replication.change_replication_id()
    return OK


def _sleep(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG SLEEP: stalls the process, so it neither serves clients nor sends cluster messages."""
    try:
        seconds = strtod(args[0])
    except ValueError:
        seconds = 0.0
    if 0 < seconds < math.inf:
        ctx.server.host.stall(int(seconds * 1_000_000))
    return OK


def _set_active_expiry(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG SET-ACTIVE-EXPIRE: turns the active expiry cycle on or off."""
    ctx.server.active_expiry = debug_faults.is_on(args[0])
    return OK


def _allow_noscript(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG SET-DISABLE-DENY-SCRIPTS: lets scripts call commands such as DEBUG and CONFIG."""
    ctx.server.scripting.allows_noscript = debug_faults.is_on(args[0])
    return OK


def _do_nothing(_ctx: Context, _args: Sequence[bytes]) -> Reply:
    return OK


def _reload(ctx: Context, args: Sequence[bytes]) -> Reply:
    """Handles DEBUG RELOAD: saves the RDB file, unless NOSAVE is given, and loads it again.

    With NOFLUSH, the file's keys, indexes and libraries are added to the existing ones. A key in both is
    replaced even without MERGE, where Redis would crash.
    """
    options = {arg.upper() for arg in args}
    if options - {b"MERGE", b"NOFLUSH", b"NOSAVE"}:
        raise CommandError("ERR DEBUG RELOAD only supports the MERGE, NOFLUSH and NOSAVE options.")
    flushes, libraries = b"NOFLUSH" not in options, ctx.server.scripting.libraries
    kept, indexes = dict(libraries.by_name), ctx.server.search.commands()
    if ctx.server.host.reload(saves=b"NOSAVE" not in options, flushes=flushes):
        _after_reload(ctx)  # A failed load empties the databases.
        raise CommandError(_RELOAD_FAILED)
    if flushes:
        return _after_reload(ctx)
    loaded = ctx.server.search.commands()
    names = {each[1] for each in loaded}
    requests = loaded + [each for each in indexes if each[1] not in names]
    ctx.server.search.adopt(Definitions(requests, ctx.server.search.stamp))
    has_duplicates = not kept.keys().isdisjoint(libraries.by_name)
    libraries.by_name = kept | libraries.by_name
    if has_duplicates and b"MERGE" not in options:
        raise CommandError(_RELOAD_FAILED)
    for database in ctx.server.databases:
        ctx.server.waiters.touch_database(database.index)
    return OK


def _load_aof(ctx: Context, _args: Sequence[bytes]) -> Reply:
    if ctx.server.host.load_append_only_file():
        raise CommandError("ERR Error trying to load the AOF files, check server logs.")
    return _after_reload(ctx)


def _after_reload(ctx: Context) -> Reply:
    for database in ctx.server.databases:
        ctx.database_replaced(database)
    ctx.server.tracking.flushed()
    return OK


_SUBCOMMANDS: Final[dict[bytes, tuple[Callable[[Context, Sequence[bytes]], Reply], int, int]]] = {
    b"AOF-FLUSH-SLEEP": (debug_faults.aof_flush_sleep, 1, 1),
    b"ASSERT": (debug_faults.panic, 0, _ANY),
    b"CHANGE-REPL-ID": (_change_replication_id, 0, 0),
    b"CLIENT-EVICTION": (debug_layout.client_buckets, 0, 0),
    b"CLOCK-OFFSET": (debug_clock.clock_offset, 1, 1),
    b"CLUSTERLINK": (debug_faults.kill_links, 3, 3),
    b"CONFIG-REWRITE-FORCE-ALL": (debug_faults.rewrite_config, 0, 0),
    b"CRASH-AND-RECOVER": (debug_faults.crash_and_recover, 0, _ANY),
    b"DICT-RESIZING": (_do_nothing, 1, 1),
    b"DIGEST": (_digest, 0, 0),
    b"DIGEST-VALUE": (_digest_value, 0, _ANY),
    b"DROP-CLUSTER-PACKET-FILTER": (debug_faults.drop_packets, 1, 1),
    b"ERROR": (_error, 1, 1),
    b"HTSTATS": (debug_layout.tables, 1, 1),
    b"HTSTATS-KEY": (debug_layout.table, 1, 1),
    b"JMAP": (_do_nothing, 0, 0),
    b"LEAK": (debug_faults.leak, 1, 1),
    b"LOADAOF": (_load_aof, 0, 0),
    b"LOG": (_log, 1, 1),
    b"HELP": (_help, 0, 0),
    b"LISTPACK": (_listpack, 1, 1),
    b"OBJECT": (_object, 1, 1),
    b"OOM": (debug_faults.panic, 0, _ANY),
    b"PANIC": (debug_faults.panic, 0, _ANY),
    b"PAUSE-CRON": (debug_faults.pause_cron, 1, 1),
    b"POPULATE": (_populate, 1, 3),
    b"PROTOCOL": (_protocol, 1, 1),
    b"QUICKLIST": (debug_layout.quicklist, 1, 2),
    b"QUICKLIST-PACKED-THRESHOLD": (_quicklist_packed_threshold, 1, 1),
    b"RELOAD": (_reload, 0, _ANY),
    b"REPLICATE": (debug_faults.replicate, 1, _ANY),
    b"REPLYBUFFER": (debug_layout.reply_buffer, 2, 2),
    b"RESET-STATE": (debug_reset.reset_state, 0, 0),
    b"RESTART": (debug_faults.restart, 0, _ANY),
    b"SDSLEN": (debug_layout.string_length, 1, 1),
    b"SEGFAULT": (debug_faults.segfault, 0, _ANY),
    b"SET-ACTIVE-EXPIRE": (_set_active_expiry, 1, 1),
    b"SET-DISABLE-DENY-SCRIPTS": (_allow_noscript, 1, 1),
    b"SET-SKIP-CHECKSUM-VALIDATION": (debug_faults.skip_checksums, 1, 1),
    b"SLEEP": (_sleep, 1, 1),
    b"STRINGMATCH-TEST": (debug_layout.match_test, 0, 0),
    b"STRUCTSIZE": (debug_layout.sizes, 0, 0),
}
"""Maps each subcommand to (handler, minimum arguments, maximum arguments)."""

_HELP: Final = {
    "AOF-FLUSH-SLEEP <microseconds>": "Wait before each write to the append only file.",
    "ASSERT": "Crash.",
    "CHANGE-REPL-ID": "Generate a new replication ID.",
    "CLIENT-EVICTION": "Show the clients grouped by memory usage.",
    "CLOCK-OFFSET <milliseconds>": "Put the clock that commands see this far ahead of the real time.",
    "CLUSTERLINK KILL <to|from|all> <node-id>": "Close the cluster bus TCP links to or from a node.",
    "CONFIG-REWRITE-FORCE-ALL": "Run CONFIG REWRITE and include directives with default values.",
    "CRASH-AND-RECOVER [<milliseconds>]": "Crash and restart after a delay.",
    "DICT-RESIZING <0|1>": "No effect.",
    "DIGEST": "Return a digest of the whole dataset.",
    "DIGEST-VALUE <key> [<key> ...]": "Return a digest of each key's value.",
    "ERROR <string>": "Reply with this error.",
    "DROP-CLUSTER-PACKET-FILTER <type>": "Drop incoming cluster bus messages of this type; -1 drops none.",
    "HTSTATS <database>": "Show the number of keys and of slots in use.",
    "HTSTATS-KEY <key>": "Show the number of elements in a key's hash table.",
    "JMAP": "No effect.",
    "LEAK <string>": "Leak the string's memory.",
    "LISTPACK <key>": "Log the length and size of a listpack-encoded value.",
    "LOADAOF": "Reload the dataset from the append only file.",
    "LOG <message>": "Write a line to the log.",
    "OBJECT <key>": "Show a key's encoding, serialized size and idle time.",
    "OOM": "Crash.",
    "PANIC": "Crash.",
    "PAUSE-CRON <0|1>": "Pause (1) or resume (0) the periodic server cron.",
    "POPULATE <count> [<prefix>] [<size>]": "Create string keys without replicating them.",
    "PROTOCOL <type>": "Reply with a value of this type: " + ", ".join(map(bytes.decode, REPLIES)) + ".",
    "QUICKLIST <key> [<0|1>]": "Log the sizes of a list's quicklist nodes.",
    "QUICKLIST-PACKED-THRESHOLD <size>": "Set the element size from which DUMP writes plain list nodes.",
    "RELOAD [MERGE] [NOFLUSH] [NOSAVE]": "Save the RDB file, unless NOSAVE, and load it.",
    "REPLICATE <command>": "Send a command to the replicas only.",
    "REPLYBUFFER <PEAK-RESET-TIME|RESIZING> <value>": "No effect: Starling has no resizable reply buffers.",
    "RESET-STATE": "Undo DEBUG's switches, and reset the clock and all statistics of an empty server.",
    "RESTART [<milliseconds>]": "Save the configuration and data, then restart after a delay.",
    "SDSLEN <key>": "Show the lengths of a key and its string value.",
    "SEGFAULT": "Crash with a segmentation fault.",
    "SET-ACTIVE-EXPIRE <0|1>": "Disable (0) or enable (1) active expiry.",
    "SET-DISABLE-DENY-SCRIPTS <0|1>": "Allow (1) or refuse (0) NOSCRIPT commands in scripts.",
    "SET-SKIP-CHECKSUM-VALIDATION <0|1>": "Skip (1) or verify (0) RDB and RESTORE checksums.",
    "SLEEP <seconds>": "Stall the server for this many seconds.",
    "STRINGMATCH-TEST": "Fuzz the glob matcher with random patterns and strings.",
    "STRUCTSIZE": "Show the sizes of the basic in-memory objects.",
    "HELP": "Show this list.",
}
