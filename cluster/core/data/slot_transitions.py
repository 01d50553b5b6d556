"""The temporary states of a slot that is changing owner, and the table of their transitions.

A slot is normally in none of these states, and the slots that the members announce (their *claims*) alone
decide its owner (ownership.py). TemporaryState lists the cases in which this node knows more than the claims
show. A slot can be in several states at once, such as IMPORTED and DEFENDED, so each row of TRANSITIONS names
the states that an event ends and the state that it starts.

These states are local to one node. The migrating and importing states of CLUSTER SETSLOT (slot_marks.py) are
separate: they decide routing rather than ownership, and they are saved and replicated.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum, auto
from functools import reduce
from operator import or_
from typing import NamedTuple

from starling.cluster.core.data.machine import IllegalTransition
from starling.protocol.gossip.slotset import to_ranges, without

OVERRIDE_MS = 1000
"""How long this node's temporary assumptions about a slot's owner last (the OVERRIDDEN, EXPECTED and DEFENDED
states). It is also the interval between reminders to a node that was given a slot and has not announced it.
"""


class TemporaryState(StrEnum):
    """A node-local state of a slot whose owner is changing. Some states also record a node or shard id."""

    HANDED_OVER = auto()
    """This node has given the slot to another node with SETSLOT NODE, and waits for that node to announce it.

    It redirects clients to the new owner, but keeps announcing the slot as its own. Otherwise the other nodes
    would see an unassigned slot and stop serving whenever a tool sends SETSLOT NODE to the source before the
    target. It must not announce the slot at a greater config epoch than it had then, or it would win the slot
    back and the new owner would delete the keys.

    The new owner may never get the command, because the tool was killed or the node lost power. The two nodes
    would then redirect clients to each other forever, so this node reminds the new owner periodically.
    """

    DELETED = auto()
    """DELSLOTS has removed the slot from this node, which sees it as unassigned but still announces it as its
    own.

    Announcing the removal would take the whole cluster down, although the next command usually assigns the
    slot again. Any other node that announces the slot wins it. After a restart this node no longer announces
    it.
    """

    EXPECTED = auto()
    """The slot's owner has stopped announcing the slot, and the new owner's announcement has not arrived yet.

    The old owner still counts as the owner, so that clients are not refused meanwhile. If the old owner has
    become a replica, the primary that it replicates counts instead.
    """

    OVERRIDDEN = auto()
    """An admin command on this node has assigned or unassigned the slot, contrary to what the members
    announce.

    As in Redis, this affects only this node's view, and only briefly.
    """

    IMPORTED = auto()
    """This node got the slot by migration and has not passed it on. The state records the source
    shard's id.
    """

    DEFENDED = auto()
    """This node has just imported the slot, and raises its config epoch if another node announces the slot
    too.

    A previous owner may have raised its own epoch just before the migration, and that announcement may arrive
    late. It would win the slot back for a node that has given the slot away, so no node would serve the slot.

    The state lasts for OVERRIDE_MS, and longer while another node still announces the slot.
    """


class SlotEvent(StrEnum):
    """A command, message or timeout that changes the temporary states of slots."""

    # Commands on this node
    CLAIM = auto()
    """This node takes ownership of the slot, by ADDSLOTS or at the end of a slot migration."""
    IMPORT = auto()
    """This node takes ownership of a slot at the end of a migration, and records the previous owner's
    shard.
    """
    DEFEND = auto()
    """This node takes ownership of a slot at the end of a migration. From now on it raises its config epoch
    if another node announces the slot too.
    """
    MIGRATE = auto()
    """SETSLOT MIGRATING allows another node to take the slot."""
    HAND_OVER = auto()
    """SETSLOT NODE assigns one of this node's slots to another node."""
    DELETE_CLAIMED = auto()
    """DELSLOTS or FLUSHSLOTS removes a slot that this node claims."""
    DELETE_OTHER = auto()
    """DELSLOTS removes a slot that this node does not claim."""
    OVERRIDE = auto()
    """An admin command assigns the slot, on this node only, contrary to what the members announce."""
    RESET = auto()
    """CLUSTER RESET unassigns all slots."""

    # Changes in the cluster
    CLAIM_DROPPED = auto()
    """A member stops claiming the slot, and no other member claims it."""
    OWNER_UPDATED = auto()
    """The node that we consider the slot's owner announces the slot, becomes a replica, or is removed by
    CLUSTER FORGET. A temporary local assignment of the slot is then obsolete.
    """
    NEW_OWNER_CLAIMED = auto()
    """Another node announces a slot that this node has given up with SETSLOT NODE or DELSLOTS."""
    HAND_OVER_CANCELLED = auto()
    """This node stops waiting for the node that it gave the slot to with SETSLOT NODE, because that node was
    removed by CLUSTER FORGET or this node has become a replica.
    """
    PROMOTED = auto()
    """This node has become a primary. The event applies to all slots."""
    TAKE_OVER = auto()
    """This node inherits the slot from the primary that it has replaced."""

    # Timers
    TIMEOUT = auto()
    """The time limit (OVERRIDE_MS) for temporary slot assignments has passed. The event applies to all
    slots.
    """
    UNCONTESTED = auto()
    """This node imported the slot at least OVERRIDE_MS ago and no other node claims it, so the migration is
    settled.
    """


