"""Chooses who should vote. Any choice is safe (voter_agreement.py), so this decides only what is survived.

With three or more shards, the primaries vote. With fewer, they could not replace one of themselves, so the
synced members of the shards vote (`Voters.include_replicas`). Views of the members' health differ, so only
the *home primary*, which owns slot 0, proposes such a list.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.spread import HOME_SLOT
from starling.protocol.values import component


def with_home_majority(home: list[str], other: list[str]) -> tuple[str, ...]:
    """Returns the voters of up to two shards. The home shard gets a majority, so that its whole databases
    outlast the other shard, unless that would leave it all to one node. `other` is in order of preference.
    """
    return tuple(sorted(home + other[: len(home) - 1 or None]))


@component
class WantedVoters:
    """`leaving_id` returns the member that the autopilot is about to release or remove, or ""."""

    _env: parts.Environment
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _management: parts.Management
    _leaving_id: Callable[[], str]

    def ids(self) -> tuple[str, ...]:
        """Returns the voters that this node's view calls for, or the agreed ones if it may lack an owner."""
        members, by_members = self._members, self._voters.include_replicas
        agreed, home_primary = self._voters.saved.agreed, self._slot_map.owners[HOME_SLOT]
        # Whole databases are served without the other slots, and have no majority without a list.
        is_given_up = agreed.version and not agreed.ids and home_primary and self._management.spread.has_whole
        may_lack_owner = self._slot_map.uncovered and (by_members or self._env.settings.require_full_coverage)
        if not members.primary_ids or (may_lack_owner and not is_given_up):
            return agreed.ids
        if not by_members:
            return members.primary_ids
        assert home_primary is not None
        home = self._of_shard(home_primary)
        hosts = {each.hostname or each.host for each in home}
        other = [
            peer for each in members.primaries if each is not home_primary for peer in self._of_shard(each)
        ]
        other.sort(
            key=lambda peer: (
                peer.fail_holds() and not peer.owned,
                (peer.hostname or peer.host) in hosts,
                peer.node_id not in self._voters,
                not peer.owned,
            )
        )
        return with_home_majority([each.node_id for each in home], [each.node_id for each in other])

    def _of_shard(self, primary: Peer) -> list[Peer]:
        """Returns the members of a shard that can vote. A FAIL voter stays until another takes its place."""
        members, voters, config = self._members, self._voters, self._management.config
        leaving_id = self._leaving_id()
        listed = [each for each in voters.peers if each is not primary and members.same_shard(each, primary)]
        synced = [
            each
            for each in members.replicas_of(primary.node_id)
            if not (
                each.failing or each.is_loading or each.node_id in voters or each.node_id in config.drained
            )
        ]
        found = [each for each in listed + synced if each.node_id != leaving_id]
        alive = [each for each in found if not each.fail_holds()]
        dead = [each for each in found if each.fail_holds()]
        replicas = (config.shape if config.shape.shards else self._env.settings.shape).replicas
        return [primary, *alive, *dead[: max(0, replicas - len(alive))]]

    def is_short(self) -> bool:
        """Returns whether members that should vote have yet to be listed."""
        voters = self._voters
        return voters.include_replicas and not voters.is_converting and len(self.ids()) > len(voters.ids)

    def is_home_primary(self) -> bool:
        return self._slot_map.owners[HOME_SLOT] is self._members.me

    def conversion_waits_for(self) -> list[Peer]:
        """Returns the members that may run release 2.0, and could not vote after the conversion.

        A FAIL member may return with that release. It is given up only when the autopilot replaces a member.
        """
        leaving_id = self._leaving_id()
        return [
            each
            for each in self._members.others
            if not (each.supports(GROWTH) or each.node_id == leaving_id or (leaving_id and each.failed))
        ]

    @property
    def warning(self) -> str:
        """Why the voters do not follow the members, or ""."""
        home_primary = self._slot_map.owners[HOME_SLOT]
        if not (self._voters.is_converting and home_primary is not None and home_primary.supports(GROWTH)):
            return ""
        if self.ids() == self._voters.ids or not (old := self.conversion_waits_for()):
            return ""
        return (
            f"no voter can be added or replaced until {old[0].client_address} has been upgraded from "
            "release 2.0, or a node of that release is the primary"
        )
