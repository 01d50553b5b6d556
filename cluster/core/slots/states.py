"""The temporary states of a slot that is changing hands, and the table of their transitions.

A slot is normally in none of these states, and the members' claims alone decide its owner (ownership.py).
SlotState lists the cases in which this node knows more than the claims show. A slot can be in several states
at once, such as IMPORTED and DEFENDED, so each row of TRANSITIONS names the states that an event ends and
the state that it starts.

These states are local to one node. The marks that CLUSTER SETSLOT puts on an open slot (MarkKind) are
separate: they decide routing rather than ownership, and they are saved and replicated.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import StrEnum, auto
from functools import reduce
from operator import or_
from typing import NamedTuple

from starling.protocol.gossip.slotset import to_ranges, without

OVERRIDE_MS = 1000
"""How long the OVERRIDDEN, EXPECTED and DEFENDED states last, and how often a hand-over is repeated."""


class SlotState(StrEnum):
    """A temporary state of a slot. Some states also name a node or shard, called the slot's holder."""

    HANDED_OVER = auto()
    """This node has given the slot to another node (the holder) with SETSLOT NODE, and awaits its claim.

    It redirects clients to the holder, but keeps claiming the slot. Otherwise the other nodes would see an
    unassigned slot and stop serving whenever a tool tells the source before the target. It must not claim the
    slot at a greater config epoch than it had at the hand-over, or it would win the slot back and the holder
    would delete the keys.

    The holder may not know of the hand-over, because the tool was killed or the holder lost power. The two
    nodes would then redirect clients to each other forever, so this node reminds the holder periodically.
    """

    DELETED = auto()
    """DELSLOTS has removed the slot from this node, which sees it as unassigned but keeps claiming it.

    Dropping the claim would take the whole cluster down, although the next command usually assigns the slot
    again. Any other node's claim wins. After a restart this node no longer claims the slot.
    """

    EXPECTED = auto()
    """The slot's owner has dropped its claim, and the new owner's claim has not arrived yet.

    The holder counts as the owner meanwhile, so that clients are not refused. It is the old owner or, if that
    node has become a replica, its new primary.
    """

    OVERRIDDEN = auto()
    """An admin command has assigned or unassigned the slot on this node, contrary to the claims.

    As in Redis, this affects only this node's view, and only briefly.
    """

    IMPORTED = auto()
    """This node has imported the slot and has not passed it on. The holder is the source shard's id."""

    DEFENDED = auto()
    """This node has just imported the slot, and answers a competing claim by taking a greater config epoch.

    A previous owner may have taken a greater epoch just before, unknown to this node. Our claim would then
    lose to a node that has given the slot away, and no node would serve it. The state outlasts OVERRIDE_MS
    for as long as another node still claims the slot.
    """


class SlotEvent(StrEnum):
    """A command, message or timeout that changes the temporary states of slots."""

    # Commands on this node
    CLAIM = auto()
    """This node claims the slot: ADDSLOTS, or the end of an import."""
    IMPORT = auto()
    """This node claims a slot that it has imported, and records the shard of its previous owner."""
    DEFEND = auto()
    """This node claims a slot that it has imported, whether or not the slot still had an owner."""
    MIGRATE = auto()
    """SETSLOT MIGRATING allows another node to take the slot."""
    HAND_OVER = auto()
    """SETSLOT NODE assigns one of this node's slots to another node."""
    DELETE_CLAIMED = auto()
    """DELSLOTS or FLUSHSLOTS removes a slot that this node claims."""
    DELETE_OTHER = auto()
    """DELSLOTS removes a slot that this node does not claim."""
    OVERRIDE = auto()
    """A command gives the slot a different owner than the claims do."""
    RESET = auto()
    """CLUSTER RESET unassigns all slots."""

    # Changes in the cluster
    CLAIM_DROPPED = auto()
    """A member stops claiming the slot, and no other member claims it."""
    OWNER_UPDATED = auto()
    """The slot's owner in our view claims it, becomes a replica, or is forgotten."""
    NEW_OWNER_CLAIMED = auto()
    """Another node claims a slot that this node has handed over or deleted."""
    HAND_OVER_CANCELLED = auto()
    """The node that the slot was handed over to is forgotten, or this node has become a replica."""
    PROMOTED = auto()
    """This node has become a primary. The event applies to all slots."""
    TAKE_OVER = auto()
    """This node inherits the slot from the primary that it has replaced."""

    # Timers
    TIMEOUT = auto()
    """OVERRIDE_MS has passed. The event applies to all slots."""
    UNCONTESTED = auto()
    """OVERRIDE_MS has passed, and no other node claims the slot."""


