"""Passes on what the voters know and have promised, when a sharded cluster changes its list of voters."""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.failover.sync_records import SyncRecords, open_votes
from starling.cluster.core.peers import Peer
from starling.cluster.core.state.state import State
from starling.protocol.gossip.messages import COUNTER_MAX, Fact
from starling.protocol.gossip.voter_messages import Lease, VoterState


class VoterStates:
    """Builds this node's VoterState and merges those of others. `merge_fact` applies a gossiped fact."""

    def __init__(self, state: State, records: SyncRecords, merge_fact: Callable[[Fact, Peer], bool]) -> None:
        self._state = state
        self._records = records
        self._merge_fact = merge_fact

    def own(self, accepted_ballot: int = 0) -> VoterState:
        state, autopilot = self._state, self._state.autopilot_saved
        ids = sorted({*state.voters.ids, *state.primary_ids, *state.sync_records})
        peers = list(filter(None, map(state.peers.get, ids)))
        leases = {each: state.promises.ends_ms.get(each, 0) for each in ids} | {
            "": state.promises.unknown_ends_ms
        }
        return VoterState(
            state.me.node_id,
            state.current_epoch,
            state.voter_list.agreed,
            accepted_ballot,
            state.last_vote_epoch,
            tuple(peer.member_fact() for peer in peers),
            # The owners come first, so that no slot seems to be without one.
            tuple(peer.claim_fact() for peer in sorted(peers, key=lambda peer: not peer.owned)),
            tuple(
                Lease(each, min(ends_ms - state.now_ms, COUNTER_MAX))
                for each, ends_ms in leases.items()
                if ends_ms > state.now_ms
            ),
            self._records.all(),
            self._records.voted_out(),
            open_votes(state),
            autopilot.term,
            autopilot.record if autopilot.term else None,
        )

    def merge_view(self, source: Peer, message: VoterState) -> None:
        for member in message.members:
            self._merge_fact(member, source)
        for claim in message.claims:
            peer = self._state.member(claim.node_id)
            is_restored_owner = not (claim.version or claim.primary_id) and claim.slots
            if peer is not None and is_restored_owner and claim.config_epoch > peer.config_epoch:
                # A claim from nodes.conf has no version, and would lose to the older one that we have.
                peer.claim_version = 0
            self._merge_fact(claim, source)

    def merge_promises(self, message: VoterState) -> None:
        """Binds this node by the sender's votes, records and leases. The caller saves nodes.conf."""
        state, promises = self._state, self._state.promises
        self._records.learn(message)
        state.last_vote_epoch = max(state.last_vote_epoch, min(message.last_vote_epoch, state.current_epoch))
        state.autopilot_saved.inherit(message.coordinator_term, message.coordinator_record)
        for lease in message.leases:
            promises.note_duration(state.now_ms, lease.remaining_ms)
            if lease.primary_id in state.peers:
                promises.give(lease.primary_id, state.now_ms + lease.remaining_ms)
            elif not lease.primary_id:
                promises.assume_unknown(state.now_ms + lease.remaining_ms)
