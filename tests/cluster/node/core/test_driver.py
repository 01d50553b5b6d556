from __future__ import annotations

from typing import cast

from starling.cluster.core.core import Core
from starling.cluster.core.data.count import Count
from starling.cluster.core.effects import (
    Address,
    ClusterEvent,
    Deliver,
    Effect,
    InSyncChanged,
    PauseWrites,
    Resolve,
    RoleChanged,
    Send,
    ServingChanged,
    SlotsChanged,
    Trace,
)
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import HostnameResolved, ReplicationStatus
from starling.cluster.node.bus.bus import Bus
from starling.cluster.node.core.driver import CoreDriver
from starling.protocol.gossip.messages import Message, PauseRequest, Probe
from starling.tools.sim.clock import Simulation
from starling.tools.sim.nodes.network import Network
from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.cluster.core.single_core import make_core

TO = Address("10.0.0.2", 17000)
MESSAGE = PauseRequest("a" * 40, 1)


class Script:
    """Fakes everything around a CoreDriver: the gossip state machine, the cluster bus and the node. It
    records all calls in `events`, and each timer tick hands the driver the next scripted list of actions.
    """

    def __init__(self, *ticks: list[Effect]) -> None:
        self.simulation = Simulation(1)
        self.disk = SimDisk()
        self.world = SimWorld(self.simulation, Network(self.simulation), "10.0.0.1", self.disk, 1)
        self.events: list[object] = []
        self.due_ms: int | None = None
        self.me = Peer("a" * 40, "10.0.0.1", 7000, 17000)
        self.current_epoch = 7
        self.outbox = make_core().outbox
        self.is_settled = False
        self.inputs = Count()
        self._ticks = list(ticks)
        self._effects: list[Effect] = []
        self.driver = CoreDriver(self.world, cast(Core, self), cast(Bus, self), self, "nodes.conf", Count(-1))

    # Fake core
    def receive(self, now_ms: int, source: Address, message: Message) -> None:
        self.events.append(("receive", source, message))

    def execute(self, now_ms: int, command: object) -> str:
        self.events.append(command)
        return "OK"

    def tick(self, now_ms: int, status: object) -> None:
        self.events.extend((status, "tick"))
        if self._ticks:
            self._effects = self._ticks.pop(0)

    def deadline_ms(self) -> int | None:
        return self.due_ms

    def take_effects(self) -> list[Effect]:
        effects, self._effects = self._effects, []
        return effects

    # Fake bus
    def identify(self, node_id: str) -> None:
        pass

    def send(self, to: Address, message: Message, *, reliable: bool, receiver: str) -> None:
        self.events.append(("send", self.disk.contents.get("nodes.conf")))

    # Fake node
    def replication_status(self) -> ReplicationStatus:
        return ReplicationStatus(1, True, 0)

    def role_changed(self, primary: tuple[str, int] | None) -> None:
        self.events.append(("role", primary))

    def slots_dropped(self, slots: tuple[int, ...], _migrating: tuple[int, ...]) -> None:
        self.events.append(("dropped", slots))

    def save_failed(self) -> None:
        pass

    def apply(self, effect: Effect) -> None:
        self.events.append(effect)

    def published(self, delivery: Deliver) -> None:
        self.events.append(("published", delivery.channel, delivery.message, delivery.sharded))

    def fatal(self, text: str) -> None:
        self.events.append(("fatal", text))
        self.driver.stop()

    def log(self, level: str, text: str) -> None:
        self.events.append((level, text))

    def cluster_event(self, epoch: int, event: ClusterEvent) -> None:
        self.events.append((epoch, event))


def test_a_tick_reports_replication_status_first_and_runs_effects_in_order() -> None:
    script = Script(
        [
            Trace("notice", "hello"),
            RoleChanged("b" * 40, "10.0.0.2", 7000),
            RoleChanged(None, None, None),
            SlotsChanged((1,), ()),
            SlotsChanged((), (2, 3)),
            PauseWrites(99),
            Deliver(b"news", b"hello", True),
            ServingChanged(),
            InSyncChanged(),
            ClusterEvent("notice", "gone", "fail", "b" * 40),
        ]
    )
    script.driver.tick()
    assert script.events == [
        ReplicationStatus(1, True, 0),
        "tick",
        ("notice", "hello"),
        ("role", ("10.0.0.2", 7000)),
        ("role", None),
        ("dropped", (2, 3)),
        PauseWrites(99),
        ("published", b"news", b"hello", True),
        ServingChanged(),
        InSyncChanged(),
        ("notice", "gone"),
        (7, ClusterEvent("notice", "gone", "fail", "b" * 40)),
    ]


def test_a_single_timer_tracks_the_cores_next_deadline() -> None:
    script = Script()
    start_ms = script.simulation.now_ms
    script.due_ms = start_ms + 500
    script.driver.settle()
    script.due_ms = start_ms + 200
    script.driver.settle()
    script.driver.settle()
    script.simulation.run_for(199)
    assert not script.events
    script.due_ms = None
    script.simulation.run_for(1000)
    assert script.events == [ReplicationStatus(1, True, 0), "tick"]


def test_resolved_addresses_are_passed_to_the_core() -> None:
    script = Script([Resolve("a" * 40, "one.example"), Resolve("b" * 40, "nobody.example")])
    script.world.network.names["one.example"] = "10.0.0.7"
    script.driver.tick()
    script.simulation.run_for(10)
    assert HostnameResolved("a" * 40, ("10.0.0.7",)) in script.events
    assert HostnameResolved("b" * 40, ()) in script.events


def test_a_settled_core_is_not_polled_for_effects() -> None:
    script = Script([Trace("notice", "hello")])
    script.tick(0, "status")
    script.is_settled = True
    script.driver.settle()
    assert script.events == ["status", "tick"]
    script.is_settled = False
    script.driver.settle()
    assert script.events == ["status", "tick", ("notice", "hello")]


def test_during_a_slow_command_only_the_failure_detector_runs() -> None:
    script = Script([], [RoleChanged("b" * 40, "10.0.0.2", 7000), Send(TO, MESSAGE), ServingChanged()])
    script.due_ms = script.world.now_ms()
    script.driver.tick()
    script.events.clear()
    probe = Probe("a" * 40, 1, 1, 0, 0, None)
    arriving = [MESSAGE, probe]

    def poll_bus() -> None:
        while arriving:
            script.driver.receive(TO, arriving.pop(0))

    script.driver.run_while_busy(poll_bus)
    assert script.events[0] == ("receive", TO, probe)
    assert script.events[2:] == ["tick", ("send", None)]

    script.events.clear()
    script.driver.receive(TO, probe)
    deferred_message, _role, _serving, new_message = script.events
    assert (deferred_message, new_message) == (("receive", TO, MESSAGE), ("receive", TO, probe))


def test_the_slot_changes_of_a_pipeline_are_applied_together() -> None:
    harmless = [ServingChanged(), SlotsChanged((1,), ()), Trace("notice", "hello"), ServingChanged()]
    script = Script([*harmless, SlotsChanged((), (2,)), ServingChanged(), InSyncChanged(), ServingChanged()])
    script.driver.tick()
    assert script.events[2:] == [
        *(ServingChanged(), ("notice", "hello")),
        *(("dropped", (2,)), ServingChanged()),
        *(InSyncChanged(), ServingChanged()),
    ]
