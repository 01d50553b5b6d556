"""Single cores that play the voter or the candidate of an election."""

from __future__ import annotations

from typing import Any

from starling.cluster.core.admin_commands import AddSlots, Replicate, SetConfigEpoch
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Effect
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import slotset
from tests.cluster.core.single_core import add_member, deliver, execute, link_status, make_core, node_id, run

SLOTS = range(100, 200)


def voter(core: Core | None = None, *, write_acks: int = 0) -> Core:
    """Returns a primary with slots, made from `core` or a new node. Member 1 is a FAIL primary, and members 2
    and 3 are its replicas.
    """
    core = core or make_core()
    core.execute(core.now_ms, SetConfigEpoch(1))
    core.execute(core.now_ms, AddSlots(tuple(range(10))))
    add_member(core, 1, slots=SLOTS, epoch=2)
    add_member(core, 2, of=1)
    add_member(core, 3, of=1)
    core.peers[node_id(1)].failed = True
    core.settings.write_acks = write_acks
    return core


def ask(core: Core, number: int, epoch: int, *, config_epoch: int = 2, force: bool = False) -> list[Effect]:
    request = bus.VoteRequest(node_id(number), epoch, epoch, config_epoch, slotset.from_slots(SLOTS), force)
    return deliver(core, number, request)


def candidate(**settings: Any) -> Core:
    """Returns a replica of member 1. Members 2 and 3 are the other primaries, and 4 is another replica
    of 1.
    """
    core = make_core(**settings)
    add_member(core, 1, slots=SLOTS, epoch=1)
    add_member(core, 2, slots=range(200, 300), epoch=2)
    add_member(core, 3, slots=range(300, 400), epoch=3)
    add_member(core, 4, of=1)
    core.execute(core.now_ms, Replicate(node_id(1), 0))
    execute(core, link_status(core, 500, True, 0))
    return core


def lose_primary(core: Core, *, link_down_for_ms: int = 0) -> None:
    core.execute(core.now_ms, link_status(core, 500, False, core.now_ms - link_down_for_ms))
    fail = bus.FailFact(node_id(1), 1, 3, 1, 0b11)
    deliver(core, 2, bus.Rumors(node_id(2), 0, 1, (bus.Rumor(fail),)))


def in_election(**settings: Any) -> tuple[Core, int]:
    """Returns a candidate that has asked for votes, and the epoch of its election."""
    core = candidate(**settings)
    lose_primary(core)
    run(core, 600)
    return core, core.current_epoch
