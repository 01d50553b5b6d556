"""Proposes in-sync records on a single core, and delivers those of other nodes to it."""

from __future__ import annotations

from starling.cluster.core.admin_commands import ProposeInSync
from starling.cluster.core.core import Core
from starling.cluster.core.effects import Effect
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip.messages import SyncRecord
from tests.cluster.core.single_core import add_member, deliver, execute, make_core, node_id, sent

R2, R3 = node_id(2), node_id(3)


def primary() -> Core:
    """Returns a primary with members 2 and 3 as its replicas. Members 4 and 5 are the other primaries."""
    core = make_core(write_acks=1, epoch=1, slots=range(10))
    add_member(core, 4, slots=range(100, 200), epoch=4)
    add_member(core, 5, slots=range(200, 300), epoch=5)
    for number in (2, 3):
        add_member(core, number)
        core.peers[node_id(number)].is_replica = True
        core.peers[node_id(number)].primary_id = core.me.node_id
    return core


def propose(core: Core, *members: str) -> SyncRecord:
    requests = sent(execute(core, ProposeInSync(members)), bus.InSync)
    assert len(requests) == 2
    return requests[0].message.record


def record(number: int, *members: int, epoch: int = 2, version: int = 1, fence: int = 0) -> SyncRecord:
    return SyncRecord(node_id(number), epoch, version, fence, tuple(node_id(each) for each in members))


def send_record(core: Core, number: int, sync_record: SyncRecord) -> list[Effect]:
    return deliver(core, number, bus.InSync(node_id(number), 0, sync_record))


def is_stored(effects: list[Effect]) -> bool:
    (answer,) = sent(effects, bus.InSyncAck)
    return answer.message.stored
