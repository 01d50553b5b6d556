"""Keeps a bogus bus message from exhausting the autopilot's terms, record numbers and revisions."""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.core.state import parts
from starling.protocol.gossip import autopilot_messages as bus
from starling.protocol.gossip.autopilot_state import Record
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX, Vote
from starling.protocol.gossip.shared_messages import Chunk
from starling.protocol.gossip.voter_messages import VoterState
from starling.protocol.values import component


@component
class CounterLimit:
    """As with epochs, counters above COUNTER_MAX are accepted only in limited steps."""

    _management: parts.Management

    def __post_init__(self) -> None:
        self._limit = COUNTER_MAX

    def admits(self, message: bus.AutopilotMessage | Vote | VoterState) -> bool:
        highest = max(_counters(message))
        if highest <= self._limit:
            return True
        # Each refusal raises the limit, so this node catches up with others that were pushed beyond it.
        saved = self._management.saved
        own = max(self._limit, saved.term, saved.config.revision, saved.last_step, *_in_record(saved.record))
        self._limit = own + EPOCH_STEP_MAX
        return highest <= self._limit


def _counters(message: bus.AutopilotMessage | Vote | VoterState) -> Iterator[int]:
    """Yields the values that the receiver may store, and increment later."""
    yield message.coordinator_term if isinstance(message, Vote | VoterState) else message.term
    match message:
        case Vote() | VoterState():
            yield from _in_record(message.coordinator_record)
        case bus.TermReply():
            yield from _in_record(message.record)
        case bus.Poll():
            yield from _in_record(message.record)
            yield message.config.revision if message.config is not None else 0
            yield from (*message.shared[:2], *message.staged[:2])
        case bus.Report():
            yield from (message.condition.revision, message.condition.step.number)
            yield from message.condition.shared.agreed[:2]
        case Chunk():
            yield from message.stamp[:2]
        case bus.StepCommand():
            yield message.step.number


def _in_record(record: Record | None) -> tuple[int, ...]:
    if record is None:
        return ()
    step_number = record.step.number if record.step else 0
    return record.term, record.number, record.config.revision, step_number, *record.shared[:2]
