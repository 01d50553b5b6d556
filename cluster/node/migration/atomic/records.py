"""Writes the records of atomic slot migrations to the replication stream and the AOF, and tells the cluster
core when they are durable. Each step of a hand-over waits for that.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.core import Core
from starling.cluster.core.data.migration_commands import MigrationsDurable
from starling.cluster.core.data.migration_records import Phase
from starling.cluster.engine.write_acks import WriteAcks
from starling.cluster.node.migration.durability import ReplicaDurability, may_write
from starling.cluster.node.world import World
from starling.cluster.server.server import Server


class MigrationRecords:
    """Replicates and persists this primary's migration records.

    `sync_aof` must write the AOF buffer and start an fsync, after which the caller calls update() again. The
    caller also settles the core after update().
    """

    def __init__(
        self, world: World, server: Server, core: Core, write_acks: WriteAcks, sync_aof: Callable[[], None]
    ) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._write_acks = write_acks
        self._sync_aof = sync_aof
        self.replicas = ReplicaDurability(world, server, core, write_acks)
        self._written_version = self._reported_version = 0
        self._written: list[tuple[int, int, int, int]] = []
        """The (version, replication offset, AOF position, time) of each write that is not yet durable."""
        self._new_copies: dict[str, int] = {}
        """For each import that has become ready and is not yet durable, the version that says so."""

    @property
    def are_reported(self) -> bool:
        return self._core.slot_map.migrations_version == self._reported_version

    def update(self) -> None:
        """Writes the records if they have changed, and reports those that have become durable."""
        core = self._core
        if self.are_reported:
            return
        if core.me.is_replica:
            self._written.clear()
            self._new_copies.clear()
            return
        if not may_write(self._server, core):
            return
        if self._written_version != core.slot_map.migrations_version:
            self._write()
        self._report_durable()

    def _write(self) -> None:
        core, server = self._core, self._server
        version = self._written_version = core.slot_map.migrations_version
        for key, record in core.slot_map.own_migrations.items():
            before = server.slot_state.migrations.get(key)
            if record.phase is Phase.READY and (before is None or before.phase is not Phase.READY):
                self._new_copies[key] = version
        has_changed = server.slot_state.publish_migrations()
        offset, now_ms = server.replication.offset, self._world.now_ms()
        self._written.append((version, offset, server.aof_buffer.appended_bytes, now_ms))
        if has_changed or core.slot_map.own_migrations:
            # As after a client's write, a replica that does not acknowledge it leaves the in-sync set.
            server.slot_state.written()
            server.replication.ask_for_acks()
            if self._write_acks.is_on:
                self._write_acks.update(now_ms)

    def _report_durable(self) -> None:
        records = self._core.slot_map.own_migrations
        self._new_copies = {
            key: version
            for key, version in self._new_copies.items()
            if version > self._reported_version and key in records and records[key].phase is Phase.READY
        }
        while self._written and self._is_durable(*self._written[0]):
            self._reported_version = self._written.pop(0)[0]
            self._core.execute(self._world.now_ms(), MigrationsDurable(self._reported_version))

    def _is_durable(self, version: int, offset: int, aof_bytes: int, written_ms: int) -> bool:
        # The source will delete its keys, however old they are. A new copy must therefore be on the target's
        # disk and replicas, even if those may otherwise lag.
        has_new_copy = version in self._new_copies.values()
        aof = self._server.aof_buffer
        needs_fsync = has_new_copy or (self._server.options.appendfsync == "always" and not aof.error)
        if aof.is_open and needs_fsync and aof.stored_bytes < aof_bytes:
            self._sync_aof()
            if aof.stored_bytes < aof_bytes:
                return False
        return self.replicas.have_record(offset, written_ms, has_new_copy=has_new_copy)

    def sync(self) -> None:
        """Starts to update the replicas and the disk during an import, to leave little for the hand-over."""
        server = self._server
        server.slot_state.written()
        server.replication.ask_for_acks()
        if server.aof_buffer.is_open:
            self._sync_aof()
