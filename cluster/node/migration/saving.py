"""Writes keys that have arrived from another shard to the disks of this shard.

Such keys may have been on the source's disk for years, so they cannot wait for a save point like new writes.
A *request* covers all keys that have arrived so far. Each node fulfills it according to its own settings:
with an fsync of the AOF, with a background save, or at once if it does not persist. The primary sends its
requests through the replication stream, and a replica reports the oldest one that it has yet to fulfill.
"""

from __future__ import annotations

from functools import partial
from typing import NamedTuple

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.core import Core
from starling.cluster.engine.engine import Engine
from starling.cluster.node.migration.durability import may_write, responsive_replicas
from starling.cluster.node.persistence.parts import Persistence
from starling.cluster.node.world import World
from starling.cluster.server.server import Server

INTERVAL_MS = 1000
"""The shortest time between two requests that nobody waits for, so that a stream of keys shares its forks."""


class _Request(NamedTuple):
    number: int
    snapshot: int
    """The number of the first RDB snapshot that has the keys."""
    aof_bytes: int
    offset: int


class ImportSaver:
    """Tracks the requests of a primary or a replica."""

    def __init__(
        self, world: World, server: Server, core: Core, engine: Engine, persistence: Persistence
    ) -> None:
        self._world = world
        self._server = server
        self._core = core
        self._engine = engine
        self._rdb = persistence.rdb
        self._aof = persistence.aof
        self._aof_rewriter = persistence.aof_rewriter
        self._state = server.slot_state
        self._number = 0
        self._unsaved: list[_Request] = []
        """The requests that this node has yet to fulfill, oldest first."""
        self._unconfirmed: list[_Request] = []
        """The requests that this primary or one of its replicas has yet to fulfill."""
        self._replicas: dict[int, int] = {}
        """The latest report of each replica, by its session id."""
        self._next_ms = 0
        self._aof_bytes = 0
        """The position in the AOF after the last imported key, or -1 while that is yet to be propagated."""
        self._is_awake = False
        self._state.on_keys_arrived = self._keys_arrived
        self._state.on_save_requested = self._add

    def _keys_arrived(self) -> None:
        # The source's MIGRATE may be waiting for the fsync.
        if self._server.aof_buffer.is_open:
            self._aof_bytes = -1
            self.wake()

    def request(self) -> int:
        """Starts to save the received keys, and returns a number for is_saved(). Raises CommandRefused."""
        if not self._may_request():
            raise CommandRefused("TRYAGAIN The node is not accepting writes")
        if self._state.has_new_imports:
            self._number += 1
            self._next_ms = self._world.now_ms() + INTERVAL_MS
            self._state.request_save(self._number)
            self._unconfirmed.append(self._add(self._number))
            self._server.replication.ask_for_acks()
        return self._number

    def _may_request(self) -> bool:
        # During a pause, as for a manual failover, the replication offset must stand still.
        return may_write(self._server, self._core) and not self._server.paused(writes=True)

    def _add(self, number: int) -> _Request:
        server = self._server
        snapshot = self._rdb.started_snapshots + 1
        request = _Request(number, snapshot, server.aof_buffer.appended_bytes, server.replication.offset)
        if self._unsaved and self._has_failed(self._unsaved[0]):
            del self._unsaved[1:]  # Requests must not pile up while the disk is broken.
        self._unsaved.append(request)
        self._state.unsaved_request = self._state.unsaved_request or number
        self.wake()
        return request

    def is_saved(self, number: int) -> bool:
        """Returns whether we and our replicas have met a request. Raises CommandRefused if we failed."""
        if number > self._number or self._core.me.is_replica:
            raise CommandRefused("TRYAGAIN The node has restarted or become a replica")
        self._drop_fulfilled()
        waiting = [each for each in self._unconfirmed if each.number <= number]
        if waiting and self._has_failed(waiting[-1]):
            raise CommandRefused("MISCONF The target could not write the keys to its disk; see its log")
        return not waiting

    def replica_reported(self, session_id: int, number: int) -> None:
        sessions = self._server.sessions
        self._replicas = {key: each for key, each in self._replicas.items() if key in sessions}
        self._replicas[session_id] = number

    def _is_on_disk(self, request: _Request) -> bool:
        if self._server.options.appendonly:
            return self._is_synced(request.aof_bytes)
        return not self._server.options.save or self._rdb.saved_snapshot >= request.snapshot

    def _is_synced(self, aof_bytes: int) -> bool:
        return self._aof.queue.has_base and self._server.aof_buffer.stored_bytes >= aof_bytes

    def _has_failed(self, request: _Request) -> bool:
        if self._is_on_disk(request):
            return False
        if self._server.options.appendonly:
            return (
                bool(self._server.aof_buffer.error)
                if self._aof.queue.has_base
                else not self._aof_rewriter.last_ok
            )
        return self._rdb.failed_snapshot >= request.snapshot

    def _is_on_replicas(self, request: _Request) -> bool:
        return not any(
            each.ack_offset < request.offset or 0 < self._replicas.get(each.session_id, 0) <= request.number
            for each in responsive_replicas(self._world, self._server)
            if each.node_id
        )

    def _drop_fulfilled(self) -> None:
        self._unconfirmed = [
            each for each in self._unconfirmed if not (self._is_on_disk(each) and self._is_on_replicas(each))
        ]

    def wake(self) -> None:
        if not self._is_awake:
            self._is_awake = True
            self._world.call_at(self._world.now_ms(), partial(self._engine.when_idle, self.update))

    def update(self) -> None:
        """Starts the saves and fsyncs that are due. Called by the cron, and when one has ended."""
        self._is_awake = False
        state = self._state
        has_requests = self._unsaved or self._unconfirmed or state.unsaved_request
        if not (has_requests or state.has_new_imports or self._aof_bytes):
            return
        now_ms = self._world.now_ms()
        self._unsaved = [each for each in self._unsaved if not self._is_on_disk(each)]
        if state.has_new_imports and not self._unsaved and now_ms >= self._next_ms and self._may_request():
            self.request()
        self._drop_fulfilled()
        self._start_writing()
        # A replica with a broken disk does not hold up its primary. It has logged the error, and retries.
        is_saving = self._unsaved and not self._has_failed(self._unsaved[0])
        before, state.unsaved_request = state.unsaved_request, self._unsaved[0].number if is_saving else 0
        if state.unsaved_request != before:
            self._server.replication.links.acknowledge_stream()

    def _start_writing(self) -> None:
        server = self._server
        if self._aof_bytes < 0:
            self._aof_bytes = server.aof_buffer.appended_bytes
        if self._server.options.appendonly:
            aof_bytes = max(self._aof_bytes, self._unsaved[-1].aof_bytes if self._unsaved else 0)
            if aof_bytes and not self._is_synced(aof_bytes):
                self._aof.sync_soon()
        elif server.options.save and self._unsaved and not (server.loading or server.scripting.is_suspended):
            self._rdb.save_soon()
