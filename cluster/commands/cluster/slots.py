"""CLUSTER subcommands for slot assignment, slot migration and the keys in a slot."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from itertools import islice

from starling.cluster.commands.arguments import check_flush_mode, integer
from starling.cluster.commands.blocking import timeout_ms
from starling.cluster.commands.cluster.members import ADMIN, core_of, key_count, run_admin_command, text
from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    DelSlots,
    FlushSlots,
    SetSlotImporting,
    SetSlotMigrating,
    SetSlotNode,
    SetSlotStable,
)
from starling.cluster.core.core import Core
from starling.cluster.core.migration.atomic.admission import NOTHING_SPREAD
from starling.cluster.server.context import Context
from starling.cluster.server.migration.slot_keys import used_databases
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import SYNTAX, CommandError
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.gossip import slotset
from starling.protocol.keyslot import SLOTS, key_slot
from starling.protocol.resp.types import OK, Reply
from starling.protocol.spread import HOME_SLOT

SETSLOT_MISUSE = "ERR Invalid CLUSTER SETSLOT action or number of arguments. Try CLUSTER HELP"
PER_SLOT = "O(N) where N is the total number of hash slot arguments"
PER_RANGE = "O(N) where N is the total number of the slots between the start slot and end slot arguments."
DELETED_PER_COMMAND = 1000
RANGES = "start-slot_end-slot={start-slot:integer end-slot:integer}+"


def sharded_core_of(ctx: Context) -> Core:
    """Like core_of(), but also raises CommandError while no database is spread, and slots stay together."""
    core = core_of(ctx)
    if not ctx.server.is_sharded:
        raise CommandError(NOTHING_SPREAD)
    return core


def slot_number(arg: bytes) -> int:
    """Parses a slot number. Raises CommandError if it is invalid or out of range."""
    invalid = "ERR Invalid or out of range slot"
    slot = integer(arg, invalid)
    if not 0 <= slot < SLOTS:
        raise CommandError(invalid)
    return slot


def _slots_of_ranges(ctx: Context, args: tuple[bytes, ...]) -> tuple[int, ...]:
    if len(args) % 2:
        raise CommandError(f"ERR wrong number of arguments for 'cluster|{text(ctx.argv[1]).lower()}' command")
    ranges: list[range] = []
    for start_text, end_text in zip(args[::2], args[1::2], strict=True):
        start, end = slot_number(start_text), slot_number(end_text)
        if start > end:
            raise CommandError(f"ERR start slot number {start} is greater than end slot number {end}")
        ranges.append(range(start, end + 1))
    return _until_duplicate(slot for each in ranges for slot in each)


def _until_duplicate(slots: Iterable[int]) -> tuple[int, ...]:
    """Returns the slots up to and including the first duplicate.

    A duplicate makes the whole CLUSTER subcommand fail, so the remaining slot ranges, which may be very
    large, need not be expanded.
    """
    seen: dict[int, None] = {}
    for slot in slots:
        if slot in seen:
            return (*seen, slot)
        seen[slot] = None
    return tuple(seen)


@command(
    "CLUSTER ADDSLOTS", "slot:integer+", group="cluster", since="3.0.0", flags=ADMIN, complexity=PER_SLOT
)
def cluster_addslots(ctx: Context, *args: bytes) -> Reply:
    """Assigns unassigned slots to this node."""
    core_of(ctx)
    return run_admin_command(ctx, AddSlots(_until_duplicate([slot_number(arg) for arg in args])))


@command("CLUSTER ADDSLOTSRANGE", RANGES, group="cluster", since="7.0.0", flags=ADMIN, complexity=PER_RANGE)
def cluster_addslotsrange(ctx: Context, *args: bytes) -> Reply:
    """Assigns ranges of unassigned slots to this node."""
    core_of(ctx)
    return run_admin_command(ctx, AddSlots(_slots_of_ranges(ctx, args)))


@command(
    "CLUSTER DELSLOTS", "slot:integer+", group="cluster", since="3.0.0", flags=ADMIN, complexity=PER_SLOT
)
def cluster_delslots(ctx: Context, *args: bytes) -> Reply:
    """Marks slots as unassigned in this node's view of the cluster."""
    core_of(ctx)
    return run_admin_command(ctx, DelSlots(_until_duplicate([slot_number(arg) for arg in args])))


