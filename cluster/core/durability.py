"""Decides what has to wait while a durable change of nodes.conf is not on disk yet.

A message waits unless it is known to promise nothing that a power cut could take back. Requests wait like
answers, so a node that has another voter's answer also has its own vote or record on disk.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import field, replace

from starling.cluster.core.data.saved_data import SavedData
from starling.cluster.core.failover.elections.ranking import strict_rank
from starling.cluster.core.state.state import State
from starling.protocol.gossip import messages as bus
from starling.protocol.gossip import shared_messages as shared
from starling.protocol.gossip.identity import IdCheck, IdInUse, IdStatus
from starling.protocol.values import value

_ELECTION_START_MS = 1500
_RANKING_MS = 100

_PROMISE_NOTHING = (
    *(bus.Probe, bus.ProbeRequest, bus.IndirectAck, bus.AddressHint),
    *(bus.FailureReports, bus.CrashCheck, bus.CrashConfirmed, bus.LastWrite),
    *(bus.RumorAcks, bus.ViewRequest, IdCheck, IdStatus, IdInUse),
    *(bus.Published, bus.PublishAck, bus.PublishLoss, bus.PublishLossAck),
    *(bus.DiskCheckRequest, bus.TakeOverRequest, bus.PausedOffset, bus.VoteRefused),
    *(shared.StampRequest, shared.StampReply, shared.ChunkRequest, shared.Chunk, shared.EditRequest),
    shared.UnstoredSettings,
)
"""Their header has our current epoch, which binds us only once we have asked or voted in it."""


@value
class OwnState:
    """What one version of nodes.conf says about this node itself."""

    node_id: str
    incarnation: int
    is_replica: bool
    config_epoch: int
    promise_ms: int
    claims: int = field(repr=False)
    data_layout: tuple[object, ...] = field(repr=False)
    """All that a restart needs in order to interpret the data files."""
    proof: SavedData | None = field(repr=False)


def own_state(state: State) -> OwnState:
    me, slot_map, management = state.members.me, state.slot_map, state.management
    primary = state.members.my_primary()
    layout = (
        *(me.node_id, me.primary_id, (primary or me).owned, state.local_copy.saved_data),
        *(dict(slot_map.migrating), dict(slot_map.importing), dict(slot_map.own_migrations)),
        *(management.is_founding, management.saved.is_released, primary and primary.config_epoch),
    )
    promise_ms = state.promises.longest_ms or state.env.settings.node_timeout_ms
    identity = me.node_id, state.members.saved_incarnation, me.is_replica, me.config_epoch
    return OwnState(*identity, promise_ms, me.claims, layout, state.local_copy.saved_data)


def optional_save_delay_ms(state: State) -> int:
    """Returns how long to put off a save that nothing waits for, so that our request for votes does not queue
    behind it. The other replicas save soon, and thus learn how long that request may take.
    """
    if state.members.me.primary_id not in state.members.failing:
        return 0
    return _RANKING_MS if strict_rank(state.members, state.local_copy) else _ELECTION_START_MS


def sendable(state: State, on_disk: OwnState, message: bus.Message) -> bus.Message | None:
    """Returns the message in a form that `on_disk` supports, or None if it must wait."""
    facts: Iterable[bus.Fact | bus.UnknownFact]
    match message:
        case bus.Ack():
            return replace(message, promise_ms=min(message.promise_ms, on_disk.promise_ms))
        case bus.Update():
            facts = (message.claim,)
        case bus.Rumors():
            facts = (each.fact for each in message.rumors)
        case bus.View():
            facts = message.facts
        case _:
            return message if isinstance(message, _PROMISE_NOTHING) else None
    return message if all(_may_announce(state, on_disk, each) for each in facts) else None


def _may_announce(state: State, on_disk: OwnState, fact: bus.Fact | bus.UnknownFact) -> bool:
    if fact.node_id != state.members.me.node_id or not isinstance(fact, bus.MemberFact | bus.ClaimFact):
        return True
    if fact.node_id != on_disk.node_id or fact.version > on_disk.incarnation:
        return False
    # A primary that forgets its demotion is demoted again before it serves.
    if isinstance(fact, bus.MemberFact) or fact.primary_id:
        return True
    if on_disk.is_replica:
        # Without write acks, a promoted node serves at once, so its predecessor must stop at once.
        return bool(fact.slots) and not state.env.settings.write_acks
    return (fact.config_epoch, fact.slots) == (on_disk.config_epoch, on_disk.claims)
