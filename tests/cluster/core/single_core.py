"""Helpers that drive one node's cluster state machine (Core) directly, with no other nodes and no network."""

from __future__ import annotations

import random
from collections.abc import Iterable
from typing import Any

import pytest

from starling.cluster.core.admin_commands import (
    AddSlots,
    AdminCommand,
    CommandRefused,
    SaveConfig,
    SetConfigEpoch,
)
from starling.cluster.core.core import Core, Settings
from starling.cluster.core.effects import Address, Effect, Persist, Send
from starling.cluster.core.server_reports import ReplicationStatus
from starling.protocol.data_state import DataEvent
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES

ME = Address("10.0.0.1", 17001)


def make_core(
    now_ms: int = 1_000_000, saved: str | None = None, *,
    seed: int = 7, epoch: int = 0, slots: Iterable[int] = (), members: int = 0, **settings: Any,
) -> Core:  # fmt: skip
    """Returns a node that owns `slots` in the config epoch `epoch`, and knows the members 1 to `members`."""
    chosen = Settings(**{"node_timeout_ms": 1000} | settings)
    core = Core(chosen, random.Random(seed), now_ms, host=ME.host, port=7001, bus_port=17001, saved=saved)
    if saved is not None:
        skip_id_check(core)  # No member is there to answer.
    if epoch:
        core.execute(now_ms, SetConfigEpoch(epoch))
    if slots:
        core.execute(now_ms, AddSlots(tuple(slots)))
    for number in range(1, members + 1):
        add_member(core, number)
    return core


def skip_id_check(core: Core) -> None:
    core._components.id_check._join()
    core.identity.confirm()
    core._settle()


def beside_two_primaries() -> Core:
    core = make_core()
    add_member(core, 1, slots=range(10), epoch=1)
    add_member(core, 2, slots=range(10, 20), epoch=2)
    return core


def node_id(number: int) -> str:
    return f"{number:040x}"


def add_member(
    core: Core, number: int, *, slots: range | None = None, epoch: int = 0, of: int = 0
) -> Address:
    """Makes the node under test know a fake member, without a handshake: a primary, or a replica of the
    member numbered `of`. Returns the member's bus address.
    """
    address = Address("10.0.0.1", 17100 + number)
    source = core.members.others[0] if core.members.others else core.me
    fact = bus.MemberFact(node_id(number), 1, address.host, 7100 + number, address.port)
    core._components.merge(fact, source)
    primary = node_id(of) if of else ""
    claim = bus.ClaimFact(node_id(number), 1, epoch, primary, slotset.from_slots(slots or ()))
    core._components.merge(claim, source)
    core._settle()
    core._components.gossip.clear()
    peer = core.peers[node_id(number)]
    peer.capabilities, peer.capabilities_valid_until = ALL_CAPABILITIES, bus.COUNTER_MAX
    core._components.capabilities.forget(peer.node_id)
    core.take_effects()
    return address


def deliver(core: Core, number: int, message: bus.Message) -> list[Effect]:
    """Delivers a bus message from fake member `number` to the node under test, and returns the node's
    outputs, such as messages to send.
    """
    core.receive(core.now_ms, Address("10.0.0.1", 17100 + number), message)
    return core.take_effects()


def rumor(number: int, *facts: object) -> bus.Rumors:
    return bus.Rumors(node_id(number), 0, 1, tuple(bus.Rumor(fact) for fact in facts))  # type: ignore[arg-type]


def sent(effects: list[Effect], kind: type[bus.Message]) -> list[Send]:
    return [effect for effect in effects if isinstance(effect, Send) and isinstance(effect.message, kind)]


def pass_time(core: Core, duration_ms: int) -> list[Effect]:
    """Advances the clock of the node under test without delivering any message, and returns its outputs, such
    as messages to send.
    """
    effects: list[Effect] = []
    end_ms = core.now_ms + duration_ms
    while (deadline_ms := core.deadline_ms() or end_ms) < end_ms:
        core.tick(deadline_ms)
        effects += core.take_effects()
    return effects


def run(core: Core, duration_ms: int, *, silent: int = 1) -> list[Effect]:
    """Like pass_time(), but every member except number `silent` acks its probes."""
    end_ms = core.now_ms + duration_ms
    effects: list[Effect] = []
    while (deadline_ms := core.deadline_ms()) <= end_ms:
        new = tick(core, deadline_ms - core.now_ms)
        for send in sent(new, bus.Probe):
            if (number := send.to.port - 17100) != silent:
                new += deliver(core, number, ack_of(core, send))
        effects += new
    return effects


def tick(core: Core, after_ms: int = 0) -> list[Effect]:
    core.tick(core.now_ms + after_ms)
    return core.take_effects()


def execute(core: Core, command: AdminCommand) -> list[Effect]:
    core.execute(core.now_ms, command)
    return core.take_effects()


def link_status(core: Core, offset: int, is_up: bool, fresh_ms: int, **more: bool) -> ReplicationStatus:
    """Does to the data's state what a replication link would, and returns the report for the core."""
    if core.me.is_replica:
        core.local_copy.data.apply(DataEvent.CATCH_UP if is_up else DataEvent.FALL_BEHIND)
    return ReplicationStatus(offset, is_up, fresh_ms, **more)


def refusal(core: Core, command: AdminCommand) -> str:
    """Returns the error for a command that must be refused."""
    with pytest.raises(CommandRefused) as refused:
        core.execute(core.now_ms, command)
    return str(refused.value)


def save_config(core: Core) -> str:
    """Returns the nodes.conf that CLUSTER SAVECONFIG writes."""
    return [effect.text for effect in execute(core, SaveConfig()) if isinstance(effect, Persist)][-1]


def saves_before_sending(effects: list[Effect]) -> bool:
    kinds = [type(effect) for effect in effects]
    return kinds.index(Persist) < kinds.index(Send)


def ack_of(core: Core, probe: Send) -> bus.Ack:
    """Returns a fake member's answer to a probe."""
    peer = core.peers[node_id(probe.to.port - 17100)]
    return bus.Ack(
        peer.node_id, 0, probe.message.number, core.members.view_hash, peer.replication_offset, 0, False
    )


def set_flags(core: Core, number: int, **flags: object) -> None:
    peer = core.peers[node_id(number)]
    for name, value in flags.items():
        setattr(peer, name, value)
    core.members.failure_flags_changed(peer)


def fail(core: Core, number: int) -> None:
    set_flags(core, number, failed=True, failed_incarnation=core.peers[node_id(number)].incarnation)


def with_id(core: Core, node_id: str) -> Core:
    """Changes the id of the node under test. Among the spare replicas, the one with the smallest id
    migrates.
    """
    me = core.me
    del core.peers[me.node_id]
    me.node_id = node_id
    core.peers[me.node_id] = me
    core.members.restore(())
    return core
