"""The CLUSTER subcommands for atomic slot migration: Redis's MIGRATION, which is sent to the target, and
Valkey's MIGRATESLOTS, which is sent to the source. Both control the same migrations.

Source: the replies of Redis 8.8 and Valkey 9.1.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import count

from starling.cluster.commands.arguments import integer, integer_between
from starling.cluster.commands.cluster.members import ADMIN, core_of, refusal_as_error, text
from starling.cluster.commands.cluster.slots import PER_RANGE, sharded_core_of, slot_number
from starling.cluster.core.core import Core
from starling.cluster.server.context import Context
from starling.cluster.server.migration.tasks import MigrationTask, TaskState
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import QUOTED_BYTES_MAX, SYNTAX, CommandError
from starling.cluster.store.values.string import INT64_MAX
from starling.protocol.gossip import slotset
from starling.protocol.resp.types import OK, Reply

_WRONG_ARGUMENTS = "ERR wrong number of arguments for 'cluster|migration' command"
_UNKNOWN_ARGUMENT = "ERR unknown argument"
_ONLY_PRIMARIES = "ERR Slot migration can only be used on primary nodes."
_NODE_ID_BYTES = 40
_VALKEY_STATES = {TaskState.COMPLETED: "success", TaskState.CANCELED: "cancelled"}


def _first(slots: int) -> int:
    return (slots & -slots).bit_length() - 1


def _split_bandwidth(args: Sequence[bytes]) -> tuple[Sequence[bytes], int]:
    """Removes Starling's trailing MAXBANDWIDTH option. Returns the other arguments and the limit, or 0."""
    if len(args) < 3 or args[-2].upper() != b"MAXBANDWIDTH":
        return args, 0
    message = "ERR MAXBANDWIDTH must be a non-negative number of bytes per second"
    return args[:-2], integer_between(args[-1], 0, INT64_MAX, message)


def _progress(task: MigrationTask) -> dict[bytes, Reply]:
    """Returns the fields that Starling adds to the status, for progress bars."""
    return {
        b"total_keys": task.total_keys,
        b"sent_keys": task.sent_keys,
        b"total_bytes": task.total_bytes,
        b"sent_bytes": task.sent_bytes,
    }


def _listed(ctx: Context, ended_max: int) -> list[MigrationTask]:
    """Returns the running migrations and at most `ended_max` others, newest first."""
    ended = count()
    return [each for each in ctx.server.host.migrations.tasks() if each.is_running or next(ended) < ended_max]


# Redis


@command(
    "CLUSTER MIGRATION",
    "subcommand={import={IMPORT {start-slot:integer end-slot:integer}+"
    " [MAXBANDWIDTH bytes-per-second:integer]}"
    " | cancel={CANCEL {ID task-id | ALL}} | status={STATUS {ID task-id | ALL}}"
    " | save={SAVE {ID save-id:integer | ALL | DATASET}}}",
    arity=-4,
    group="cluster",
    since="8.4.0",
    flags=ADMIN,
    complexity=PER_RANGE,
)
def cluster_migration(ctx: Context, action: bytes, *args: bytes) -> Reply:
    """Starts importing slots atomically, shows or cancels slot migrations, or saves imported keys."""
    core_of(ctx)
    action, migrations = action.upper(), ctx.server.host.migrations
    if action == b"IMPORT":
        return _import(ctx, sharded_core_of(ctx), args)
    if action not in (b"STATUS", b"CANCEL", b"SAVE"):
        raise CommandError(_UNKNOWN_ARGUMENT)
    selector = args[0].upper()
    if (action, selector, len(args)) == (b"SAVE", b"DATASET", 1):
        ctx.server.slot_state.keys_arrived()  # Those of `starling restore` look like any other writes.
        selector = b"ALL"
    if selector not in (b"ID", b"ALL"):
        raise CommandError(_UNKNOWN_ARGUMENT)
    if len(args) != (2 if selector == b"ID" else 1):
        raise CommandError(_WRONG_ARGUMENTS)
    if action == b"SAVE":
        with refusal_as_error():
            return (
                migrations.save_imports()
                if selector == b"ALL"
                else int(migrations.has_saved(integer(args[1])))
            )
    if selector == b"ID":
        tasks = [task for task in migrations.tasks() if task.id == text(args[1])]
    else:
        tasks = _listed(ctx, ctx.server.options.cluster_slot_migration_max_archived_tasks)
    if action == b"CANCEL":
        return sum(migrations.cancel(task.id) for task in tasks)
    return [_redis_status(task) for task in tasks]


