"""Gossips changes to this node's own address, role and slots. Each change raises its incarnation number,
which versions the announcement as in SWIM.
"""

from __future__ import annotations

from starling.cluster.core.data.slot_transitions import TemporaryStates
from starling.cluster.core.gossip.claim_bursts import ClaimBursts
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.state import parts
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component

INCARNATIONS_AHEAD = 1000


@component
class Announcer:
    """Gossips this node's address, role and slots. It is the only code that raises our SWIM incarnation
    number.

    Announcements are versioned by that number, so any two can be ordered. An incarnation must never be
    reused, even after a power loss. nodes.conf therefore stores an upper bound on the incarnations used so
    far, and a restarted node starts above it. The bound is raised by INCARNATIONS_AHEAD at a time, so that
    few announcements wait for an fsync.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _gossip: Gossip
    _bursts: ClaimBursts
    _slot_states: TemporaryStates

    def __post_init__(self) -> None:
        self._me = self._members.me

    def raise_incarnation(self, above: int = 0, *, claims: bool = False) -> None:
        """Raises this node's SWIM incarnation number, to a value greater than `above`. The caller gossips it.

        With `claims`, the new number also becomes the version of this node's announced role and slots.
        """
        me = self._me
        me.incarnation = max(me.incarnation, above) + 1
        if claims:
            me.claim_version = me.incarnation
        self._members.rehash(me)
        if me.incarnation > self._members.saved_incarnation:
            self._members.reserve_incarnations(me.incarnation + INCARNATIONS_AHEAD)
        else:
            self._outbox.save()

    def set_host(self, host: str) -> None:
        """The caller announces the change."""
        self._me.host = host

    def settings_changed(self) -> None:
        me, settings, before = self._me, self._env.settings, self._me.member_fact()
        me.host = settings.announce_ip or me.host
        if settings.announce_port or settings.announce_tls_port:
            me.port, me.tls_port = settings.announce_port, settings.announce_tls_port
        me.bus_port = settings.announce_bus_port or me.bus_port
        me.hostname = settings.announce_hostname
        me.no_failover, me.priority = settings.replica_no_failover, settings.replica_priority
        if (me.client_endpoint, me.standalone_ports) != (settings.client_endpoint, settings.standalone_ports):
            me.client_endpoint, me.standalone_ports = settings.client_endpoint, settings.standalone_ports
            # An incarnation above the saved bound makes every member repeat its capability query.
            self.member(above=self._members.saved_incarnation)
        elif before != me.member_fact():
            self.member()

    def member(self, above: int = 0) -> None:
        """Announces to all members that this node is alive, and its address."""
        self.raise_incarnation(above)
        self._gossip.spread(self._me.member_fact())

    def claim(self, above: int = 0) -> None:
        """Announces this node's role, config epoch and slots to all members.

        They are saved first. Otherwise a node could be killed and restart without a slot that others saw it
        claim, which would leave the slot without an owner.

        Our replicas get the claim directly, because rumors may be delayed for batching, and a replica takes
        over only the slots that it knows about.
        """
        self._outbox.save(now=True)
        self.claim_unsaved(above)
        for replica_id in self._members.replica_index.of(self._me.node_id):
            self._outbox.send_claim(self._members.peers[replica_id], self._me)

    def claim_unsaved(self, above: int = 0) -> None:
        """Gossips our role, config epoch and slots before saving them. This is safe if no slot was added."""
        me = self._me
        self._members.set_my_claims(without(me.claims, self._slot_states.unclaimable(me.config_epoch)))
        self.raise_incarnation(above, claims=True)
        self._bursts.announce()