class Transition(NamedTuple):
    """The states that an event ends and starts. Applying it in one of the `illegal_in` states is a bug."""

    ends: tuple[SlotState, ...] = ()
    starts: SlotState | None = None
    illegal_in: tuple[SlotState, ...] = ()


HANDED_OVER = SlotState.HANDED_OVER
DELETED = SlotState.DELETED
EXPECTED = SlotState.EXPECTED
OVERRIDDEN = SlotState.OVERRIDDEN
IMPORTED = SlotState.IMPORTED
DEFENDED = SlotState.DEFENDED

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
    SlotEvent.RESET:               Transition(ends=tuple(SlotState)),
    SlotEvent.CLAIM_DROPPED:       Transition(starts=EXPECTED),
    SlotEvent.OWNER_UPDATED:       Transition(ends=(OVERRIDDEN,)),
    SlotEvent.NEW_OWNER_CLAIMED:   Transition(ends=(HANDED_OVER, DELETED)),
    SlotEvent.HAND_OVER_CANCELLED: Transition(ends=(HANDED_OVER,)),
    SlotEvent.PROMOTED:            Transition(ends=(IMPORTED, DEFENDED)),
    SlotEvent.TAKE_OVER:           Transition(ends=(HANDED_OVER, DELETED, OVERRIDDEN)),
    SlotEvent.TIMEOUT:             Transition(ends=(OVERRIDDEN, EXPECTED)),
    SlotEvent.UNCONTESTED:         Transition(ends=(DEFENDED,)),
}  # fmt: skip


class IllegalTransition(Exception):
    """An event was applied to a slot in a state that TRANSITIONS rules out. Nothing was changed."""


class SlotStates:
    """Tracks the slots in each SlotState. Only apply() moves slots between states. Slots are slotsets."""

    __slots__ = ("_held", "hand_over_epoch")

    def __init__(self) -> None:
        self._held: dict[SlotState, dict[str, int]] = {state: {} for state in SlotState}
        self.hand_over_epoch = 0
        """This node's config epoch at its latest hand-over."""

    def apply(self, event: SlotEvent, slots: int, holder: str = "") -> None:
        """Applies an event to these slots. `holder` is the node or shard that the new state refers to.

        Raises IllegalTransition.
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
        """Passes the slots that await a demoted primary's claim to its successor. None releases them."""
        for state in (HANDED_OVER, EXPECTED):
            slots = self._held[state].pop(old_id, 0)
            if slots and new_id is not None:
                self._add(state, slots, new_id)

    def slots_in(self, *states: SlotState) -> int:
        """Returns the slots that are in any of these states."""
        slots = 0
        for state in states:
            slots = reduce(or_, self._held[state].values(), slots)
        return slots

    def by_holder(self, state: SlotState) -> Mapping[str, int]:
        """Returns the slots in a state, keyed by the id of the node or shard that the state refers to."""
        return self._held[state]

    def unclaimable(self, config_epoch: int) -> int:
        """Returns the handed-over slots if a claim at this config epoch would win them back, otherwise 0."""
        return self.slots_in(HANDED_OVER) if config_epoch > self.hand_over_epoch else 0

    def _add(self, state: SlotState, slots: int, holder: str) -> None:
        # A slot has one holder per state, so take it from any other.
        total = self._held[state].get(holder, 0) | slots
        self._remove(state, slots)
        self._held[state][holder] = total

    def _remove(self, state: SlotState, slots: int) -> None:
        if held := self._held[state]:
            self._held[state] = {
                holder: left for holder, each in held.items() if (left := without(each, slots))
            }


class MarkKind(StrEnum):
    """The role of a primary in the migration of an open slot."""

    MIGRATING = "migrating"
    """Missing keys are on the other node. The mark lasts until the primary stops claiming the slot."""
    IMPORTING = "importing"
    """Requests with ASKING are served here."""
    ACCEPTED = "accepted"
    """Still importing, but SETSLOT NODE has assigned the slot to this shard, which must now claim it."""


class SlotMark(NamedTuple):
    """The replicated state of an open slot. `node_id` is the primary on the other side of the migration."""

    kind: MarkKind
    node_id: str
