"""Tests the transitions between the temporary states of a slot whose owner is changing.

test_ownership.py and test_migration.py test the commands and messages that cause them.
"""

from __future__ import annotations

import pytest

from starling.cluster.core.data.slot_transitions import (
    DEFENDED,
    EXPECTED,
    HANDED_OVER,
    TRANSITIONS,
    IllegalTransition,
    SlotEvent,
    TemporaryState,
    TemporaryStates,
)


def test_every_event_has_a_transition_and_every_state_can_start_and_end() -> None:
    assert TRANSITIONS.keys() == set(SlotEvent)
    rows = [row for event, row in TRANSITIONS.items() if event is not SlotEvent.RESET]
    assert {row.starts for row in rows} - {None} == set(TemporaryState)
    assert {state for row in rows for state in row.ends} == set(TemporaryState)


def test_an_event_changes_only_its_own_slots() -> None:
    states = TemporaryStates()
    states.apply(SlotEvent.DEFEND, 0b11)
    states.apply(SlotEvent.HAND_OVER, 0b01, "a")
    assert states.slots_in(DEFENDED) == 0b10
    assert states.by_holder(HANDED_OVER) == {"a": 0b01}


def test_an_illegal_transition_raises_and_changes_nothing() -> None:
    states = TemporaryStates()
    states.apply(SlotEvent.DELETE_CLAIMED, 0b10)
    with pytest.raises(IllegalTransition, match=r"hand_over of slots \[\(1, 1\)\] in state deleted"):
        states.apply(SlotEvent.HAND_OVER, 0b11, "a")
    assert not states.slots_in(HANDED_OVER)


def test_a_slot_has_one_holder_and_follows_it_through_a_failover() -> None:
    states = TemporaryStates()
    states.apply(SlotEvent.CLAIM_DROPPED, 0b011, "a")
    states.apply(SlotEvent.CLAIM_DROPPED, 0b110, "b")
    assert states.by_holder(EXPECTED) == {"a": 0b001, "b": 0b110}
    states.change_holder("a", "b")
    assert states.by_holder(EXPECTED) == {"b": 0b111}
    states.change_holder("b", None)
    assert not states.slots_in(EXPECTED)
