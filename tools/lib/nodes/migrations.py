"""Starts, lists and cancels atomic slot migrations, with the commands of Starling, Redis 8.4 or Valkey 9."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum
from typing import Any

from starling.tools.lib.client.connection import Arg, Client, ServerError, show
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.retry import is_transient
from starling.tools.lib.nodes.slots import from_ranges, parse_range, ranges
from starling.tools.lib.nodes.topology import Cluster

_REDIS_LIST = ("CLUSTER", "MIGRATION", "STATUS", "ALL")
_VALKEY_LIST = ("CLUSTER", "GETSLOTMIGRATIONS")


class Dialect(Enum):
    """A server's implementation of atomic slot migration. Slots move only between nodes of one dialect."""

    STARLING = "Starling"
    REDIS = "Redis"
    VALKEY = "Valkey"


class Outcome(Enum):
    RUNNING = "running"
    RETRYING = "retrying"
    """The import has failed, and the Redis target starts it again every second until it is cancelled."""
    COMPLETED = "completed"
    FAILED = "failed"
    CANCELLED = "cancelled"


_FINAL_STATES = {
    "completed": Outcome.COMPLETED,
    "success": Outcome.COMPLETED,
    "failed": Outcome.FAILED,
    "canceled": Outcome.CANCELLED,
    "cancelled": Outcome.CANCELLED,
}


@dataclass(frozen=True)
class SlotMigration:
    """An atomic slot migration, as its source or its target reports it. Only Starling reports the four
    counters; they are 0 on other servers.
    """

    id: str
    source_id: str
    target_id: str
    ranges: tuple[tuple[int, int], ...]
    state: str
    outcome: Outcome
    error: str = ""
    sent_keys: int = 0
    total_keys: int = 0
    sent_bytes: int = 0
    total_bytes: int = 0

    @property
    def slots(self) -> frozenset[int]:
        return from_ranges(self.ranges)

    @property
    def is_running(self) -> bool:
        return self.outcome in (Outcome.RUNNING, Outcome.RETRYING)


def dialect_of(client: Client) -> Dialect | None:
    """Returns the node's dialect, or None if it has no atomic slot migration or the user may not use it.

    Versions do not tell, because Starling and Valkey both report the Redis version that they imitate.
    """
    replies = client.pipeline([_REDIS_LIST, _VALKEY_LIST])
    for reply in replies:
        if isinstance(reply, ServerError) and is_transient(reply):
            raise reply
    like_redis, like_valkey = (isinstance(reply, list) for reply in replies)
    if like_redis:
        return Dialect.STARLING if like_valkey else Dialect.REDIS
    return Dialect.VALKEY if like_valkey else None


def common_dialect(source: Client, target: Client) -> Dialect | None:
    """Returns the dialect in which two nodes can migrate slots atomically, or None if there is none."""
    dialect = dialect_of(source)
    return dialect if dialect is not None and dialect is dialect_of(target) else None


def list_migrations(client: Client, dialect: Dialect) -> list[SlotMigration]:
    """Returns the node's running and recently ended migrations, newest first."""
    return _parse(client, client.call(*(_VALKEY_LIST if dialect is Dialect.VALKEY else _REDIS_LIST)))


def running_migrations(client: Client, dialect: Dialect | None = None) -> list[SlotMigration]:
    """Returns the migrations that the node is sending or receiving; none if it lacks the feature.

    A caller that polls should pass the result of dialect_of(), whose probes count as errors in INFO.
    """
    dialect = dialect or dialect_of(client)
    return [each for each in list_migrations(client, dialect) if each.is_running] if dialect else []


def cluster_migrations(cluster: Cluster) -> list[SlotMigration]:
    """Returns each running migration that a reachable primary knows of."""
    found: list[SlotMigration] = []
    for member in cluster.primaries:
        with suppress(AdminError):
            found += running_migrations(cluster.client(member))
    return distinct(found)


