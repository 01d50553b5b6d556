"""The MEMORY subcommands, which report memory usage.

Source: https://redis.io/docs/latest/commands/memory-stats/ and related pages, which explain the fields.
"""

from __future__ import annotations

from starling.cluster.commands.arguments import integer
from starling.cluster.commands.helptext import help_of
from starling.cluster.commands.server.info import human
from starling.cluster.server.context import Context
from starling.cluster.server.overhead import Overhead
from starling.cluster.spec.command import command, container
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.footprint import TABLE_SHARE_BYTES, usage_bytes
from starling.protocol.resp.types import OK, Reply, Verbatim

SAMPLES_DEFAULT = 5
ALL_SHARDS_TIPS = ("nondeterministic_output", "request_policy:all_shards", "response_policy:special")
GROWS_WITH_MEMORY = "Grows with the memory that is allocated."

SMALL_BYTES = 5 << 20
"""Below this memory usage the ratios are meaningless, so MEMORY DOCTOR gives no diagnosis."""
PEAK_RATIO_MAX = 1.5
RESIDENT_RATIO_MAX = 1.4
RESIDENT_BYTES_MIN = 10 << 20

container("MEMORY", "Inspects memory usage", group="server", since="4.0.0")


@command(
    "MEMORY USAGE",
    "key [SAMPLES count:integer]",
    group="server",
    since="4.0.0",
    flags="READONLY",
    keys="RO",
    complexity="O(N) where N is the number of members sampled.",
)
def memory_usage(ctx: Context, key: bytes, *args: bytes) -> Reply:
    """Estimates how many bytes a key and its value use."""
    samples = _samples(args) if args else SAMPLES_DEFAULT
    entry = ctx.db.stored(key)  # includes expired keys and, as in Redis, does not update LRU or LFU data
    return None if entry is None else usage_bytes(key, entry, samples)


def _samples(args: tuple[bytes, ...]) -> int:
    samples = SAMPLES_DEFAULT
    for name, count in zip(args[::2], [*args[1::2], None], strict=False):
        if name.upper() != b"SAMPLES" or count is None:
            raise CommandError(SYNTAX)
        samples = integer(count)
        if samples < 0:
            raise CommandError(SYNTAX)
    return samples


@command("MEMORY STATS", group="server", since="4.0.0", tips=ALL_SHARDS_TIPS)
def memory_stats(ctx: Context) -> Reply:
    """Returns a breakdown of memory usage."""
    return _stats(ctx)


def _stats(ctx: Context) -> Reply:
    server = ctx.server
    accounting, usage = server.memory, server.host.usage()
    used = accounting.reported_bytes()
    active = accounting.active_bytes(used, usage.rss_bytes)
    overheads = Overhead(server)
    tables: dict[bytes, Reply] = {
        b"db.%d" % database.index: {
            b"overhead.hashtable.main": len(database) * TABLE_SHARE_BYTES,
            b"overhead.hashtable.expires": len(database.expiry) * TABLE_SHARE_BYTES,
            b"overhead.hashtable.slot-to-keys": 0,
        }
        for database in server.databases
        if len(database)
    }
    keys = sum(map(len, server.databases))
    dataset = max(0, used - overheads.total)
    spare = max(0, usage.rss_bytes - used)
    ratio = usage.rss_bytes / max(1, used)
    return {
        b"peak.allocated": accounting.peak_bytes,
        b"total.allocated": used,
        b"startup.allocated": 0,
        b"replication.backlog": overheads.backlog,
        b"clients.slaves": overheads.replicas,
        b"clients.normal": overheads.clients,
        b"cluster.links": overheads.cluster_links,
        b"aof.buffer": overheads.append_only,
        b"lua.caches": overheads.scripts,
        b"functions.caches": overheads.functions,
        **tables,
        b"overhead.db.hashtable.lut": overheads.tables,
        b"overhead.db.hashtable.rehashing": 0,
        b"overhead.total": overheads.total,
        b"db.dict.rehashing.count": 0,
        b"keys.count": keys,
        b"keys.bytes-per-key": dataset // keys if keys else 0,
        b"dataset.bytes": dataset,
        b"dataset.percentage": 100 * dataset / max(1, used),
        b"peak.percentage": 100 * used / max(1, accounting.peak_bytes),
        b"allocator.allocated": used,
        b"allocator.active": active,
        b"allocator.resident": usage.rss_bytes,
        b"allocator.muzzy": 0,
        b"allocator-fragmentation.ratio": active / max(1, used),
        b"allocator-fragmentation.bytes": max(0, active - used),
        b"allocator-rss.ratio": 1.0,
        b"allocator-rss.bytes": 0,
        b"rss-overhead.ratio": 1.0,
        b"rss-overhead.bytes": 0,
        b"fragmentation": ratio,
        b"fragmentation.bytes": spare,
    }