@command("CLUSTER DELSLOTSRANGE", RANGES, group="cluster", since="7.0.0", flags=ADMIN, complexity=PER_RANGE)
def cluster_delslotsrange(ctx: Context, *args: bytes) -> Reply:
    """Marks ranges of slots as unassigned in this node's view of the cluster."""
    core_of(ctx)
    return run_admin_command(ctx, DelSlots(_slots_of_ranges(ctx, args)))


@command("CLUSTER FLUSHSLOTS", group="cluster", since="3.0.0", flags=ADMIN)
def cluster_flushslots(ctx: Context) -> Reply:
    """Unassigns all of this node's slots; the node must hold no keys."""
    core_of(ctx)
    if key_count(ctx):
        raise CommandError("ERR DB must be empty to perform CLUSTER FLUSHSLOTS.")
    return run_admin_command(ctx, FlushSlots())


@command("CLUSTER FLUSHSLOT", "slot:integer flush-type=[ASYNC | SYNC]", group="cluster", since="9.0.0",
         flags="WRITE ADMIN", acl="KEYSPACE", complexity="O(N) for N keys in the slot")  # fmt: skip
def cluster_flushslot(ctx: Context, slot_text: bytes, *mode: bytes) -> Reply:
    """Deletes all keys that this node has in a slot."""
    core_of(ctx)
    slot = slot_number(slot_text)
    check_flush_mode(mode, SYNTAX)
    for database in ctx.server.spread_databases() if ctx.server.is_sharded else [ctx.db]:
        keys = database.slot_keys(slot, _visible_count(database, slot))
        deleted = [key for key in keys if database.delete(key)]
        for key in deleted:
            ctx.changed(key, b"del", 1, database)
        ctx.count_deletions(len(deleted))
        for at in range(0, len(deleted), DELETED_PER_COMMAND):
            ctx.server.runner.propagate(database.index, [b"DEL", *deleted[at : at + DELETED_PER_COMMAND]])
    ctx.propagate_instead([])
    return OK


@command(
    "CLUSTER SETSLOT",
    "slot:integer subcommand={IMPORTING node-id | MIGRATING node-id | NODE node-id | STABLE}"
    " [TIMEOUT timeout:integer]",
    history=(("8.0.0", "Accepts TIMEOUT."),),
    group="cluster",
    since="3.0.0",
    flags=ADMIN,
)
def cluster_setslot(ctx: Context, slot_text: bytes, action: bytes, *args: bytes) -> Reply:
    """Marks a slot as importing, migrating or stable, or assigns it to a node."""
    core = sharded_core_of(ctx)
    if core.was_drained and action.lower() == b"node" and len(args) == 1 and core.members.get(text(args[0])):
        # redis-cli reports each moved slot to all nodes that were primaries when it started, and would stop
        # at an error. This node learns the new owner by gossip.
        _slot_list(slot_text)
        return OK
    if core.me.is_replica:
        raise CommandError("ERR Please use SETSLOT only with masters.")
    slots = _slot_list(slot_text)
    wait_ms = None
    if len(args) > 1 and args[-2].upper() == b"TIMEOUT":
        wait_ms = (timeout_ms(ctx, args[-1]) or INT64_MAX) - ctx.clock.monotonic_ms()
        args = args[:-2]
    run_admin_command(ctx, _setslot_command(ctx, slots, action.lower(), args))
    return ctx.server.host.setslot_done(ctx.session, slots, wait_ms)


def _slot_list(arg: bytes) -> tuple[int, ...]:
    """Parses a slot, or a list such as `0-99,200`, which Redis refuses. Raises CommandError."""
    slots = 0
    for part in arg.split(b","):
        first_text, dash, last_text = part.partition(b"-")
        first, last = slot_number(first_text), slot_number(last_text if dash else first_text)
        if first > last:
            raise CommandError(f"ERR start slot number {first} is greater than end slot number {last}")
        slots |= slotset.from_ranges([(first, last)])
    return tuple(slotset.to_slots(slots))


def _setslot_command(
    ctx: Context, slots: tuple[int, ...], name: bytes, args: tuple[bytes, ...]
) -> AdminCommand:
    if name == b"stable" and not args:
        return SetSlotStable(slots)
    if len(args) != 1:
        raise CommandError(SETSLOT_MISUSE)
    node_id = text(args[0])
    if name == b"migrating":
        return SetSlotMigrating(slots, node_id)
    if name == b"importing":
        return SetSlotImporting(slots, node_id)
    if name == b"node":
        with_keys = tuple(slot for slot in slots if _keys_left(ctx, slot, ctx.server.spread_databases()))
        return SetSlotNode(slots, node_id, with_keys)
    raise CommandError(SETSLOT_MISUSE)


