"""Helpers that drive one node's cluster state machine (Core) directly, with no other nodes and no network."""

from __future__ import annotations

import random
from typing import Any

from starling.cluster.core.core import Core, Settings
from starling.cluster.core.effects import Address, Effect, Send
from starling.protocol.gossip import slotset
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.gossip.messages import COUNTER_MAX, ClaimFact, MemberFact, Message, Rumor, Rumors

ME = Address("10.0.0.1", 17001)


def make_core(now_ms: int = 1_000_000, saved: str | None = None, *, seed: int = 7, **settings: Any) -> Core:
    chosen = Settings(node_timeout_ms=1000)
    for name, value in settings.items():
        setattr(chosen, name, value)
    return Core(chosen, random.Random(seed), now_ms, host=ME.host, port=7001, bus_port=17001, saved=saved)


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
    fact = MemberFact(node_id(number), 1, address.host, 7100 + number, address.port)
    core._components.merge(fact, source)
    primary = node_id(of) if of else ""
    claim = ClaimFact(node_id(number), 1, epoch, primary, slotset.from_slots(slots or ()))
    core._components.merge(claim, source)
    core._settle()
    core._components.gossip.clear()
    peer = core.peers[node_id(number)]
    peer.capabilities, peer.capabilities_valid_until = ALL_CAPABILITIES, COUNTER_MAX
    core._components.capabilities.forget(peer.node_id)
    core.take_effects()
    return address


def deliver(core: Core, number: int, message: Message) -> list[Effect]:
    """Delivers a bus message from fake member `number` to the node under test, and returns the node's
    outputs, such as messages to send.
    """
    core.receive(core.now_ms, Address("10.0.0.1", 17100 + number), message)
    return core.take_effects()


def rumor(number: int, *facts: object) -> Rumors:
    return Rumors(node_id(number), 0, 1, tuple(Rumor(fact) for fact in facts))  # type: ignore[arg-type]


def sent(effects: list[Effect], kind: type[Message]) -> list[Send]:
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
