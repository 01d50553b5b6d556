"""Tests the share of the time that active defragmentation gets, on a faked clock."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from starling.cluster.node.runtime import defrag
from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.store.relocator import Relocator
from tests.support.local import Local


def slices_ms(monkeypatch, script_ms: int, scripts: int) -> list[int]:
    """Runs scripts back to back, and returns for how long an endless pass ran after each."""
    clock, timers, deferred, found = SimpleNamespace(ms=0), [], [], []

    def steps(*_):
        while True:
            assert not server.scripting.is_suspended
            clock.ms += 1
            yield True

    monkeypatch.setattr(defrag, "defragment", steps)
    world = SimpleNamespace(
        relocator=Relocator(),
        now_ms=lambda: clock.ms,
        stopwatch_ns=lambda: clock.ms * 1_000_000,
        has_child=lambda: False,
        allocated=lambda: Allocated(0, 0, fragmented_bytes=1 << 30),
        call_at=lambda *timer: timers.append(timer) or timer,
    )
    server = Local().server
    server.options.change({"activedefrag": "yes"})
    active = defrag.ActiveDefrag(world, print, server, deferred.append)
    for _ in range(scripts):
        server.scripting.is_suspended = True
        active.tick()
        clock.ms = ended_ms = clock.ms + script_ms
        if timers[0][0] <= clock.ms:
            timers.pop()[1]()
        server.scripting.is_suspended = False
        if deferred:
            deferred.pop()()
        found.append(clock.ms - ended_ms)
    return found


@pytest.mark.parametrize("script_ms", [1, 10, 200])
def test_a_pass_gets_its_effort_however_long_the_requests_are(monkeypatch, script_ms):
    spent_ms = sum(slices_ms(monkeypatch, script_ms, 100))
    assert spent_ms / (spent_ms + 100 * script_ms) == pytest.approx(0.25, abs=0.02)


def test_a_long_stall_is_not_followed_by_another(monkeypatch):
    assert slices_ms(monkeypatch, 60_000, 2) == [defrag.CATCH_UP_MS_MAX] * 2


def test_one_closing_pass_follows_a_burst(monkeypatch, single):
    world, passes = single.world, []
    monkeypatch.setattr(type(world), "relocator", Relocator())
    single.node.options.change({"activedefrag": "yes"})

    def steps(database, relocator):
        relocator.hits += 1
        passes.append(database.index)
        return ()

    def passes_at(fragmented_mb: int, duration_ms: int) -> int:
        world.allocated = lambda **_: Allocated(0, 0, fragmented_bytes=fragmented_mb << 20)
        passes.clear()
        single.simulation.run_for(duration_ms)
        return passes.count(0)

    monkeypatch.setattr(defrag, "defragment", steps)
    assert passes_at(90, 5000) == 0
    assert passes_at(101, 150) > 0
    assert passes_at(90, 10_000) == 1