def _visible_count(database: Keyspace, slot: int) -> int:
    """Counts a slot's keys. Those that an atomic migration has yet to reveal or trim do not count."""
    return 0 if slot in database.hidden_slots else database.slot_count(slot)


def _keys_left(ctx: Context, slot: int, databases: Sequence[Keyspace]) -> int:
    stored = sum([_visible_count(each, slot) for each in used_databases(databases)])
    return stored + sum(1 for _ in _deleted_in_doubt(ctx, slot, databases))


def _deleted_in_doubt(ctx: Context, slot: int, databases: Sequence[Keyspace]) -> Iterator[bytes]:
    """Yields the keys of a migrating or importing slot that are deleted here but may survive on the other
    node.

    An interrupted MIGRATE may have left a stale copy there. Such a key counts as still in the slot until
    another MIGRATE deletes the copy, so that the migration cannot finish and bring the key back.
    """
    if keys := ctx.server.slot_state.in_doubt.of_open_slot(slot):
        for each in databases:
            yield from (key for index, key in keys if index == each.index and each.stored(key) is None)


def _listed_database(ctx: Context, slot: int) -> Keyspace:
    """Returns the database whose keys COUNTKEYSINSLOT and GETKEYSINSLOT show.

    A tool such as redis-cli hands a slot over as soon as database 0 has no keys left. So in an open slot,
    database 0 then shows the keys of the next database that has any, and MIGRATE moves those too. A source
    that has become a replica meanwhile does the same, or the tool would take its slot for empty.
    """
    core, databases = core_of(ctx), ctx.server.spread_databases()
    is_open = slot in core.migrating or slot in core.importing or slot in ctx.server.slot_state.marks
    if ctx.db.index or not is_open or not _keys_left(ctx, slot, databases):
        return ctx.db
    return next(each for each in databases if _keys_left(ctx, slot, [each]))


def _is_in_home_slot(ctx: Context, database: Keyspace) -> bool:
    """On one shard, tools sample keys by their hash slots. With more, they must not take them for strays."""
    return ctx.server.is_sharded and not ctx.server.is_spread(database.index)


@command(
    "CLUSTER KEYSLOT",
    "key:string",
    group="cluster",
    since="3.0.0",
    flags="LOADING STALE",
    complexity="O(N) where N is the number of bytes in the key",
)
def cluster_keyslot(ctx: Context, key: bytes) -> Reply:
    """Computes the hash slot of a key."""
    core_of(ctx)
    return key_slot(key)


@command("CLUSTER COUNTKEYSINSLOT", "slot:integer", group="cluster", since="3.0.0", flags="STALE")
def cluster_countkeysinslot(ctx: Context, slot_text: bytes) -> Reply:
    """Counts the keys that this node has in a slot."""
    core_of(ctx)
    slot = integer(slot_text)
    if not 0 <= slot < SLOTS:
        raise CommandError("ERR Invalid slot")
    database = _listed_database(ctx, slot)
    if _is_in_home_slot(ctx, database):
        return len(database) if slot == HOME_SLOT else 0
    return _keys_left(ctx, slot, [database])


@command(
    "CLUSTER GETKEYSINSLOT",
    "slot:integer count:integer",
    group="cluster",
    since="3.0.0",
    flags="STALE",
    complexity="O(N) where N is the number of requested keys",
    tips=("nondeterministic_output",),
)
def cluster_getkeysinslot(ctx: Context, slot_text: bytes, count_text: bytes) -> Reply:
    """Lists some of the keys that this node has in a slot."""
    core_of(ctx)
    slot, count = integer(slot_text), integer(count_text)
    if not 0 <= slot < SLOTS or count < 0:
        raise CommandError("ERR Invalid slot or number of keys")
    database = _listed_database(ctx, slot)
    if _is_in_home_slot(ctx, database):
        return list(islice(database.keys(), count if slot == HOME_SLOT else 0))
    deleted = list(islice(_deleted_in_doubt(ctx, slot, [database]), count))
    stored = min(count - len(deleted), _visible_count(database, slot))
    return [*deleted, *database.slot_keys(slot, stored)]
