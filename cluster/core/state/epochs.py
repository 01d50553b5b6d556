"""This node's currentEpoch, lastVoteEpoch and configEpoch, on which the safety of elections rests."""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.messages import COUNTER_MAX, EPOCH_STEP_MAX


class Epochs:
    """Invariant: while the node keeps its id, `current` and `last_vote` never fall, and an epoch in which it
    votes or claims slots is saved.
    """

    def __init__(self, outbox: Outbox, me: Peer, current: int) -> None:
        self._outbox = outbox
        self._me = me
        self.current = current
        """The greatest epoch that this node has seen."""
        self.last_vote = 0
        """After a restart, this node votes only above this epoch."""
        self.inherited = 0
        """The highest epoch in which this node may be bound by votes and grants that it does not remember:
        those of earlier voters, or its own from before a restart.
        """

    def restore(self, current: int, last_vote: int) -> None:
        self.current, self.last_vote, self.inherited = current, last_vote, last_vote

    def reset(self) -> None:
        """Resets the epochs. This is safe only if the node takes a new id, which no earlier vote binds."""
        self.current = self.last_vote = self.inherited = self._me.config_epoch = 0
        self._outbox.save(durable=True)

    def see(self, epoch: int) -> None:
        """Raises our currentEpoch to an epoch seen in a message. Above COUNTER_MAX it rises only in limited
        steps, so that a bogus message cannot exhaust the counter.
        """
        if epoch > self.current:
            self.current = min(epoch, max(COUNTER_MAX, self.current + EPOCH_STEP_MAX))
            self._outbox.save()

    def start(self, *, above: int = 0, durable: bool = True) -> int:
        """Starts an epoch above all that this node has seen, and returns it."""
        self.current = max(self.current, above) + 1
        self._outbox.save(durable=durable)
        return self.current

    def record_vote(self, epoch: int) -> None:
        """Records a vote or a granted epoch, of this node or of a voter that hands its vote over."""
        assert epoch <= self.current
        self.last_vote = max(self.last_vote, epoch)
        self._outbox.save(durable=True)

    def voters_changed(self) -> None:
        self.inherited = self.last_vote

    def set_config_epoch(self, epoch: int) -> None:
        """Sets this node's config epoch. The caller must announce the change."""
        self._me.config_epoch, self.current = epoch, max(self.current, epoch)
        self._outbox.save(durable=True)