def distinct(migrations: Iterable[SlotMigration]) -> list[SlotMigration]:
    found: dict[str, SlotMigration] = {}
    for each in migrations:
        # Both ends list a migration, but only the target knows that it keeps failing.
        if each.id not in found or each.outcome is Outcome.RETRYING:
            found[each.id] = each
    return list(found.values())


def find_migration(client: Client, dialect: Dialect, migration_id: str) -> SlotMigration | None:
    """Returns a migration's status, or None if the node has forgotten it, for example in a restart."""
    if dialect is Dialect.VALKEY:
        listed = list_migrations(client, dialect)
    else:
        listed = _parse(client, client.call("CLUSTER", "MIGRATION", "STATUS", "ID", migration_id))
    return next((each for each in listed if each.id == migration_id), None)


def start_migration(
    client: Client, dialect: Dialect, slots: Iterable[int], target_id: str, max_bandwidth: int = 0
) -> str:
    """Starts a migration and returns its id. `client` is the source on Valkey, and otherwise the target.

    Only Starling obeys `max_bandwidth`, in bytes per second.
    """
    runs = tuple(ranges(slots))
    bounds = [bound for run in runs for bound in run]
    if dialect is not Dialect.VALKEY:
        limit: tuple[Arg, ...] = (
            ("MAXBANDWIDTH", max_bandwidth) if max_bandwidth and dialect is Dialect.STARLING else ()
        )
        return client.text("CLUSTER", "MIGRATION", "IMPORT", *bounds, *limit)
    client.call("CLUSTER", "MIGRATESLOTS", "SLOTSRANGE", *bounds, "NODE", target_id)
    for each in list_migrations(client, dialect):
        if (each.ranges, each.target_id) == (runs, target_id):
            return each.id
    raise AdminError(f"{show(client.address)} does not list the slot migration that it has just started")


def cancel_migration(client: Client, dialect: Dialect, migration_id: str) -> None:
    """Asks the node that started a migration to cancel it. It still completes if the hand-over has begun.

    Valkey can only cancel all migrations of a source together.
    """
    if dialect is not Dialect.VALKEY:
        client.call("CLUSTER", "MIGRATION", "CANCEL", "ID", migration_id)
        return
    with ignoring(Refusal.NO_MIGRATIONS):
        client.call("CLUSTER", "CANCELSLOTMIGRATIONS")


def cancel_failing(cluster: Cluster) -> list[SlotMigration]:
    """Cancels the imports that Redis keeps retrying, since they block all others, and returns them."""
    failing = [each for each in cluster_migrations(cluster) if each.outcome is Outcome.RETRYING]
    for each in failing:
        cancel_migration(cluster.client(cluster.find(each.target_id)), Dialect.REDIS, each.id)
    return failing


def _parse(client: Client, reply: Any) -> list[SlotMigration]:
    try:
        return [_migration(entry) for entry in reply]
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise AdminError(f"{show(client.address)} sent an invalid slot migration status: {error}") from error


def _migration(entry: Sequence[Any]) -> SlotMigration:
    fields = {
        name.decode(): value.decode(errors="replace") if isinstance(value, bytes) else value
        for name, value in zip(entry[::2], entry[1::2], strict=True)
    }
    is_valkey = "slot_ranges" in fields
    names = (
        ("name", "source_node", "target_node", "slot_ranges", "message")
        if is_valkey
        else ("id", "source", "dest", "slots", "last_error")
    )
    migration_id, source_id, target_id, slots, error = (fields.get(name) or "" for name in names)
    outcome = _FINAL_STATES.get(fields["state"], Outcome.RUNNING)
    if outcome is Outcome.FAILED and fields["operation"] == "import" and fields["end_time"] == -1:
        outcome = Outcome.RETRYING
    counters = [int(fields.get(name, 0)) for name in ("sent_keys", "total_keys", "sent_bytes", "total_bytes")]
    runs = tuple(map(parse_range, slots.split()))
    return SlotMigration(migration_id, source_id, target_id, runs, fields["state"], outcome, error, *counters)
