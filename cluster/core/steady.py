"""Recognizes the probes and acks that bring no news, which are most of an idle node's input.

After an input, the core normally lets every component react, and asks each for its deadline. That costs more
than the probe itself. A node is *steady* if the cluster is healthy, and no component has a deadline except
for periodic work. It then asks only the components that use probes after a *routine* probe or ack, and after
a timer tick that only has to send probes.

Every other input asks all components again, and so does a tick at least once a second. So no component has
to announce that it has work.
"""

from __future__ import annotations

from starling.cluster.core.effects import Address
from starling.cluster.core.server_reports import ReplicationStatus
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import Ack, Message, Probe
from starling.protocol.values import component

FULL_TICK_MS = 1000


@component
class Steady:
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _local_copy: parts.LocalCopy
    _identity: parts.Identity

    def __post_init__(self) -> None:
        self._status: ReplicationStatus | None = None
        self._full_tick_due_ms = 0

    def is_routine_tick(self, now_ms: int, status: ReplicationStatus | None) -> bool:
        """Whether a tick reports the same as the last full one, which was recent."""
        return now_ms < self._full_tick_due_ms and status == self._status

    def note_full_tick(self, now_ms: int, status: ReplicationStatus | None) -> None:
        self._status, self._full_tick_due_ms = status, now_ms + FULL_TICK_MS

    def is_healthy(self) -> bool:
        """Whether all members are up, no slot is moving, and a replica has its link."""
        slot_map = self._slot_map
        return (
            slot_map.is_ok
            and self._identity.is_confirmed
            and (self._local_copy.link_up or not self._members.me.is_replica)
            and not (self._members.failing or slot_map.migrating or slot_map.importing)
            and not (slot_map.own_migrations or slot_map.replicated_migrations)
        )

    def is_routine(self, source: Address, message: Message) -> bool:
        """Whether this is a member's probe or ack that agrees with our view of the cluster and of it."""
        if type(message) is Ack:
            if message.stale or message.voted_out or message.voters_version != self._voters.stated_version:
                return False
        elif type(message) is not Probe:
            return False
        peer = self._members.get(message.sender)
        return (
            peer is not None
            and source.host == peer.host
            and message.epoch <= self._epochs.current
            and message.view == self._members.view_hash
            and not message.accused
            and message.health == peer.health
            and message.indexes == peer.indexes
            and message.priority == peer.priority
            and message.link_down == peer.link_down
        )
