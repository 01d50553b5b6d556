"""Deletes the hidden keys that a migration leaves behind: the source's after a success, and the target's
after a failure. The replicas and the AOF get DEL commands.
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from itertools import product

from starling.cluster.core.core import Core
from starling.cluster.core.data.migration_commands import SlotsTrimmed
from starling.cluster.node.runtime.background import Background
from starling.cluster.node.world import World
from starling.cluster.server.migration.slot_keys import slot_counter, trimmed_databases
from starling.cluster.server.server import Server
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.gossip import slotset
from starling.protocol.resp.primitives import encode_command

KEYS_PER_STEP = 500


def delete_keys(server: Server, database: Keyspace, slot: int) -> int:
    """Deletes as many keys of a non-empty slot as one short step can, and returns their number."""
    count = database.slot_count(slot)
    if server.replication.feeds_anyone() or server.aof_buffer.is_open:
        keys = database.slot_keys(slot, KEYS_PER_STEP)
        command = encode_command([b"DEL", *keys])
        server.replication.feed(command, database.index)
        server.aof_buffer.feed(command, database.index)
        if len(keys) < count:
            for key in keys:
                database.discard(key)
            server.dirty += len(keys)
            return len(keys)
    database.drop_slot(slot)
    server.dirty += count
    return count


class Trimmer:
    """Trims one migration's slots at a time, in the background."""

    def __init__(self, world: World, server: Server, core: Core, background: Background) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._background = background
        self._is_running = False
        self._keys = self._trimmed = 0
        self._started = self._completed = self._interrupted = 0

    def update(self) -> None:
        """Starts trimming if any migration is ready for it."""
        if not self._is_running and (
            due := next(filter(self._may_trim, self._core.slot_map.migrations), None)
        ):
            self._is_running = True
            self._background.add(self._run(due))

    def _may_trim(self, migration_id: str) -> bool:
        server, migration = self._server, self._core.slot_map.migrations.get(migration_id)
        return (
            migration is not None
            and self._core.queries.may_trim(migration)
            and server.replication.primary is None
            and not (server.loading or server.scripting.is_suspended or server.paused(writes=True))
        )

    def _slots(self, migration_id: str) -> int | None:
        """Returns the slots to trim, or None if trimming has to pause."""
        if not self._may_trim(migration_id):
            return None
        return self._core.queries.slots_to_trim(self._core.slot_map.migrations[migration_id])

    def _run(self, migration_id: str) -> Iterator[None]:
        self._started += 1
        try:
            is_done = yield from self._trim(migration_id)
        finally:
            self._is_running = False
            self._keys = self._trimmed = 0
        self._completed += is_done
        self._interrupted += not is_done
        if is_done:
            self._core.execute(self._world.now_ms(), SlotsTrimmed(migration_id))

    def _trim(self, migration_id: str) -> Generator[None, None, bool]:
        """Returns whether the slots are empty. If not, the cron starts the job again."""
        server = self._server
        databases = trimmed_databases(server)
        count = slot_counter(databases)
        slots = self._slots(migration_id)
        if slots is None:
            return False
        filled = list(filter(count, slotset.to_slots(slots)))
        self._keys = sum(map(count, filled))
        step_end = KEYS_PER_STEP
        for database, slot in product(databases, filled):
            while database.slot_count(slot):
                self._trimmed += delete_keys(server, database, slot)
                if self._trimmed >= step_end:
                    step_end = self._trimmed + KEYS_PER_STEP
                    yield
                    if self._slots(migration_id) != slots:
                        return False
        return True

    def info_fields(self) -> dict[str, str | int]:
        return {
            "cluster_slot_migration_active_trim_running": int(self._is_running),
            "cluster_slot_migration_active_trim_current_job_keys": self._keys,
            "cluster_slot_migration_active_trim_current_job_trimmed": self._trimmed,
            "cluster_slot_migration_stats_active_trim_started": self._started,
            "cluster_slot_migration_stats_active_trim_completed": self._completed,
            "cluster_slot_migration_stats_active_trim_cancelled": self._interrupted,
        }
