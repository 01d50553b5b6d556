"""Gossips changes to this node's own address, role and slots. Each change raises its incarnation number,
which versions the announcement as in SWIM.
"""

from __future__ import annotations

from starling.cluster.core.data.slot_transitions import TemporaryStates
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.state.state import State
from starling.protocol.gossip.messages import Update
from starling.protocol.gossip.slotset import without

INCARNATIONS_AHEAD = 1000


class Announcer:
    """Gossips this node's address, role and slots. It is the only code that raises our SWIM incarnation
    number.

    Announcements are versioned by that number, so any two can be ordered. An incarnation must never be
    reused, even after a power loss. nodes.conf therefore stores an upper bound on the incarnations used so
    far, and a restarted node starts above it. The bound is raised by INCARNATIONS_AHEAD at a time, so that
    few announcements wait for an fsync.
    """

    def __init__(self, state: State, gossip: Gossip, slot_states: TemporaryStates) -> None:
        self._state = state
        self._gossip = gossip
        self._slot_states = slot_states

    def raise_incarnation(self, above: int = 0, *, claims: bool = False) -> None:
        """Raises this node's SWIM incarnation number, to a value greater than `above`. The caller gossips it.

        With `claims`, the new number also becomes the version of this node's announced role and slots.
        """
        me = self._state.me
        me.incarnation = max(me.incarnation, above) + 1
        if claims:
            me.claim_version = me.incarnation
        self._state.rehash(me)
        if me.incarnation > self._state.saved_incarnation:
            self._state.saved_incarnation = me.incarnation + INCARNATIONS_AHEAD
            self._state.save(durable=True)
        else:
            self._state.save()

    def member(self, above: int = 0) -> None:
        """Announces to all members that this node is alive, and its address."""
        self.raise_incarnation(above)
        self._gossip.spread(self._state.me.member_fact())

    def claim(self, above: int = 0) -> None:
        """Announces this node's role, config epoch and slots to all members.

        They are saved first. Otherwise a node could be killed and restart without a slot that others saw it
        claim, which would leave the slot without an owner.

        Our replicas get the claim directly, because rumors may be delayed for batching, and a replica takes
        over only the slots that it knows about.
        """
        state = self._state
        state.save(now=True)
        self.claim_unsaved(above)
        for replica_id in state.replica_index.of(state.me.node_id):
            claim = state.me.claim_fact()
            state.send(state.peers[replica_id], Update(state.me.node_id, state.current_epoch, claim))

    def claim_unsaved(self, above: int = 0) -> None:
        """Gossips our role, config epoch and slots before saving them. This is safe if no slot was added."""
        me = self._state.me
        me.claims = without(me.claims, self._slot_states.unclaimable(me.config_epoch))
        self.raise_incarnation(above, claims=True)
        self._gossip.spread(me.claim_fact())
        # The incarnation has changed too. A node that has marked us FAIL needs the member fact to clear that.
        self._gossip.spread(me.member_fact())
