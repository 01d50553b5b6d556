"""Who votes. Failure reports, elections, in-sync records and the autopilot all need a majority of the voters.

The voters are the primaries that own slots or, in a self-managing cluster of fewer than three shards, their
shards' members. They vote by a list, which failover/voter_lists/ keeps up to date. Only primaries without
cluster-write-acks may have none.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import replace
from typing import Final

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.management import Management
from starling.cluster.core.state.member_list import index_of
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.autopilot_state import SHARDS_MIN
from starling.protocol.gossip.messages import VoterList
from starling.protocol.values import value

NO_LIST: Final = VoterList(0, 0, ())
SERIES: Final = 1 << 32
"""The first version of a list, and the distance between those that do not follow from an agreed one."""
_BETWEEN_LISTS = 1
"""A version that no list has."""


@value
class SavedVoterList:
    """The agreed list of voters, and this node's Paxos state for the next list: the ballot
    that it has promised, and the proposal that it has accepted.
    """

    agreed: VoterList = NO_LIST
    ballot: int = 0
    accepted: VoterList | None = None


class Voters:
    """The current voters, in this node's view. `node_id in voters` tests for one.

    Only failover/voter_lists/ and nodes.conf need `saved`. `old_list` is that of an unsharded cluster of
    release 2.0, which stands in until the first list is agreed.
    """

    def __init__(self, env: Environment, outbox: Outbox, members: Members, management: Management) -> None:
        self._settings = env.settings
        self._outbox = outbox
        self._members = members
        self._management = management
        self._awaits_list = False
        self.lists_adopted = 0
        self.restore(SavedVoterList(), None)

    # Changing the list

    def restore(self, saved: SavedVoterList, old_list: VoterList | None) -> None:
        self.saved = saved
        self.old_list = old_list if old_list and old_list.ids and not saved.agreed.version else None
        self._listed_ids = (self.old_list or saved.agreed).ids
        self._known_for: tuple[str, ...] = ()
        self._unknown: set[str] = set()
        self.hand_over_state = bool(saved.agreed.ids)
        """Whether new voters get the records, votes and promises of the previous ones with their list."""
        self.keep_their_votes = bool(self._listed_ids)
        """Whether a voter keeps its vote whatever its role, instead of losing it to its successor."""
        self.are_changing = saved.accepted is not None
        """Whether this node has accepted the next list, and so no longer votes by this one."""
        version = saved.agreed.version if saved.agreed.ids else 0
        self.stated_version = _BETWEEN_LISTS if self.are_changing else version
        """The `voters_version` of this node's answers."""

    def _store(self, saved: SavedVoterList, old_list: VoterList | None) -> None:
        self.restore(saved, old_list)
        self._outbox.save(durable=True)

    def adopt_old(self, voters: VoterList) -> None:
        self._store(self.saved, _sorted(voters))
        self.lists_adopted += 1

    def adopt(self, voters: VoterList) -> None:
        self._store(SavedVoterList(_sorted(voters)), None)
        self._awaits_list = False
        self.lists_adopted += 1
        self._members.voters_changed()

    def promise(self, ballot: int, accepted: VoterList | None = None) -> None:
        """Promises to ignore lower ballots for the next list, and may accept a proposal for it."""
        known = self.saved
        assert ballot >= known.ballot
        self._store(SavedVoterList(known.agreed, ballot, accepted or known.accepted), self.old_list)

    def await_list(self, *, is_due: bool) -> None:
        """Sets whether the cluster needs a first list of voters. Until it has one, nothing counts as a
        majority.
        """
        self._awaits_list = is_due

    @property
    def is_converting(self) -> bool:
        """Whether the cluster still has its list from release 2.0, which rules out a second shard."""
        return self.old_list is not None

    # Who votes

    @property
    def include_replicas(self) -> bool:
        """Whether the shards' members should vote, instead of one node of each shard."""
        shards, management = len(self._members.primary_ids), self._management
        if shards >= SHARDS_MIN:
            return False
        config = management.config
        # A cluster that has just been founded has an id, and no agreed shape yet.
        is_managed = config.shape.shards or (
            self._settings.shards and management.cluster_id and not config.revision
        )
        return management.spread.has_whole or bool(shards and is_managed)

    @property
    def noun(self) -> str:
        """What messages call the voters."""
        return "voters" if self.include_replicas else "primaries"

    @property
    def ids(self) -> tuple[str, ...]:
        """The sorted ids. The tuple is replaced on a change."""
        return self._listed_ids if self.keep_their_votes else self._members.primary_ids

    @property
    def peers(self) -> Iterable[Peer]:
        """The voters that are members, including this node."""
        if not self.keep_their_votes:
            return self._members.primaries
        return [peer for peer in map(self._members.peers.get, self.ids) if peer is not None]

    @property
    def failing_ids(self) -> Set[str]:
        """The voters that are PFAIL, FAIL or unknown."""
        members = self._members
        if not self.keep_their_votes:
            return members.failing_primaries
        if self._known_for is not members.ids:
            self._known_for, self._unknown = members.ids, {*self.ids}.difference(members.ids)
        if not members.failing:
            return self._unknown
        return self._unknown.union(each for each in members.failing if each in self)

    @property
    def include_me(self) -> bool:
        return self._members.me.node_id in self

    def possible_ids(self) -> Iterable[str]:
        """Returns the members that may be voters if this node's list is outdated or missing."""
        return self._members.ids if self.include_replicas else {*self.ids, *self._members.primary_ids}

    def entitled_ids(self) -> tuple[str, ...]:
        """Returns the sorted ids of the members whose role entitles them to vote."""
        members = self._members
        if not self.include_replicas:
            return members.primary_ids
        shard_ids = {*map(members.shard_id, members.primaries)}
        return tuple(each for each in members.ids if members.shard_id(members.peers.peek(each)) in shard_ids)

    def lag_behind_owners(self) -> bool:
        """Returns whether the list of voters has yet to be updated to the current shards."""
        if not self.hand_over_state:
            return False
        if self.include_replicas:
            return not {*self.entitled_ids()}.issuperset(self.ids)
        return self.ids != self._members.primary_ids

    def has_left(self, node_id: str) -> bool:
        """Returns whether this member can stop without costing a vote."""
        return node_id not in self and not self.are_changing

    def must_keep(self, peer: Peer) -> bool:
        """Returns whether only the autopilot may take this member out of the cluster, because it is one of
        few voters. An operator can still give up a dead shard.
        """
        is_given_up = peer.failing and bool(self._management.spread)
        return self.include_replicas and peer.node_id in self and not is_given_up

    # Elections

    def primary_may_vote(self) -> bool:
        """Returns whether a serving primary may vote for its own successor."""
        return self.include_replicas or not self._settings.write_acks or self.needs_every_vote()

    def needs_every_vote(self) -> bool:
        """Returns whether a majority must include the primary being replaced, as with one or two voters."""
        return len(self.ids) <= 2

    def need_my_vote(self) -> bool:
        """Returns whether every majority includes this node. Nobody can then replace it or change the list
        without its knowledge, so what it has stored about its own shard needs no other voter.
        """
        return self.needs_every_vote() and self.hand_over_state and self.include_me and not self.are_changing

    def last_epoch_of_former_voters(self) -> int:
        """Returns the highest epoch in which a former voter may have voted without passing that vote on."""
        return (self.old_list or NO_LIST).ballot

    # Counting

    def counts(self, version: int) -> bool:
        """Returns whether an answer with this `voters_version` counts toward a majority here."""
        return not self.are_changing and version == self.stated_version

    def replaced(self, voted_out: Iterable[str]) -> set[str]:
        """Returns which voters no longer count, given the primaries that others have voted to replace."""
        return set() if self.keep_their_votes else set(voted_out)

    def __contains__(self, node_id: str) -> bool:
        return index_of(self.ids, node_id) is not None

    @property
    def quorum(self) -> int:
        """The size of a majority."""
        return len(self.ids) // 2 + 1

    def can_reach_majority(self) -> bool:
        return 2 * len(self.failing_ids) < len(self.ids)

    def let_me_serve(self) -> bool:
        """Returns whether this node would hear of a failover of its shard."""
        me = self._members.me
        is_irreplaceable = bool(me.owned) and me.voted_epoch <= me.config_epoch and self.need_my_vote()
        return is_irreplaceable or self.can_reach_majority()

    def is_majority(self, answers: Mapping[str, Iterable[str]]) -> bool:
        """Returns whether a majority has answered. `answers` has the primaries that each voted to replace."""
        # A cluster with whole databases has always had a list, even if this node has yet to learn it.
        lacks_list = self._awaits_list or (not self.keep_their_votes and self._management.spread.has_whole)
        if self.are_changing or lacks_list:
            return False
        counted = {each: voted_out for each, voted_out in answers.items() if each in self}
        replaced = self.replaced(node_id for voted_out in counted.values() for node_id in voted_out)
        return len(counted.keys() - replaced) >= self.quorum

    def settled(self, answers: Mapping[str, Iterable[str]]) -> frozenset[str]:
        """Returns the nodes that need not be asked again, normally all that have answered.

        If one of them has voted to replace another, all are asked again, since that vote may be withdrawn.
        """
        replaced = self.replaced(node_id for voted_out in answers.values() for node_id in voted_out)
        return frozenset(answers if replaced.isdisjoint(answers) else ())


def _sorted(voters: VoterList) -> VoterList:
    return replace(voters, ids=tuple(sorted({*voters.ids})))