def _import(ctx: Context, core: Core, args: Sequence[bytes]) -> Reply:
    args, max_bandwidth = _split_bandwidth(args)
    slots = _redis_ranges(args)
    if core.me.is_replica:
        raise CommandError("ERR slot migration not allowed on replica.")
    if slots & slotset.from_slots((*core.migrating, *core.importing)):
        raise CommandError("ERR all slot states must be STABLE to start a slot migration task.")
    for task in ctx.server.host.migrations.tasks():
        if task.is_running and not task.is_export and task.slots & slots:
            first, last = next(
                each for each in slotset.to_ranges(slots) if slotset.from_ranges([each]) & task.slots
            )
            raise CommandError(f"ERR overlapping import exists for slot range: {first}-{last}")
    owners = _owners(core, slots, "ERR slot has no owner: {}")
    if len(owners) > 1:
        raise CommandError("ERR slots belong to different source nodes")
    if core.me.node_id in owners:
        raise CommandError("ERR this node is already the owner of the slot range")
    with refusal_as_error():
        return ctx.server.host.migrations.start_import(slots, owners.pop(), max_bandwidth).id.encode()


def _redis_ranges(args: Sequence[bytes]) -> int:
    if len(args) % 2:
        raise CommandError(_WRONG_ARGUMENTS)
    slots = 0
    for first_text, last_text in zip(args[::2], args[1::2], strict=True):
        first, last = slot_number(first_text), slot_number(last_text)
        if first > last:
            raise CommandError(f"ERR start slot number {first} is greater than end slot number {last}")
        added = slotset.from_ranges([(first, last)])
        if slots & added:
            raise CommandError(f"ERR Slot {_first(slots & added)} specified multiple times")
        slots |= added
    return slots


def _owners(core: Core, slots: int, unassigned_error: str) -> set[str]:
    """Returns the IDs of the slots' owners. Raises CommandError if a slot has none."""
    owners = set()
    while slots:
        owner = core.owners[_first(slots)]
        if owner is None:
            raise CommandError(unassigned_error.format(_first(slots)))
        owners.add(owner.node_id)
        slots = slotset.without(slots & (slots - 1), owner.owned)
    return owners


def _redis_status(task: MigrationTask) -> Reply:
    return {
        b"id": task.id.encode(),
        b"slots": task.ranges_text.encode(),
        b"source": task.source_id.encode(),
        b"dest": task.target_id.encode(),
        b"operation": b"migrate" if task.is_export else b"import",
        b"state": task.state.encode(),
        b"last_error": task.error.encode(),
        b"retries": 0,
        b"create_time": task.created_ms,
        b"start_time": task.started_ms,
        b"end_time": task.ended_ms,
        b"write_pause_ms": task.pause_ms,
        **_progress(task),
    }


# Valkey


@command(
    "CLUSTER MIGRATESLOTS",
    "migration-group={SLOTSRANGE range={start-slot:integer end-slot:integer}+ NODE node-id}+"
    " [MAXBANDWIDTH bytes-per-second:integer]",
    arity=-4,
    group="cluster",
    since="9.0.0",
    flags=ADMIN,
    complexity=PER_RANGE,
)
def cluster_migrateslots(ctx: Context, *arguments: bytes) -> Reply:
    """Starts moving slots of this node atomically to other primaries."""
    core, migrations = sharded_core_of(ctx), ctx.server.host.migrations
    if core.me.is_replica:
        raise CommandError(_ONLY_PRIMARIES)
    args, max_bandwidth = _split_bandwidth(arguments)
    groups: list[tuple[int, str]] = []
    position = requested = 0
    while position < len(args):
        slots, position = _valkey_ranges(args, position)
        _check_exportable(ctx, core, slots)
        if slots & requested:
            raise CommandError("ERR Slot ranges in migrations overlap")
        requested |= slots
        if position + 2 > len(args):
            raise CommandError(SYNTAX)
        groups.append((slots, _target_id(core, args[position + 1])))
        position += 2
    with refusal_as_error():
        for slots, target_id in groups:
            migrations.check(slots, core.me.node_id, target_id)
        for slots, target_id in groups:
            migrations.start_export(slots, target_id, max_bandwidth)
    return OK


