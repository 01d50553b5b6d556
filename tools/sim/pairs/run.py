"""Runs one seed of `starling sim pairs`, and compares its two histories."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial

from starling.tools.sim.history.runner import simulate
from starling.tools.sim.pairs.history import History, TimedOutcome
from starling.tools.sim.pairs.plan import KINDS, Plan, draw_kind, draw_plan


@dataclass
class Pair:
    """The results with cluster-sick-failover on and off. The field names are keys in the JSON output."""

    seed: int
    plan: Plan
    on: TimedOutcome
    off: TimedOutcome

    @property
    def extra_ms(self) -> dict[str, int]:
        """How much longer each service was missing with the directive than without it."""
        return {name: on - self.off.unserved_ms.get(name, 0) for name, on in self.on.unserved_ms.items()}

    @property
    def is_broken(self) -> bool:
        return bool(self.reason)

    @property
    def reason(self) -> str:
        """A one-line summary of the failures, or ""."""
        parts = [f"{name}: {it.reason}" for name, it in (("on", self.on), ("off", self.off)) if it.is_broken]
        extra_ms, name = max(((extra, name) for name, extra in self.extra_ms.items()), default=(0, ""))
        if extra_ms > self.plan.timeout_ms:
            on_ms = self.on.unserved_ms[name]
            parts.append(f"longer outage: no {name} for {on_ms} ms instead of {on_ms - extra_ms} ms")
        return f"{'; '.join(parts)} ({self.plan.summary})" if parts else ""


def try_pair(seed: int, kinds: tuple[str, ...] = KINDS, *, with_timeline: bool = False) -> Pair:
    """Simulates one of the `kinds` of sickness, in a cluster that the seed picks."""
    return run_plan(draw_plan(seed, draw_kind(seed, kinds)), with_timeline=with_timeline)


def run_plan(plan: Plan, *, with_timeline: bool = False) -> Pair:
    on, off = (simulate(partial(History, plan, is_on=is_on), with_timeline) for is_on in (True, False))
    return Pair(plan.seed, plan, on, off)
