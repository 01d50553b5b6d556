"""Schedules active defragmentation: when a pass over the data starts, and how much CPU time it gets.

Source: the ACTIVE DEFRAGMENTATION section of redis.conf and valkey.conf
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from itertools import chain

from starling.cluster.node.runtime.log import Log
from starling.cluster.node.world import Timer, World
from starling.cluster.server.server import Server
from starling.cluster.store.defrag import defragment
from starling.cluster.store.relocator import Relocator

STEP_WORK_MAX = 10_000
"""The cap on `active-defrag-max-scan-fields`, so that no setting lets a step stall the node."""
CATCH_UP_MS_MAX = 100
"""A slice that starts late makes up for the delay, for at most as long as that and this time. Otherwise long
requests would leave a pass one short slice each, whatever its effort.
"""
SETTLED_MS, SETTLED_GROWTH = 2000, 1.01
"""The burst that caused a pass may outlast it, and leave almost `active-defrag-ignore-bytes` behind for good.
So one closing pass may follow, once the fragmented bytes have grown by less than this factor for this long.
"""
FUTILE_MISSES_PER_HIT = 100
FUTILE_REST_MS = 30_000
FUTILE_GROWTH = 1.25
"""A pass that moved almost nothing shows that the remaining gaps cannot be closed. The next one waits for
FUTILE_REST_MS, or until the fragmented bytes have grown by this factor.
"""


class ActiveDefrag:
    """Runs defragmentation passes in time slices while `activedefrag` is on and the thresholds are met.

    `when_idle` delays a call until no script is suspended, because its command may point into the data.
    """

    def __init__(
        self, world: World, log: Log, server: Server, when_idle: Callable[[Callable[[], None]], None]
    ) -> None:
        self._when_idle = when_idle
        self._world = world
        self._log = log
        self._server = server
        self._relocator = world.relocator or Relocator()
        self._steps: Iterator[bool] | None = None
        self._timer: Timer | None = None
        self._effort = 0
        """The percentage of the time that the running pass may use, or 0 if none is running."""
        self._began_ms = self._total_ms = self._hits_before = self._misses_before = 0
        self._due_ms = self._rest_until_ms = self._futile_bytes = 0
        self._has_warned = self._is_closing = False
        self._last_growth: tuple[int, int] | None = None
        """While a closing pass may follow, the time and the fragmented bytes when these last grew."""

    def tick(self) -> None:
        """Starts, resumes or cancels a pass, and adjusts its effort."""
        options = self._server.options
        if not options.activedefrag:
            if self._effort or self._is_closing or self._steps is not None:
                self.stop()
            self._rest_until_ms, self._last_growth = 0, None
        elif self._world.relocator is None:
            self._warn()
        elif not self._must_wait():
            # As in Redis, a pass does not slow down as it succeeds.
            effort = max(self._effort, self._needed_effort())
            if effort:
                effort = max(effort, options.active_defrag_cycle_min)
                self._effort = min(effort, options.active_defrag_cycle_max)
                self._resume()

    def stop(self) -> None:
        """Ends the running pass, if there is one."""
        if self._timer is not None:
            self._timer.cancel()
        self._total_ms += self._current_ms()
        self._steps, self._timer, self._effort, self._is_closing = None, None, 0, False

    def _warn(self) -> None:
        if not self._has_warned:
            self._has_warned = True
            self._log("notice", "activedefrag has no effect in the pure-Python build or with PYTHONMALLOC.")

    def _must_wait(self) -> bool:
        """Moving data would copy the pages shared with a child."""
        return self._world.has_child() or self._server.loading

    def _needed_effort(self) -> int:
        options, used = self._server.options, self._server.memory.used_bytes()
        fragmented = self._world.allocated().fragmented_bytes
        lower, upper = options.active_defrag_threshold_lower, options.active_defrag_threshold_upper
        percent = 100 * fragmented // max(1, used)
        if self._steps is None and self._has_settled(fragmented) and percent >= lower:
            self._is_closing = True
            return options.active_defrag_cycle_max
        if fragmented < options.active_defrag_ignore_bytes or percent < lower:
            return 0
        if self._world.now_ms() < self._rest_until_ms and fragmented < FUTILE_GROWTH * self._futile_bytes:
            return 0
        least, most = options.active_defrag_cycle_min, options.active_defrag_cycle_max
        return most if percent >= upper else least + (most - least) * (percent - lower) // (upper - lower)

    def _has_settled(self, fragmented: int) -> bool:
        """True once after a pass, when the fragmented bytes have stopped growing."""
        if self._last_growth is None:
            return False
        (grew_ms, grown_bytes), now_ms = self._last_growth, self._world.now_ms()
        if fragmented > SETTLED_GROWTH * grown_bytes:
            self._last_growth = now_ms, fragmented
        elif now_ms - grew_ms >= SETTLED_MS:
            self._last_growth = None
        return self._last_growth is None

    def _resume(self) -> None:
        relocator, now_ms = self._relocator, self._world.now_ms()
        relocator.step_work = min(self._server.options.active_defrag_max_scan_fields, STEP_WORK_MAX)
        if self._steps is None:
            self._steps = chain.from_iterable(defragment(each, relocator) for each in self._server.databases)
            self._began_ms, self._hits_before, self._misses_before = now_ms, relocator.hits, relocator.misses
        if self._timer is None:
            self._schedule(now_ms)

    def _schedule(self, due_ms: int) -> None:
        self._due_ms = due_ms
        self._timer = self._world.call_at(due_ms, lambda: self._when_idle(self._run_slice))

    def _run_slice(self) -> None:
        world, options = self._world, self._server.options
        self._timer = None
        if self._steps is None or not options.activedefrag or self._must_wait():
            return
        work_per_rest, late_ms = self._effort / (100 - self._effort), max(0, world.now_ms() - self._due_ms)
        owed_ns = 1e6 * min(late_ms * work_per_rest, late_ms, CATCH_UP_MS_MAX)
        began_ns, slice_ns = world.stopwatch_ns(), max(1000 * options.active_defrag_cycle_us, owed_ns)
        has_more = any(world.stopwatch_ns() - began_ns >= slice_ns for _ in self._steps)
        spent_ns = world.stopwatch_ns() - began_ns
        self._server.record_latency("active-defrag-cycle", spent_ns)
        if has_more:
            self._schedule(world.now_ms() + round((spent_ns - owed_ns) / work_per_rest / 1e6))
        else:
            self._finish()

    def _finish(self) -> None:
        hits, misses = self._relocator.hits - self._hits_before, self._relocator.misses - self._misses_before
        fragmented, took_ms = self._world.allocated(force=True).fragmented_bytes, self._current_ms()
        self._log(
            "verbose", f"Active defrag done in {took_ms}ms, reallocated={hits}, frag_bytes={fragmented}"
        )
        self._last_growth = None
        if hits * FUTILE_MISSES_PER_HIT <= misses:
            self._rest_until_ms, self._futile_bytes = self._world.now_ms() + FUTILE_REST_MS, fragmented
        elif not self._is_closing:
            self._last_growth = self._world.now_ms(), fragmented
        self.stop()

    def _current_ms(self) -> int:
        return 0 if self._steps is None else self._world.now_ms() - self._began_ms

    def memory_fields(self) -> dict[str, str | int]:
        allocator = "libc" if self._world.relocator is None else "starling-slabs"
        return {"mem_allocator": allocator, "active_defrag_running": self._effort}

    def stats_fields(self) -> dict[str, int]:
        relocator, current_ms = self._relocator, self._current_ms()
        return {
            "active_defrag_hits": relocator.hits,
            "active_defrag_misses": relocator.misses,
            "active_defrag_key_hits": relocator.key_hits,
            "active_defrag_key_misses": relocator.key_misses,
            "total_active_defrag_time": self._total_ms + current_ms,
            "current_active_defrag_time": current_ms,
        }

    def reset_statistics(self) -> None:
        relocator = self._relocator
        relocator.hits = relocator.misses = relocator.key_hits = relocator.key_misses = 0
        self._total_ms = self._hits_before = self._misses_before = 0
        self._began_ms = self._world.now_ms()
