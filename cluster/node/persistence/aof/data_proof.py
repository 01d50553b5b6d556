"""Records which of a cluster node's acknowledged writes its files hold, and checks the files after a restart.

The record (core/data/saved_data.py) is withdrawn before the node acknowledges a write that it has not
fsynced. The settings after a restart therefore do not matter.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Protocol

from starling.cluster.core.core import Core
from starling.cluster.core.data.saved_data import DAMAGED_FILES, Coverage, SavedData
from starling.cluster.core.server_reports import DataLoaded, DataSaved
from starling.cluster.node.persistence.aof.rewrite import AofRewriter
from starling.cluster.node.persistence.aof.writer import AofWriter
from starling.cluster.node.runtime.errors import RESOURCE_ERRORS, error_text
from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import World
from starling.cluster.server.server import Server
from starling.protocol.data_state import DataState
from starling.protocol.position import Content, DataReport, Position, Relation, relation

RETRY_MS = 5000
WITHDRAWAL_WAIT_MS = 50
"""How long CONFIG SET waits to learn whether a proof can be withdrawn. On a slower disk, only acks wait."""


class NodesConfWriter(Protocol):
    """The part of CoreDriver that saves nodes.conf."""

    @property
    def save_error(self) -> str: ...

    @property
    def is_durable(self) -> bool: ...

    @property
    def awaits_data_layout(self) -> bool: ...

    def settle(self) -> None: ...

    def when_saved(self, action: Callable[[], None]) -> None: ...

    def wait_until_saved(self, timeout_ms: int | None = None) -> None: ...


class DataProof:
    """Keeps `Core.saved_data` and the ack log true."""

    def __init__(
        self,
        world: World,
        log: Log,
        server: Server,
        aof: AofWriter,
        rewriter: AofRewriter,
        writer: NodesConfWriter,
    ) -> None:
        assert server.core is not None
        assert aof.saved_writes is not None
        self._world = world
        self._log = log
        self._core: Core = server.core
        self._options = server.options
        self._replication = server.replication
        self._aof, self._aof_buffer = aof, server.aof_buffer
        self._rewriter = rewriter
        self._writer = writer
        self._acks = aof.ack_log
        self._is_running = self._was_kept_true = False
        self._may_have_proof = False
        """Whether the version of nodes.conf that is on disk may call the files complete."""
        self._retry_ms = self._unsaved_sources = 0
        self._inputs, self._growing_id, self._growing_changes = server.core.inputs, "", 0
        self._writes = aof.saved_writes

    def verify(self, loaded: DataReport, file_state: DataState, *, is_repaired: bool) -> DataLoaded:
        """Finds the state of the data that was loaded at startup, and what stays true in nodes.conf."""
        saved, verified = self._core.local_copy.saved_data, None
        self._is_running, self._may_have_proof = True, saved is not None and saved.is_complete
        if is_repaired and saved == DAMAGED_FILES:
            saved = None
        state = self._state_of(loaded, file_state, saved)
        if state is DataState.DAMAGED:
            verified = DAMAGED_FILES
        elif saved is not None and state is DataState.PROVEN:
            verified = SavedData(Coverage.FINAL, loaded.position, saved.source)
        elif saved is not None and state is DataState.RESTORED:
            verified = SavedData(Coverage.PARTIAL, loaded.position)
        lacks_aof = self._options.appendonly and state is DataState.EMPTY and file_state is DataState.SUSPECT
        return DataLoaded(replace(loaded, state=state), verified, lacks_aof)

    def _state_of(self, loaded: DataReport, file_state: DataState, saved: SavedData | None) -> DataState:
        position = loaded.position
        is_empty = loaded.content is Content.NOTHING and not position.id
        if file_state is DataState.DAMAGED:
            return file_state
        if saved == DAMAGED_FILES and not is_empty:
            self._log(
                "warning", "The data was found damaged before, and counts so until a full sync or a takeover."
            )
            return DataState.DAMAGED
        is_reached = saved is not None and relation(position, saved.position) is Relation.INCLUDES
        if saved is not None and saved.is_complete:
            last = self._acks.read() if saved.coverage is Coverage.GROWING else saved.position
            if is_reached and relation(position, last) is Relation.INCLUDES:
                self._log("notice", "The loaded data has every write that this node has acknowledged.")
                return DataState.PROVEN
            self._log("warning", "The loaded data may lack writes that this node has acknowledged.")
        if is_empty:
            return DataState.EMPTY
        if saved is None:  # Only replicas record partial coverage.
            return DataState.SUSPECT if self._core.me.is_replica else file_state
        # An empty node must not replace a primary that may return with the keys.
        is_copy = (is_reached and not saved.is_complete) or (position.id and loaded.content is Content.KEYS)
        return file_state if is_copy else DataState.SUSPECT

    def update(self) -> None:
        """Called when the role, the settings or the data change."""
        self._growing_id = ""
        if self._is_running:
            self._save(self._describe())

    def primary_reached(self) -> None:
        """Keeps this replica's acks from counting until nodes.conf names the source of its data. After a
        restart, data from any other source than the primary that lists it is not electable.
        """
        self.update()
        if self._writer.awaits_data_layout:
            self._count_unsaved_source(1)
            self._writer.when_saved(lambda: self._count_unsaved_source(-1))

    def _count_unsaved_source(self, change: int) -> None:
        self._unsaved_sources += change
        self._save(self._core.local_copy.saved_data)

    def aof_synced(self) -> None:
        """Like update(), between an fsync of the AOF and its acks. Usually only the offset has changed."""
        # Without a backlog the position stands still, and a first proof can wait for the cron.
        if self._may_have_proof or self._replication.backlog is not None:
            self._follow_aof()

    def _follow_aof(self) -> None:
        if self._is_still_growing() and (offset := self._aof.synced_position_offset()) >= 0:
            try:
                self._acks.advance(offset)
            except RESOURCE_ERRORS:
                self.update()  # This tries again, and withdraws the proof if that fails too.
        else:
            self.update()

    def _is_still_growing(self) -> bool:
        """Checks all that can end a growing proof without a call of update()."""
        if self._replication.divergence.error or not self._is_running:
            return False
        return self._growing_changes == self._changes() and self._growing_id == self._replication.id

    def _changes(self) -> int:
        """Each of these counters only grows, so their sum changes whenever one does."""
        return self._inputs.value + self._replication.data_generation + self._aof_buffer.gaps

    def tick(self) -> None:
        self._follow_aof()  # PINGs in the replication stream advance the position without an fsync.
        self._acks.tick()
        if self._options.appendonly:
            self._writes.report()
            self._writer.settle()

    def start(self) -> None:
        """Raises OSError if the files would become outdated while nodes.conf still calls them complete."""
        self.update()
        self._was_kept_true = self._is_kept_true()
        self._await_save(is_kept_true=self._was_kept_true)

    def apply_settings(self, *, leaves_folder: bool = False) -> None:
        """Called before a changed setting takes effect. Raises OSError like start(), if the node would leave
        the proof behind, or could acknowledge no write because of it.
        """
        if leaves_folder and self._may_have_proof:
            self._save(None)
            self._await_save(is_kept_true=False)
            return
        self.update()
        was_kept_true, is_kept_true = self._was_kept_true, self._is_kept_true()
        if was_kept_true and self._replication.has_outdated_proof and self._options.cluster_write_acks:
            self._await_save(WITHDRAWAL_WAIT_MS, is_kept_true=is_kept_true)
        self._was_kept_true = is_kept_true

    def _is_kept_true(self) -> bool:
        return self._options.appendonly and self._aof.syncs_every_write

    def _await_save(self, timeout_ms: int | None = None, *, is_kept_true: bool) -> None:
        self._writer.wait_until_saved(timeout_ms)
        if self._may_have_proof and self._writer.save_error and not is_kept_true:
            raise OSError(f"can't update cluster config file: {self._writer.save_error}")
        self._save(self._core.local_copy.saved_data)

    def stop(self, *, has_snapshot: bool) -> None:
        """Records the last position at a clean shutdown, which a final save or fsync has reached."""
        replication = self._replication
        is_counted = replication.backlog is not None and not replication.awaits_aof()
        if self._is_running and is_counted and self._has_all_writes() and not self._is_unfit():
            self._save(SavedData(Coverage.FINAL, replication.position(), self._core.local_copy.data_source))
        if self._is_running and (has_snapshot or self._options.appendonly):
            self._writes.report()
        self._is_running = False

    def _has_all_writes(self) -> bool:
        """Returns whether the data in memory has every write that this node has acknowledged."""
        core = self._core
        is_in_shard = core.me.is_replica or core.slot_map.can_be_failed_over()
        return is_in_shard and self._replication.data.state.is_complete

    def _is_unfit(self) -> bool:
        """Returns whether the data has a defect that a restart would hide."""
        is_old = self._core.local_copy.is_outdated()
        return is_old or self._replication.data.state.is_flawed or self._rewriter.has_gaps

    def _describe(self) -> SavedData | None:
        aof, saved = self._aof, self._core.local_copy.saved_data
        has_old_aof = self._options.appendonly and not aof.matches_memory
        if self._replication.data.state is DataState.DAMAGED or (has_old_aof and saved == DAMAGED_FILES):
            return DAMAGED_FILES
        if not self._options.appendonly or self._is_unfit():
            return None
        # Without a backlog, writes do not advance the position. With write acks there are then none.
        is_counted = self._replication.backlog is not None or self._options.acks_need_disk()
        if not (aof.syncs_every_write and is_counted) or self._world.now_ms() < self._retry_ms:
            return self._partial()
        if not aof.matches_memory:
            return self._old_aof()
        if not self._has_all_writes():
            return self._partial()
        position = aof.synced_position()
        return self._growing(position) if position.id else saved

    def _old_aof(self) -> SavedData | None:
        """Describes the AOF from before a full sync. It stays complete, because a replica's acks do not count
        until it has a new one.
        """
        saved = self._core.local_copy.saved_data
        if self._core.members.my_primary() is None:
            return self._partial()
        if saved is not None and saved.coverage is Coverage.GROWING:
            return replace(saved, coverage=Coverage.FINAL, position=self._acks.last)
        return saved

    def _growing(self, position: Position) -> SavedData | None:
        saved, source = self._core.local_copy.saved_data, self._core.local_copy.data_source
        try:
            self._acks.append(position)
        except RESOURCE_ERRORS as error:
            self._log("warning", f"Could not write {self._acks.name}: {error_text(error)}")
            self._retry_ms = self._world.now_ms() + RETRY_MS
            return self._partial()
        if position.id == self._replication.id:
            self._growing_id, self._growing_changes = position.id, self._changes()
        if saved is not None and (saved.coverage, saved.source) == (Coverage.GROWING, source):
            return saved if saved.position.id == position.id else replace(saved, position=position)
        return SavedData(Coverage.GROWING, position, source)

    def _partial(self) -> SavedData | None:
        core, saved = self._core, self._core.local_copy.saved_data
        if not core.me.is_replica:
            return None
        if core.local_copy.data.state.is_complete and self._aof.matches_memory:
            position = self._replication.position()
            if saved is None or saved.position.id != position.id:
                return SavedData(Coverage.PARTIAL, position)
        return saved and SavedData(Coverage.PARTIAL, saved.position)

    def _save(self, saved: SavedData | None) -> None:
        before = self._core.local_copy.saved_data
        is_complete = saved is not None and saved.is_complete
        if saved is not before and saved != before:
            self._core.execute(self._world.now_ms(), DataSaved(saved))
            self._writer.settle()
            if self._may_have_proof and not is_complete:
                self._acks.remove()
        self._may_have_proof = is_complete or (self._may_have_proof and not self._writer.is_durable)
        is_outdated = (self._may_have_proof and not is_complete) or self._unsaved_sources > 0
        if self._replication.has_outdated_proof != is_outdated:
            self._replication.has_outdated_proof ^= True
            # The primary has ignored our acks meanwhile, and does not ask again.
            self._world.call_at(self._world.now_ms(), self._replication.links.acknowledge_stream)