def _valkey_ranges(args: Sequence[bytes], position: int) -> tuple[int, int]:
    """Parses `SLOTSRANGE start end ...`. Returns the slots, and the position of NODE or the end."""
    # valkey-cli 9.1 sends the keyword with its terminating NUL, which a C server does not notice.
    if args[position].upper().removesuffix(b"\0") != b"SLOTSRANGE":
        raise CommandError(SYNTAX)
    position += 1
    ranges: list[tuple[int, int]] = []
    slots = 0
    while position < len(args) and args[position].upper() != b"NODE":
        first = slot_number(args[position])
        if position + 1 == len(args):
            raise CommandError("ERR No end slot for final slot range")
        last = slot_number(args[position + 1])
        if first > last:
            raise CommandError(f"ERR Start slot number {first} is greater than end slot number {last}.")
        added = slotset.from_ranges([(first, last)])
        if slots & added:
            start, end = next(each for each in ranges if each[0] <= last and first <= each[1])
            raise CommandError(f"ERR Slot range {first}-{last} overlaps with previous range {start}-{end}.")
        ranges.append((first, last))
        slots |= added
        position += 2
    if not slots:
        raise CommandError("ERR No slot ranges specified")
    return slots, position


def _check_exportable(ctx: Context, core: Core, slots: int) -> None:
    owners = _owners(core, slots, "ERR Slot {} has no node served.")
    if len(owners) > 1:
        raise CommandError("ERR Requested slots span multiple shards")
    if core.me.node_id not in owners:
        raise CommandError("ERR Slots are not served by this node.")
    if slots & slotset.from_slots(core.migrating):
        raise CommandError("ERR Slots are being manually migrated")
    for task in ctx.server.host.migrations.tasks():
        if task.is_running and task.slots & slots:
            raise CommandError(f"ERR I am already migrating slot {_first(task.slots & slots)}.")


def _target_id(core: Core, name: bytes) -> str:
    if len(name) != _NODE_ID_BYTES:
        raise CommandError(f"ERR Invalid node name: {text(name[:QUOTED_BYTES_MAX])}")
    if text(name) == core.me.node_id:
        raise CommandError("ERR Target node can not be this node.")
    if core.members.get(text(name)) is None:
        raise CommandError(f"ERR Unknown node name: {text(name)}")
    return text(name)


@command(
    "CLUSTER GETSLOTMIGRATIONS",
    group="cluster",
    since="9.0.0",
    flags=ADMIN,
    complexity="O(N) where N is the number of running and recently ended migrations.",
)
def cluster_getslotmigrations(ctx: Context) -> Reply:
    """Lists this node's running and recently ended slot migrations, newest first."""
    core_of(ctx)
    tasks = _listed(ctx, ctx.server.options.cluster_slot_migration_log_max_len)
    return [_valkey_status(task) for task in tasks]


def _valkey_status(task: MigrationTask) -> Reply:
    return {
        b"name": task.id.encode(),
        b"operation": b"EXPORT" if task.is_export else b"IMPORT",
        b"slot_ranges": task.ranges_text.encode(),
        b"target_node": task.target_id.encode(),
        b"source_node": task.source_id.encode(),
        b"create_time": task.created_ms // 1000,
        b"last_update_time": max(task.created_ms, task.updated_ms) // 1000,
        b"last_ack_time": max(task.created_ms, task.acked_ms) // 1000,
        b"state": _VALKEY_STATES.get(task.state, task.state).encode(),
        b"message": task.error.encode(),
        b"cow_size": task.cow_bytes,
        b"remaining_repl_size": task.queued_bytes,
        **_progress(task),
    }


@command(
    "CLUSTER CANCELSLOTMIGRATIONS",
    group="cluster",
    since="9.0.0",
    flags=ADMIN,
    complexity="O(N) where N is the number of running migrations.",
)
def cluster_cancelslotmigrations(ctx: Context) -> Reply:
    """Cancels the running migrations of this node's slots, except those that are already committed."""
    if core_of(ctx).me.is_replica:
        raise CommandError(_ONLY_PRIMARIES)
    migrations = ctx.server.host.migrations
    exports = [task for task in migrations.tasks() if task.is_running and task.is_export]
    if not exports:
        raise CommandError("ERR No migrations ongoing")
    for task in exports:
        migrations.cancel(task.id)
    return OK
