"""Periodic tasks that run ten times a second: ending client pauses, eviction, active expiry and timing out
blocked clients.

A million keys may expire at once. Each tick therefore evicts and expires only a first small batch, and the
remaining batches run in the background, between client requests.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import ExitStack

from starling.cluster.engine.eviction import Eviction
from starling.cluster.engine.expiry import expire_batch, has_expired
from starling.cluster.engine.propagate import Propagation
from starling.cluster.engine.scripts import ScriptCalls
from starling.cluster.engine.unblocking import Unblocker
from starling.cluster.server.server import Server
from starling.cluster.store.keyspace import Keyspace

STEP_KEYS = 100
"""The maximum number of keys per database that one batch of active expiry deletes."""
SLICE_NS = 1_000_000
"""How long batches run back to back in the background. For the latency monitor, that is one expiry cycle."""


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
        self._expired_keys = 0
        """The number of keys that active expiry has deleted since the last tick."""

    def tick(self) -> None:
        """Runs the periodic tasks. While a script has yielded, it skips those that would change its data."""
        server = self._server
        server.save_failed = self._save_failed()
        server.refresh()
        if server.scripting.is_suspended:
            self._scripts.tick()
            return
        # Each step runs even if an earlier one raises. ExitStack calls them from the last to the first.
        with ExitStack() as steps:
            steps.callback(server.statistics.sample, server.clock.monotonic_ms())
            steps.callback(self._free_unused_memory)
            steps.callback(self._tick_waiters)
            steps.callback(self._start_cycle)
            steps.callback(self._measure_stale_keys)
            steps.callback(server.tracking.shrink, server.options.tracking_table_max_keys)
            self._retry_postponed()

    def _free_unused_memory(self) -> None:
        server = self._server
        for table in (server.pubsub, server.tracking, server.waiters, server.watches):
            table.free_unused_memory()

    def _save_failed(self) -> bool:
        options = self._server.options
        if not options.stop_writes_on_bgsave_error or not options.save:
            return False
        return self._server.host.info_fields("persistence").get("rdb_last_bgsave_status") == "err"

    def _tick_waiters(self) -> None:
        """Retries, times out or redirects blocked clients. It follows expiry, which can unblock them."""
        if not self._server.waiters:
            return
        self._server.waiters.touch_due(self._server.clock.now_ms)
        self._unblocker.serve_ready()
        self._unblocker.expire()
        if self._server.core is not None:
            self._unblocker.redirect()

    def _measure_stale_keys(self) -> None:
        """Measures which share of the keys with a TTL had expired at the last tick."""
        server = self._server
        deleted, self._expired_keys = self._expired_keys, 0
        stale = deleted
        if self._is_busy and self._has_expired:
            stale += sum(map(server.ttl_samples.expired_keys, filter(Keyspace.has_expired, server.databases)))
        total = deleted + sum(len(each.expiry) for each in server.databases) if stale else 1
        server.statistics.add_stale_share(stale / total)

    def _start_cycle(self) -> None:
        """Starts a cycle of eviction, active expiry and Lua garbage collection, unless one is running."""
        if not self._is_busy and self._run_slice(0):
            self._is_busy = True
            self._server.host.in_background(self._steps())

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
        server, stopwatch_ns = self._server, self._server.clock.stopwatch_ns
        if server.scripting.is_suspended:  # the data must not change while a script is running
            return False
        end_ns, expiry_ns = stopwatch_ns() + duration_ns, 0
        while True:
            if server.near_limit:
                self._eviction.run_between_requests()
            has_more = (server.near_limit and self._eviction.has_more) or server.scripting.collect()
            began_ns = stopwatch_ns()
            self._has_expired = server.active_expiry and self._expire_batch()
            now_ns = stopwatch_ns()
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
        self._expired_keys += expire_batch(self._server, self._propagation, STEP_KEYS)
        return has_expired(self._server)
