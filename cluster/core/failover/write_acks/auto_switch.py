"""Puts `cluster-write-acks auto` into effect once no member runs release 1.4.

Until then a node may return to 1.4, which would replicate asynchronously while the voters still go by its
in-sync record. The switch is saved, and nodes learn of it from each other, so it never reverts
until a node leaves the cluster.

Write acks need a list of voters, and the first takes seconds to agree on if the nodes are busy. A node that
has seen a member of 1.4 is serving clients, so it switches only once it has that list.
"""

from __future__ import annotations

from dataclasses import dataclass

from starling.cluster.core.effects import InSyncChanged
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.capabilities import AUTO_ACKS, AUTO_ACKS_IN_EFFECT


@dataclass(eq=False, repr=False)
class AutoSwitch:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap
    _voters: parts.Voters
    _has_seen_old_member: bool = False

    def set(self, *, is_allowed: bool) -> None:
        self._has_seen_old_member = False
        self._env.settings.allow_auto_acks(is_allowed=is_allowed)
        self._members.advertise(AUTO_ACKS_IN_EFFECT, is_set=is_allowed)

    def _is_pending(self) -> bool:
        return self._env.settings.wants_auto_acks and not self._env.settings.allows_auto_acks

    def waits_for(self) -> list[Peer]:
        """Returns the members for whose upgrade `auto` still acts as 0."""
        if not self._is_pending():
            return []
        return [peer for peer in self._members.others if not peer.supports(AUTO_ACKS)]

    def update(self) -> None:
        settings = self._env.settings
        settings.prepares_auto_acks = False
        if not self._is_pending():
            return
        # A node without a role may yet join a cluster of 1.4.
        has_role = self._members.me.is_replica or self._slot_map.can_be_failed_over()
        is_known = any(peer.supports(AUTO_ACKS_IN_EFFECT) for peer in self._members.others)
        awaited = self.waits_for()
        if not is_known and (awaited or not has_role):
            self._has_seen_old_member |= any(peer.capabilities is not None for peer in awaited)
        elif self._has_seen_old_member and self._members.others and not self._voters.keep_their_votes:
            settings.prepares_auto_acks = True
        else:
            self.set(is_allowed=True)
            self._outbox.trace("notice", "cluster-write-acks auto is now in effect.")
            self._outbox.save(durable=True)
            self._outbox.emit(InSyncChanged())