class Transition(NamedTuple):
    """The temporary slot states that one event ends, and the state that it starts. Applying the event to a
    slot in one of the `illegal_in` states is a bug.
    """

    ends: tuple[TemporaryState, ...] = ()
    starts: TemporaryState | None = None
    illegal_in: tuple[TemporaryState, ...] = ()


HANDED_OVER, DELETED, EXPECTED, OVERRIDDEN, IMPORTED, DEFENDED = TemporaryState

TRANSITIONS: dict[SlotEvent, Transition] = {
    SlotEvent.CLAIM:               Transition(ends=(HANDED_OVER, DELETED)),
    SlotEvent.IMPORT:              Transition(starts=IMPORTED),
    SlotEvent.DEFEND:              Transition(starts=DEFENDED, illegal_in=(HANDED_OVER, DELETED)),
    SlotEvent.MIGRATE:             Transition(ends=(IMPORTED, DEFENDED)),
    SlotEvent.HAND_OVER:           Transition(ends=(IMPORTED, DEFENDED, OVERRIDDEN), starts=HANDED_OVER,
                                              illegal_in=(HANDED_OVER, DELETED)),
    SlotEvent.DELETE_CLAIMED:      Transition(ends=(HANDED_OVER,), starts=DELETED),
    SlotEvent.DELETE_OTHER:        Transition(ends=(HANDED_OVER, DELETED)),
    SlotEvent.OVERRIDE:            Transition(starts=OVERRIDDEN),
    SlotEvent.RESET:               Transition(ends=tuple(TemporaryState)),
    SlotEvent.CLAIM_DROPPED:       Transition(starts=EXPECTED),
    SlotEvent.OWNER_UPDATED:       Transition(ends=(OVERRIDDEN,)),
    SlotEvent.NEW_OWNER_CLAIMED:   Transition(ends=(HANDED_OVER, DELETED)),
    SlotEvent.HAND_OVER_CANCELLED: Transition(ends=(HANDED_OVER,)),
    SlotEvent.PROMOTED:            Transition(ends=(IMPORTED, DEFENDED)),
    SlotEvent.TAKE_OVER:           Transition(ends=(HANDED_OVER, DELETED, OVERRIDDEN)),
    SlotEvent.TIMEOUT:             Transition(ends=(OVERRIDDEN, EXPECTED)),
    SlotEvent.UNCONTESTED:         Transition(ends=(DEFENDED,)),
}  # fmt: skip


class TemporaryStates:
    """Tracks which slots are in each temporary state (TemporaryState) while their owner changes.

    Only apply() moves slots between states. Sets of slots are passed as integer bitmaps.
    """

    __slots__ = ("_held", "hand_over_epoch")

    def __init__(self) -> None:
        self._held: dict[TemporaryState, dict[str, int]] = {state: {} for state in TemporaryState}
        self.hand_over_epoch = 0
        """This node's config epoch when it last gave a slot to another node with SETSLOT NODE."""

    def apply(self, event: SlotEvent, slots: int, holder: str = "") -> None:
        """Moves the slots in the bitmap `slots` to the temporary states that TRANSITIONS gives for `event`.

        `holder` is the node or shard id to record with the new state, such as the slots' next owner. Raises
        IllegalTransition if a slot's current state rules the event out.
        """
        if not slots:
            return
        ends, starts, illegal_in = TRANSITIONS[event]
        for state in illegal_in:
            if conflicts := slots & self.slots_in(state):
                raise IllegalTransition(f"{event} of slots {list(to_ranges(conflicts))} in state {state}")
        for state in ends:
            self._remove(state, slots)
        if starts is not None:
            self._add(starts, slots, holder)

    def change_holder(self, old_id: str, new_id: str | None) -> None:
        """Makes `new_id` the expected owner of the slots that were expected to go to `old_id`.

        This is needed when `old_id` becomes a replica of `new_id`. If `new_id` is None, those slots no longer
        have an expected owner.
        """
        for state in (HANDED_OVER, EXPECTED):
            slots = self._held[state].pop(old_id, 0)
            if slots and new_id is not None:
                self._add(state, slots, new_id)

    def slots_in(self, *states: TemporaryState) -> int:
        """Returns the bitmap of the slots that are in any of these states."""
        slots = 0
        for state in states:
            slots = reduce(or_, self._held[state].values(), slots)
        return slots

    def by_holder(self, state: TemporaryState) -> Mapping[str, int]:
        """Returns bitmaps of the slots in `state`, keyed by the node or shard id recorded with it."""
        return self._held[state]

    def unclaimable(self, config_epoch: int) -> int:
        """Returns the bitmap of the slots that this node must not announce at `config_epoch`.

        They are the slots that it has given away with SETSLOT NODE, if its config epoch has risen since.
        Announcing them would win them back from their new owner.
        """
        return self.slots_in(HANDED_OVER) if config_epoch > self.hand_over_epoch else 0

    def _add(self, state: TemporaryState, slots: int, holder: str) -> None:
        # A slot has one holder per state, so take it from any other.
        total = self._held[state].get(holder, 0) | slots
        self._remove(state, slots)
        self._held[state][holder] = total

    def _remove(self, state: TemporaryState, slots: int) -> None:
        if held := self._held[state]:
            self._held[state] = {
                holder: left for holder, each in held.items() if (left := without(each, slots))
            }
