"""The failover votes that this node has granted or inherited, and that their candidates may still use.

After voting to replace a primary, this node refuses other candidates for a while. With cluster-write-acks it
also rejects that primary's updates to its list of in-sync replicas (sync_records.py). Both guard against a
winner that this node has not heard of, and both can be undone if the candidate reports that it has not won.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from starling.cluster.core.peers import Peer
from starling.protocol.gossip.messages import OpenVote, SyncRecord
from starling.protocol.values import value


@value
class _Vote:
    epoch: int
    slots_by_epoch: tuple[tuple[int, int], ...]
    """The slots that the candidate asked to take over, as (election epoch, slot bitmap) pairs.

    The last pair is the request that this vote granted. Earlier pairs hold slots that the candidate asked for
    in earlier elections but not in this one.
    """
    at_ms: int | None
    """None for a vote that keeps no other candidate out: it was inherited, or its candidate has stopped."""


class GrantedVotes:
    """Stores the latest failover vote that this node gave to each candidate, by the primary to be replaced.

    A primary that runs an election for its own slots, to get a new config epoch, counts as its own candidate.
    """

    def __init__(self) -> None:
        self._votes: dict[str, dict[str, _Vote]] = {}
        self._permanent_fences: dict[str, int] = {}
        """By primary id, the highest epoch of a vote about that primary's slots that cannot be withdrawn.

        Only a vote's candidate can withdraw it, and a stored fence may not name the candidate.
        """
        self._permanent_against: dict[str, int] = {}
        """The same, without the votes that are known to have re-elected the primary."""

    def grant(self, primary_id: str, candidate_id: str, epoch: int, slots: int, now_ms: int | None) -> None:
        votes = self._votes.setdefault(primary_id, {})
        # Slots that have left the shard since keep the epoch of the earlier vote. Otherwise this vote would
        # block the in-sync records of their new owner.
        earlier = votes[candidate_id].slots_by_epoch if candidate_id in votes else ()
        kept = [(at, left) for at, voted in earlier if (left := voted & ~slots)]
        votes[candidate_id] = _Vote(epoch, (*kept, (epoch, slots)), now_ms)

    def inherit(self, record: SyncRecord, votes: Iterable[OpenVote], *, is_against: bool) -> None:
        """Takes over the votes behind a record's fence, from nodes.conf or from another voter.

        A fence that `votes` do not explain can never be withdrawn. `is_against` is False if such a fence is
        known to come from a re-election.
        """
        primary_id, explained = record.primary_id, 0
        for vote in (each for each in votes if each.primary_id == primary_id):
            explained = max(explained, vote.epoch)
            known = self._votes.get(primary_id, {}).get(vote.candidate_id)
            if known is None or known.epoch < vote.epoch:
                self.grant(primary_id, vote.candidate_id, vote.epoch, 0, None)
        if record.vote_fence > explained:
            self._permanent_fences[primary_id] = max(
                record.vote_fence, self._permanent_fences.get(primary_id, 0)
            )
            if is_against:
                against = self._permanent_against
                against[primary_id] = max(record.vote_fence, against.get(primary_id, 0))

    def open_votes(self, primary: Peer) -> tuple[OpenVote, ...]:
        """Returns the votes above the primary's config epoch, or () if a candidate is unknown."""
        primary_id, epoch = primary.node_id, primary.config_epoch
        if self._permanent_against.get(primary_id, 0) > epoch:
            return ()
        epochs = {each: vote.epoch for each, vote in self._votes.get(primary_id, {}).items()}
        epochs[primary_id] = max(epochs.get(primary_id, 0), self._permanent_fences.get(primary_id, 0))
        return tuple(OpenVote(primary_id, each, at) for each, at in epochs.items() if at > epoch)

    def withdraw(self, primary_id: str, candidate_id: str, up_to_epoch: int) -> bool:
        """Forgets our failover vote for a candidate that has given up, unless the vote is newer than
        `up_to_epoch`. Returns whether a vote was removed.
        """
        votes = self._votes.get(primary_id, {})
        if candidate_id not in votes or votes[candidate_id].epoch > up_to_epoch:
            return False
        del votes[candidate_id]
        return True

    def end_hold(self, primary_id: str, candidate_id: str) -> None:
        """Admits other candidates again. The vote still fences the primary, because it may have won."""
        votes = self._votes[primary_id]
        votes[candidate_id] = replace(votes[candidate_id], at_ms=None)

    def last_epoch(self, primary_id: str) -> int:
        """Returns the epoch of our latest failover vote about this primary's slots, whether the candidate was
        a replica or the primary itself.
        """
        epochs = (vote.epoch for vote in self._votes[primary_id].values())
        return max([self._permanent_fences.get(primary_id, 0), *epochs])

    def is_against(self, primary: Peer) -> bool:
        """Returns whether a vote for a replica to replace this primary is above the primary's config epoch.

        A vote to re-elect a primary gives it no successor, so its messages still count. Otherwise a primary
        that dies during another's re-election could never be replaced.
        """
        node_id = primary.node_id
        for each, vote in self._votes.get(node_id, {}).items():
            if each != node_id and vote.epoch > primary.config_epoch:
                return True
        return self._permanent_against.get(node_id, 0) > primary.config_epoch

    def last_epoch_for_slots(self, slots: int) -> int:
        votes = (vote for each in self._votes.values() for vote in each.values())
        return max((at for vote in votes for at, voted in vote.slots_by_epoch if voted & slots), default=0)

    def rival(self, primary: Peer, candidate_id: str, since_ms: int) -> str:
        """Returns a replica other than `candidate_id` that got our vote after `since_ms` and could still use
        it to replace `primary`, or "".

        A vote is useless once the primary's config epoch has reached the vote's epoch.
        """
        for each, vote in self._votes.get(primary.node_id, {}).items():
            is_usable = vote.at_ms is not None and vote.at_ms > since_ms and vote.epoch > primary.config_epoch
            if is_usable and each not in (primary.node_id, candidate_id):
                return each
        return ""
