"""Manages this node's config epoch, which decides between conflicting claims to a slot.

Each primary that owns slots has its own config epoch, and the greater epoch wins a slot. An election yields a
unique epoch. BUMPEPOCH, FAILOVER TAKEOVER and the end of a slot migration take an epoch without agreement, so
two nodes can end up with the same one. The node with the smaller id then moves to a new epoch as soon as it
learns of the collision. Each such step removes a collision or moves it to a greater epoch, so all epochs
become distinct once nodes stop taking them without agreement.
"""

from __future__ import annotations

from starling.cluster.core.admin_commands import CommandRefused
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import COUNTER_MAX
from starling.protocol.values import component


@component
class ConfigEpoch:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _epochs: parts.Epochs
    _announcer: Announcer

    def __post_init__(self) -> None:
        self._me = self._members.me
        self.collided_epoch: int | None = None
        """Our config epoch while another primary has the same one, otherwise None.

        It is set only with cluster-write-acks, where a majority must approve the new epoch (epoch_grants.py).
        """

    def take_greatest(self) -> bool:
        """Gives this node the greatest config epoch in the cluster, and returns False if it already had it.

        The caller announces the change. Comparing with currentEpoch is enough, because every config epoch
        that this node learns of raises currentEpoch.
        """
        epoch = self._me.config_epoch
        if epoch != 0 and epoch == self._epochs.current:
            return False
        self.take_next()
        return True

    def take_above(self, primary: Peer) -> None:
        """Gives this replica a config epoch with which its claim beats its primary's.

        A restarted replica has its primary's epoch, because nodes.conf lists it with that one.
        """
        if not self.take_greatest() and self._me.config_epoch <= primary.config_epoch:
            self.take_next()

    def take_next(self) -> None:
        self._epochs.set_config_epoch(self._epochs.start())

    def end_collision(self) -> None:
        self.collided_epoch = None

    def outbid(self, other: Peer) -> bool:
        """Takes and announces a new config epoch unless ours already beats `other`'s. Returns whether
        it did.
        """
        if self._me.config_epoch > other.config_epoch:
            return False
        self.take_next()
        self._announcer.claim()
        return True

    def bump(self) -> str:
        """Runs CLUSTER BUMPEPOCH and returns its status reply."""
        if not self.take_greatest():
            return f"STILL {self._me.config_epoch}"
        self._outbox.trace("warning", f"New configEpoch set to {self._me.config_epoch} without an election")
        self._announcer.claim()
        return f"BUMPED {self._me.config_epoch}"

    def assign(self, epoch: int) -> None:
        """Runs CLUSTER SET-CONFIG-EPOCH, which needs a lone node with config epoch 0. Raises
        CommandRefused.
        """
        if not 0 <= epoch <= COUNTER_MAX:
            raise CommandRefused(f"ERR Invalid config epoch specified: {epoch}")
        if len(self._members.peers) > 1:
            raise CommandRefused(
                "ERR The user can assign a config epoch only when the node does not know any other node."
            )
        if self._me.config_epoch != 0:
            raise CommandRefused("ERR Node config epoch is already non-zero")
        self._epochs.set_config_epoch(epoch)
        self._outbox.trace("warning", f"configEpoch set to {epoch} via CLUSTER SET-CONFIG-EPOCH")
        self._announcer.claim()

    def settle_collision(self, other: Peer) -> None:
        """Resolves a config epoch collision with another slot owner, if this node has the smaller id."""
        me = self._me
        if not (me.claims and other.claims) or me.config_epoch != other.config_epoch:
            return
        if other.node_id < me.node_id:
            return
        if self._env.settings.write_acks:
            # This node may have been replaced without knowing it. A greater epoch would then take the slots
            # back and lose the new owner's acknowledged writes, so a majority must grant the epoch.
            self.collided_epoch = me.config_epoch
            return
        self.take_next()
        self._outbox.trace(
            "verbose",
            f"configEpoch collision with node {other.node_id}. Updating my configEpoch to {me.config_epoch}",
        )
        self._announcer.claim()
