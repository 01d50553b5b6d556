"""Keeps a bogus bus message from exhausting the autopilot's terms, record numbers and revisions."""

from __future__ import annotations

from collections.abc import Iterator

from starling.cluster.core.state import State
from starling.protocol.gossip import autopilot_messages as bus
from starling.protocol.gossip.autopilot_state import Record
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX, Vote
from starling.protocol.gossip.voter_messages import VoterState


class CounterLimit:
    """As with epochs, counters above COUNTER_MAX are accepted only in limited steps."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._limit = COUNTER_MAX

    def admits(self, message: bus.AutopilotMessage | Vote | VoterState) -> bool:
        highest = max(_counters(message))
        if highest <= self._limit:
            return True
        # Each refusal raises the limit, so this node catches up with others that were pushed beyond it.
        saved = self._state.autopilot_saved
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
        case bus.Report():
            yield from (message.condition.revision, message.condition.step.number)
        case bus.StepCommand():
            yield message.step.number


def _in_record(record: Record | None) -> tuple[int, ...]:
    if record is None:
        return ()
    return record.term, record.number, record.config.revision, record.step.number if record.step else 0
