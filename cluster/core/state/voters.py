"""Who votes. Failure reports, elections, in-sync records and the autopilot all need a majority of the voters.

In a sharded cluster the voters are the primaries that own slots. With cluster-write-acks they vote by a list,
which failover/voter_agreement.py keeps up to date. An unsharded cluster has only one primary, so its members
vote, by the list of failover/voter_changes.py.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Iterable, Mapping, Set
from dataclasses import dataclass
from typing import TYPE_CHECKING

from starling.cluster.core.peers import Peer
from starling.cluster.core.state.member_list import index_of
from starling.protocol.gossip.messages import VoterList

if TYPE_CHECKING:
    from starling.cluster.core.state.state import State

_NO_LIST = VoterList(0, 0, ())
_BETWEEN_LISTS = 1
"""A version that no list has."""


@dataclass(slots=True)
class SavedVoterList:
    """A sharded cluster's list of voters, and the ballot and successor that this node has last agreed to."""

    agreed: VoterList = _NO_LIST
    ballot: int = 0
    accepted: VoterList | None = None

    @property
    def stated_version(self) -> int:
        """The `voters_version` of this node's answers."""
        if self.accepted is not None:
            return _BETWEEN_LISTS
        return self.agreed.version if self.agreed.ids else 0

    def counts(self, version: int) -> bool:
        """Returns whether an answer with this `voters_version` counts toward a majority here."""
        return self.accepted is None and version == self.stated_version


class VoterSet(ABC):
    """The current voters, in this node's view. `node_id in voters` tests for one."""

    noun = "primaries"
    """What messages call the voters."""
    listed: VoterList | None = None
    """The list of an unsharded cluster."""
    keep_their_votes = False
    """Whether a voter keeps its vote whatever its role, instead of losing it to its successor."""

    def __init__(self, state: State) -> None:
        self._state = state

    @property
    @abstractmethod
    def ids(self) -> tuple[str, ...]:
        """The sorted ids. The tuple is replaced on a change."""

    @property
    @abstractmethod
    def peers(self) -> Iterable[Peer]:
        """The voters that are members, including this node."""

    @property
    @abstractmethod
    def failing_ids(self) -> Set[str]:
        """The voters that are PFAIL or FAIL."""

    @abstractmethod
    def replaced(self, voted_out: Iterable[str]) -> set[str]:
        """Returns which voters no longer count, given the primaries that others have voted to replace."""

    def __contains__(self, node_id: str) -> bool:
        return index_of(self.ids, node_id) is not None

    @property
    def include_me(self) -> bool:
        return self._state.me.node_id in self

    @property
    def quorum(self) -> int:
        """The size of a majority."""
        return len(self.ids) // 2 + 1

    def can_reach_majority(self) -> bool:
        return len(self.ids) - len(self.failing_ids) >= self.quorum

    def is_majority(self, answers: Mapping[str, Iterable[str]]) -> bool:
        """Returns whether a majority has answered. `answers` has the primaries that each voted to replace."""
        if self._state.voter_list.accepted is not None or self._state.awaits_voter_list:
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


class SlotOwners(VoterSet):
    """The voters of a sharded cluster without a list. A failover passes a primary's vote to its successor."""

    @property
    def ids(self) -> tuple[str, ...]:
        return self._state.primary_ids

    @property
    def peers(self) -> Iterable[Peer]:
        return self._state.primaries

    @property
    def failing_ids(self) -> Set[str]:
        return self._state.failing_primaries

    def replaced(self, voted_out: Iterable[str]) -> set[str]:
        return set(voted_out)


class ListedNodes(VoterSet):
    """Voters by node id."""

    keep_their_votes = True

    def __init__(self, state: State, ids: tuple[str, ...]) -> None:
        super().__init__(state)
        self._ids = ids
        self._known_for: tuple[str, ...] = ()
        self._unknown: set[str] = set()

    @property
    def ids(self) -> tuple[str, ...]:
        return self._ids

    @property
    def peers(self) -> Iterable[Peer]:
        return [peer for peer in map(self._state.peers.get, self.ids) if peer is not None]

    @property
    def failing_ids(self) -> Set[str]:
        state = self._state
        if self._known_for is not state.member_ids:
            self._known_for, self._unknown = state.member_ids, {*self._ids}.difference(state.member_ids)
        return self._unknown.union(each for each in state.failing if each in self)

    def replaced(self, voted_out: Iterable[str]) -> set[str]:  # noqa: ARG002
        return set()


class ListedMembers(ListedNodes):
    """The voters of an unsharded cluster."""

    noun = "voters"
    listed: VoterList

    def __init__(self, state: State, listed: VoterList) -> None:
        super().__init__(state, listed.ids)
        self.listed = listed
