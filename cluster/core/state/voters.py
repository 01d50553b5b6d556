"""Who votes. Failure reports, elections, in-sync records and the autopilot all need a majority of the voters.

In a sharded cluster the voters are the primaries that own slots. With cluster-write-acks they vote by a list,
which failover/voter_lists/ keeps up to date. An unsharded cluster has only one primary, so its members
vote, by the list of voter_changes.py.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Set
from dataclasses import replace
from typing import Final

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.member_list import index_of
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.protocol.gossip.messages import VoterList
from starling.protocol.values import value

NO_LIST: Final = VoterList(0, 0, ())
_BETWEEN_LISTS = 1
"""A version that no list has."""


@value
class SavedVoterList:
    """A sharded cluster's agreed list of voters, and this node's Paxos state for the next list: the ballot
    that it has promised, and the proposal that it has accepted.
    """

    agreed: VoterList = NO_LIST
    ballot: int = 0
    accepted: VoterList | None = None


class Voters:
    """The current voters, in this node's view. `node_id in voters` tests for one.

    Only the two protocols that change the lists, and nodes.conf, need `sharded_list` and `unsharded_list`.
    All other code asks a question that has an answer for each kind of voters.
    """

    def __init__(self, env: Environment, outbox: Outbox, members: Members) -> None:
        self._settings = env.settings
        self._outbox = outbox
        self._members = members
        self._awaits_list = False
        self.lists_adopted = 0
        self.include_replicas: Final = env.settings.unsharded
        """Whether a shard's own members vote, instead of one node of each shard."""
        self.noun: Final = "voters" if self.include_replicas else "primaries"
        """What messages call the voters."""
        self.restore(SavedVoterList(), None)

    # Changing the lists

    def restore(self, sharded: SavedVoterList, unsharded: VoterList | None) -> None:
        self.sharded_list = sharded
        self.unsharded_list = (unsharded or NO_LIST) if self.include_replicas else None
        self._listed_ids = (self.unsharded_list or sharded.agreed).ids
        self._known_for: tuple[str, ...] = ()
        self._unknown: set[str] = set()
        self.hand_over_state = bool(sharded.agreed.ids)
        """Whether new voters get the records, votes and promises of the previous ones with their list."""
        self.keep_their_votes = self.include_replicas or self.hand_over_state
        """Whether a voter keeps its vote whatever its role, instead of losing it to its successor."""
        self.are_changing = sharded.accepted is not None
        """Whether this node has accepted the next list, and so no longer votes by this one."""
        version = sharded.agreed.version if sharded.agreed.ids else 0
        self.stated_version = _BETWEEN_LISTS if self.are_changing else version
        """The `voters_version` of this node's answers."""

    def _store(self, sharded: SavedVoterList, unsharded: VoterList | None) -> None:
        self.restore(sharded, unsharded)
        self._outbox.save(durable=True)

    def adopt_unsharded(self, voters: VoterList) -> None:
        self._store(self.sharded_list, _sorted(voters))
        self.lists_adopted += 1

    def adopt_sharded(self, voters: VoterList) -> None:
        self._store(SavedVoterList(_sorted(voters)), None)
        self._awaits_list = False
        self.lists_adopted += 1
        self._members.voters_changed()

    def promise(self, ballot: int, accepted: VoterList | None = None) -> None:
        """Promises to ignore lower ballots for the next list, and may accept a proposal for it."""
        known = self.sharded_list
        assert ballot >= known.ballot
        self._store(SavedVoterList(known.agreed, ballot, accepted or known.accepted), self.unsharded_list)

    def await_list(self, *, is_due: bool) -> None:
        """Sets whether the cluster needs a first list of voters. Until it has one, nothing counts as a
        majority.
        """
        self._awaits_list = is_due

    # Who votes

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

    def lag_behind_owners(self) -> bool:
        """Returns whether the list of voters has yet to be updated to the current slot owners."""
        return self.hand_over_state and self.ids != self._members.primary_ids

    # Elections

    def primary_may_vote(self) -> bool:
        """Returns whether a serving primary may vote for its own successor."""
        return self.include_replicas or not self._settings.write_acks or self.needs_every_vote()

    def needs_every_vote(self) -> bool:
        """Returns whether a majority must include the primary being replaced, as with one or two voters."""
        return len(self.ids) <= 2

    def newer_than(self, shown: VoterList | None) -> VoterList | None:
        """Returns our list if the one that a candidate has shown is too old to win by."""
        ours = self.unsharded_list
        return ours if ours is not None and (shown is None or shown.recency < ours.recency) else None

    def last_epoch_of_former_voters(self) -> int:
        """Returns the highest epoch in which a former voter may have voted without passing that vote on."""
        return (self.unsharded_list or NO_LIST).ballot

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

    def is_majority(self, answers: Mapping[str, Iterable[str]]) -> bool:
        """Returns whether a majority has answered. `answers` has the primaries that each voted to replace."""
        if self.are_changing or self._awaits_list:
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
