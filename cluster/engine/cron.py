"""Periodic tasks that run ten times a second: ending client pauses, eviction, active expiry and timing out
blocked clients.

A million keys may expire at once. Each tick therefore evicts and expires only a first small batch, and the
remaining batches run in the background, between client requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from starling.cluster.engine.eviction import Eviction
from starling.cluster.engine.expiry import expire_batch, has_expired
from starling.cluster.engine.propagate import Propagation
from starling.cluster.engine.scripts import ScriptCalls
from starling.cluster.engine.unblocking import Unblocker
from starling.cluster.server.server import Server
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.values.signals import handle_signals

STEP_KEYS = 100
"""The maximum number of keys per database that one batch of active expiry deletes."""
SLICE_NS = 1_000_000
"""How long batches run back to back in the background. For the latency monitor, that is one expiry cycle."""
_SHRINK_INTERVAL_MS = _REFRESH_INTERVAL_MS = 1000


class EngineCron:
    """Runs the periodic tasks of one node's engine, like serverCron() in Redis."""

    def __init__(
        self,
        server: Server,
        eviction: Eviction,
        propagation: Propagation,
        unblocker: Unblocker,
        scripts: ScriptCalls,
        retry_postponed: Callable[[], None],
    ) -> None:
        self._server = server
        self._eviction = eviction
        self._propagation = propagation
        self._unblocker = unblocker
        self._scripts = scripts
        self._retry_postponed = retry_postponed
        self._is_busy = self._has_expired = False
        self._loop, self._import_stage = server.statistics.loop, server.import_stage
        self._shrink_ms = self._refresh_ms = 0
        self._refreshed_for: tuple[object, ...] = ()

    def tick(self) -> None:
        """Runs the periodic tasks. While a script has yielded, it skips those that would change its data."""
        server = self._server
        self._refresh()
        if server.scripting.is_suspended:
            self._scripts.tick()
            return
        try:
            self._retry_postponed()
            if server.search.indexes or server.queries.cursors.open or server.queries.postponed:
                server.queries.tick()
                server.search.tick()
            if server.tracking.is_used:
                server.tracking.shrink(server.options.tracking_table_max_keys)
        finally:  # An error in one task must not stop expiry or the timeouts of blocked clients.
            try:
                self._measure_stale_keys()
                self._start_cycle()
            finally:
                self._end_tick()

    def run_due_work(self) -> None:
        while self._server.active_expiry and not self._server.loading and self._expire_batch():
            handle_signals()
        self._tick_waiters()

    def _refresh(self) -> None:
        """Calls Server.refresh() if its result may have changed, and at least once a second."""
        server = self._server
        now_ms, replication = server.clock.monotonic_ms(), server.replication
        state = self._loop.commands, replication.primary, replication.pinned, self._import_stage.name
        is_due = now_ms >= self._refresh_ms or state != self._refreshed_for
        if is_due or server.pauses or server.near_limit or server.has_neared_limit():
            server.refresh()
            self._refreshed_for, self._refresh_ms = state, now_ms + _REFRESH_INTERVAL_MS

    def _end_tick(self) -> None:
        server = self._server
        try:
            if server.waiters:
                self._tick_waiters()
        finally:
            now_ms = server.clock.monotonic_ms()
            server.statistics.sample(now_ms)
            if now_ms >= self._shrink_ms:
                self._shrink_ms = now_ms + _SHRINK_INTERVAL_MS
                self._free_unused_memory()

    def _free_unused_memory(self) -> None:
        server = self._server
        for table in (server.pubsub, server.tracking, server.waiters, server.watches):
            table.free_unused_memory()

    def _tick_waiters(self) -> None:
        """Retries, times out or redirects blocked clients. It follows expiry, which can unblock them."""
        self._server.waiters.touch_due(self._server.clock.now_ms)
        self._unblocker.serve_ready()
        self._unblocker.expire()
        if self._server.core is not None:
            self._unblocker.redirect()

    def _measure_stale_keys(self) -> None:
        """Measures which share of the keys with a TTL had expired at the last tick."""
        server, statistics = self._server, self._server.statistics
        if not (statistics.tick_expired_keys or self._is_busy or statistics.expired_stale_share):
            return
        deleted, statistics.tick_expired_keys = statistics.tick_expired_keys, 0
        stale = deleted
        if self._is_busy and self._has_expired:
            stale += sum(map(server.ttl_samples.expired_keys, filter(Keyspace.has_expired, server.databases)))
        total = deleted + sum([len(each.expiry) for each in server.databases]) if stale else 1
        statistics.add_stale_share(stale / total)

    def _start_cycle(self) -> None:
        """Starts a cycle of eviction, active expiry and Lua garbage collection, unless one is running."""
        if not self._is_busy and self._has_work() and self._run_slice(0):
            self._is_busy = True
            self._server.host.in_background(self._steps())

    def _has_work(self) -> bool:
        server = self._server
        if server.near_limit or self._propagation.pending or has_expired(server):
            return True
        return not server.scripting.is_suspended and server.scripting.collect()

    def _steps(self) -> Iterator[bool]:
        try:
            while self._run_slice(SLICE_NS):
                yield True
        finally:
            self._is_busy = False

    def _run_slice(self, duration_ns: int) -> bool:
        """Runs small batches of eviction, Lua garbage collection and active expiry for `duration_ns`, and at
        least one. Returns whether work remains.
        """
        server, clock = self._server, self._server.clock
        if server.scripting.is_suspended:  # the data must not change while a script is running
            return False
        end_ns, expiry_ns = clock.stopwatch_ns() + duration_ns, 0
        while True:
            if server.near_limit:
                self._eviction.run_between_requests()
            has_more = (server.near_limit and self._eviction.has_more) or server.scripting.collect()
            began_ns = clock.stopwatch_ns()
            self._has_expired = server.active_expiry and self._expire_batch()
            now_ns = clock.stopwatch_ns()
            expiry_ns += now_ns - began_ns
            has_more = has_more or self._has_expired
            if not has_more or now_ns >= end_ns:
                break
        if duration_ns and self._has_expired:
            server.statistics.expiry_time_caps += 1
        server.statistics.expiry_ns += expiry_ns
        server.record_latency("expire-cycle", expiry_ns)
        return has_more

    def _expire_batch(self) -> bool:
        """Deletes one batch of expired keys and hash fields. Returns whether more have expired."""
        self._server.statistics.tick_expired_keys += expire_batch(self._server, self._propagation, STEP_KEYS)
        return has_expired(self._server)
