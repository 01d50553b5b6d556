"""Passes on what the voters know and have promised, when the cluster changes its list of voters."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.slots.ownership import Slots
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import COUNTER_MAX, Fact
from starling.protocol.gossip.voter_messages import Lease, VoterState
from starling.protocol.values import component


@component
class VoterStates:
    """Builds this node's VoterState and merges those of others. `merge_fact` applies a gossiped fact."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _epochs: parts.Epochs
    _votes: parts.Votes
    _promises: parts.Promises
    _management: parts.Management
    _slots: Slots
    _records: SyncRecords
    _merge_fact: Callable[[Fact, Peer], bool]

    def own(self, accepted_ballot: int = 0) -> VoterState:
        autopilot = self._management.saved
        ids = sorted({*self._voters.ids, *self._members.primary_ids, *self._votes.records})
        peers = list(filter(None, map(self._members.peers.get, ids)))
        leases = {each: self._promises.ends_ms.get(each, 0) for each in ids} | {
            "": self._promises.unknown_ends_ms
        }
        return VoterState(
            *self._outbox.header(),
            self._voters.saved.agreed,
            accepted_ballot,
            max(self._epochs.last_vote, self._voters.last_epoch_of_former_voters()),
            tuple(peer.member_fact() for peer in peers),
            # The owners come first, so that no slot seems to be without one.
            tuple(peer.claim_fact() for peer in sorted(peers, key=lambda peer: not peer.owned)),
            tuple(
                Lease(each, min(ends_ms - self._env.now_ms, COUNTER_MAX))
                for each, ends_ms in leases.items()
                if ends_ms > self._env.now_ms
            ),
            self._records.all(),
            self._records.voted_out(),
            self._votes.open_votes(),
            autopilot.term,
            autopilot.record if autopilot.term else None,
        )

    def merge_view(self, source: Peer, message: VoterState) -> None:
        for member in message.members:
            self._merge_fact(member, source)
        for claim in message.claims:
            self._slots.admit_restored(claim)
            self._merge_fact(claim, source)

    def merge_promises(self, message: VoterState) -> None:
        """Binds this node by the sender's votes, records and leases."""
        promises = self._promises
        self._records.learn(message)
        self._epochs.record_vote(min(message.last_vote_epoch, self._epochs.current))
        self._management.inherit(message.coordinator_term, message.coordinator_record)
        for lease in message.leases:
            promises.note_duration(self._env.now_ms, lease.remaining_ms)
            if lease.primary_id in self._members.peers:
                promises.give(lease.primary_id, self._env.now_ms + lease.remaining_ms)
            elif not lease.primary_id:
                promises.assume_unknown(self._env.now_ms + lease.remaining_ms)
