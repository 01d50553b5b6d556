"""Gives an engine harness a fake cluster core, or commands of a chosen duration."""

from __future__ import annotations

from typing import cast

from starling.cluster.core.core import Core
from starling.cluster.core.data.count import Count
from starling.cluster.core.state.replicated_slots import ReplicatedSlots
from starling.protocol.spread import ALL_SPREAD
from tests.support.engine_harness import EngineHarness


class FakeCore:
    """A stand-in for the node's cluster state (the Core class). It serves every slot except 0 to 99, and
    records each call of route(), which decides on redirects.
    """

    def __init__(self) -> None:
        self.slot_map = self.local_copy = self.settings = self.management = self
        self.spread = ALL_SPREAD
        self.write_acks = 0
        self.serving = bytearray(b"\0" * 100 + b"\1" * 16284)
        self.reading = bytearray(16384)
        self.migrating: dict[int, str] = {}
        self.importing: dict[int, str] = {}
        self.replicated_marks = {}
        self.own_migrations = {}
        self.replicated = ReplicatedSlots()
        self.is_ok, self.is_comparing_data = True, False
        self.inputs = Count()
        self.routed: list[dict[str, object]] = []
        self.answer: str | None = "MOVED 5 127.0.0.1:7001"

    def accepts_asking(self, slot: int) -> bool:
        return slot in self.importing

    def route(self, slot: int, **route_args: object) -> str | None:
        self.routed.append({"slot": slot, **route_args})
        return None if self.serving[slot] and slot not in self.migrating else self.answer


def clustered() -> tuple[EngineHarness, FakeCore]:
    core = FakeCore()
    return EngineHarness(core=cast(Core, core)), core


def call_taking(harness: EngineHarness, usec: int, *argv: str) -> None:
    harness.stopwatch.step_usec = usec
    harness.call(*argv)
    harness.stopwatch.step_usec = 0
