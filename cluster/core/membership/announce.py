"""What a node says of itself: each change raises its incarnation, and is then told to everyone."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.state import State
from starling.protocol.gossip.messages import Update
from starling.protocol.gossip.slotset import without

INCARNATIONS_AHEAD = 1000


class Announcer:
    """The only place that raises an incarnation.

    A fact about a node is versioned by the node's own counter, so that two versions are never in doubt. It
    must not be given twice, not even around a power cut: nodes.conf has a counter that is ahead of all that
    were given, and a restart begins above that. Ahead by many: only one in so many waits for an fsync.
    """

    def __init__(self, state: State, gossip: Gossip) -> None:
        self._state = state
        self._gossip = gossip
        self.given_away: Callable[[], int] = lambda: 0
        """Slots that may not be claimed at the config epoch that this node has now."""

    def raise_incarnation(self, above: int = 0, *, claims: bool = False) -> None:
        """Gives this node, and what it `claims`, an incarnation that is new, and greater than `above`. The
        caller tells of it."""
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
        """Tells everyone that this node is there, and where."""
        self.raise_incarnation(above)
        self._gossip.spread(self._state.me.member_fact())

    def claim(self, above: int = 0) -> None:
        """Tells everyone this node's role, config epoch and slots.

        They are on disk first. A node that was killed, and started again without a slot that others had heard
        it claim, would leave that slot without an owner.

        Our replicas hear it at once, while a rumor may wait for company: what a replica has not heard when
        this node dies, it does not take over.
        """
        state = self._state
        state.save(now=True)
        self.claim_less(above)
        for replica_id in state.replica_index.of(state.me.node_id):
            claim = state.me.claim_fact()
            state.send(state.peers[replica_id], Update(state.me.node_id, state.current_epoch, claim))

    def claim_less(self, above: int = 0) -> None:
        """The same, of fewer slots than before, which others own: the disk can wait."""
        me = self._state.me
        me.claims = without(me.claims, self.given_away())
        self.raise_incarnation(above, claims=True)
        self._gossip.spread(me.claim_fact())
        # The incarnation has moved with it: without this a node that has FAIL against us would not see us
        # alive.
        self._gossip.spread(me.member_fact())
