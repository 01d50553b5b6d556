"""Lets the clients of a sharded cluster use databases other than 0 once every member has them.

A node with `cluster-databases 1` would lose the other keys as a replica or in a slot migration. The switch is
saved, and nodes learn of it from each other, so a member that restarts or is down does not revert it.
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.capabilities import DATABASES_IN_EFFECT, ONE_DATABASE, RELEASE_2_0
from starling.protocol.values import component


@component
class DatabaseSwitch:
    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _slot_map: parts.SlotMap

    def set(self, *, is_allowed: bool) -> None:
        self._env.settings.allows_databases = is_allowed
        self._members.advertise(DATABASES_IN_EFFECT, is_set=is_allowed)

    def _is_pending(self) -> bool:
        return self._env.settings.databases > 1 and not self._env.settings.allows_databases

    def waits_for(self) -> list[Peer]:
        """Returns the members that have only database 0, or have yet to answer."""
        peers = self._members.others if self._is_pending() else ()
        return [peer for peer in peers if not peer.supports(RELEASE_2_0) or peer.supports(ONE_DATABASE)]

    def update(self) -> None:
        if not self._is_pending():
            return
        me, others = self._members.me, self._members.others
        # A node that neither has a role nor knows all shards may yet join a cluster that has only one.
        is_informed = me.is_replica or me.owned or not self._slot_map.uncovered
        is_known = any(peer.supports(DATABASES_IN_EFFECT) for peer in others)
        if is_known or (is_informed and not self.waits_for()):
            self.set(is_allowed=True)
            self._outbox.save(durable=True)