@command("MEMORY DOCTOR", group="server", since="4.0.0", tips=ALL_SHARDS_TIPS)
def memory_doctor(ctx: Context) -> Reply:
    """Diagnoses memory usage problems."""
    accounting, options = ctx.server.memory, ctx.server.options
    used, resident = accounting.used_bytes(), ctx.server.host.usage().rss_bytes
    if used < SMALL_BYTES:
        return Verbatim(b"This node holds too little data for a memory diagnosis.\n")
    found = []
    if accounting.peak_bytes > PEAK_RATIO_MAX * used:
        found.append(
            f"Peak: memory usage peaked at {human(accounting.peak_bytes)} and is now {human(used)}. The "
            "process keeps freed memory for reuse, so resident memory is high."
        )
    if resident - used > RESIDENT_BYTES_MIN and resident > RESIDENT_RATIO_MAX * used:
        found.append(
            f"Resident memory: RSS is {human(resident)} with {human(used)} in use. MEMORY PURGE releases "
            "free pages. In the compiled build, `activedefrag yes` also closes the gaps between live keys."
        )
    if options.maxmemory and used > options.maxmemory:
        found.append(f"Limit: {human(used)} in use exceeds maxmemory ({human(options.maxmemory)}).")
    if found and ctx.server.search:
        size = human(ctx.server.search.totals().memory_bytes)
        found.append(f"Search: indexes take about {size} of the {human(used)} in use. FT.INFO has each size.")
    return Verbatim(("\n".join(found) or "No memory problems found.").encode() + b"\n")


@command("MEMORY MALLOC-STATS", group="server", since="4.0.0", flags="LOADING", tips=ALL_SHARDS_TIPS,
         complexity=GROWS_WITH_MEMORY)  # fmt: skip
def memory_malloc_stats(ctx: Context) -> Reply:
    """Returns the statistics of Python's allocator and of malloc."""
    allocated, usage = ctx.server.host.allocated(), ctx.server.host.usage()
    return Verbatim(
        f"python_small_objects:{allocated.small_blocks}\n"
        f"python_small_object_bytes_average:{allocated.small_bytes / max(1, allocated.small_blocks):.1f}\n"
        f"slab_fragmented_bytes:{allocated.fragmented_bytes}\n"
        f"slab_dirty_bytes:{allocated.dirty_bytes}\n"
        f"c_library_bytes:{allocated.large_bytes}\n"
        f"resident_bytes:{usage.rss_bytes}\n".encode()
    )


@command("MEMORY PURGE", group="server", since="4.0.0", flags="LOADING", complexity=GROWS_WITH_MEMORY,
         tips=("request_policy:all_shards", "response_policy:all_succeeded"))  # fmt: skip
def memory_purge(ctx: Context) -> Reply:
    """Returns freed memory to the operating system."""
    ctx.server.host.release_memory()
    return OK


@command("MEMORY HELP", group="server", since="4.0.0", flags="LOADING STALE")
def memory_help(_ctx: Context) -> Reply:
    """Lists the MEMORY subcommands."""
    return help_of("MEMORY")
