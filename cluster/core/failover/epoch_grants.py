"""Lets a primary obtain a greater config epoch from a majority of the primaries (cluster-write-acks).

A primary needs a new epoch to claim an imported slot or to resolve an epoch collision. The danger is that a
replica has replaced it without its knowledge: its new epoch must not beat that replica's. The majority that
grants the epoch and the majority that elects the replica have a primary in common. If that primary voted
first, it refuses the grant. If it granted first, it votes only in a greater epoch.

Unlike a failover vote, a grant replaces no primary and blocks no primary's writes, and the requester counts
its own grant. If a request has no majority after the election timeout although the cluster is up, the primary
instead runs a failover election for its own slots, which also yields a new epoch (reelection.py).
"""

from __future__ import annotations

from starling.cluster.core.failover.reelection import Reelection
from starling.cluster.core.failover.sync_records import SyncRecords
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import QuorumRequest, VotedOut
from starling.cluster.core.state import shards
from starling.cluster.core.state.state import State
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.gossip.messages import EpochGrant, EpochRequest, Update
from starling.protocol.gossip.slotset import without


class EpochGrants:
    """Asks a majority of the primaries to approve a new config epoch for this node, and answers such requests
    from other primaries. Used with cluster-write-acks, and for atomic slot migrations.
    """

    def __init__(
        self,
        state: State,
        records: SyncRecords,
        announcer: Announcer,
        config_epoch: ConfigEpoch,
        reelection: Reelection,
    ) -> None:
        self._state = state
        self._records = records
        self._announcer = announcer
        self._config_epoch = config_epoch
        self._reelection = reelection
        self._epoch = 0
        self._request: QuorumRequest[VotedOut] = QuorumRequest(state)
        self._expires_ms = 0
        self._sent_version = 0

    def deadline_ms(self) -> int | None:
        return self._request.due_ms if self._epoch else None

    def cancel(self) -> None:
        """Cancels the pending request for a new config epoch, unless it is needed to resolve an epoch
        collision.
        """
        if self._config_epoch.collided_epoch is None:
            self.stop()

    def stop(self) -> None:
        """Cancels the pending request for a new config epoch."""
        self._epoch = 0

    def settle_collision(self) -> None:
        """Obtains a new config epoch if another primary has the same one as this node. Called after every
        message, command and timer.
        """
        state = self._state
        if self._config_epoch.collided_epoch is None:
            return
        if self._config_epoch.collided_epoch != state.me.config_epoch or not state.me.claims:
            self._config_epoch.collided_epoch = None
        elif not state.claims_need_consent():
            # Some voters run an older release without epoch grants, so use a re-election.
            self._config_epoch.collided_epoch = None
            self._reelection.start_soon()
        elif self.request():
            self._config_epoch.collided_epoch = None

    def request(self) -> bool:
        """Asks the other primaries to approve a new config epoch, and returns whether this node now has it.

        The caller repeats the call after every message, command and timer until it returns True.
        """
        state = self._state
        if self._epoch and self._is_granted():
            self._take()
            return True
        # A voter may have refused because of our claim, so a new claim is sent at once.
        if self._epoch and not self._request.is_due and self._sent_version == state.me.claim_version:
            return False
        if self._epoch and state.now_ms >= self._expires_ms and state.is_ok:
            # A reachable voter refuses only if it has voted about our slots in a later epoch. A re-election
            # gives us an epoch above that vote.
            self._reelection.start_soon()
        # Start over if the epoch is no longer the greatest, or if the grants are too old to count.
        if not self._epoch or self._epoch < state.current_epoch or state.now_ms >= self._expires_ms:
            self._epoch = state.new_epoch()
            self._request.restart()
            self._request.record(state.me.node_id, ())
            self._expires_ms = state.now_ms + state.settings.election_ms + state.disk_allowance_ms
            # Asking twice for one epoch after a crash is harmless, because it is saved when it is taken.
            state.save()
        self._sent_version = state.me.claim_version
        message = EpochRequest(state.me.node_id, state.current_epoch, self._epoch, state.me.claim_fact())
        self._request.send(message, skip={state.me.node_id}, needs=Capability.SLOT_FAILOVER)
        return self._is_granted() and self.request()

    def _is_granted(self) -> bool:
        state = self._state
        is_current = self._epoch > state.me.config_epoch and state.now_ms < self._expires_ms
        if state.voters.keep_their_votes and self._records.has_voted_against(state.me):
            self._request.discard(state.me.node_id)
        return is_current and (not state.voters.ids or state.voters.is_majority(self._request.answers))

    def _take(self) -> None:
        state = self._state
        state.me.config_epoch, self._epoch = self._epoch, 0
        state.trace("warning", f"configEpoch updated to {state.me.config_epoch}, granted by a majority")
        state.save(durable=True)
        self._announcer.claim()

    def receive_grant(self, source: Peer, message: EpochGrant) -> None:
        if message.config_epoch == self._epoch:
            self._request.record(source.node_id, message.voted_out)

    def receive_request(self, source: Peer, message: EpochRequest) -> None:
        """Approves another primary's request for a new config epoch, unless that primary has been replaced or
        this node has voted to replace it.

        It is also refused while the primary claims slots that another node has won, such as the target of a
        migration. The new epoch would win them back.
        """
        state, epoch = self._state, message.config_epoch
        if not state.voters.include_me or source.is_replica or epoch > state.current_epoch:
            return
        if self._records.has_voted_against(source) or shards.successor(state, source) is not None:
            return
        if source.stale() and self._send_rivals(source):
            return
        if epoch > source.granted_epoch:
            source.granted_epoch = epoch
            # After a restart this node votes only above lastVoteEpoch.
            state.last_vote_epoch = max(state.last_vote_epoch, epoch)
            state.save(durable=True)
        state.answer(
            source,
            EpochGrant(
                state.me.node_id,
                state.current_epoch,
                epoch,
                self._records.voted_out(),
                state.voter_list.stated_version,
            ),
        )

    def _send_rivals(self, source: Peer) -> bool:
        """Sends `source` the claims that beat its own with a greater epoch. Returns whether there are any."""
        state = self._state
        lost = without(source.claims, source.owned)
        owners = (state.peers[node_id] for node_id in sorted(state.owners.among(lost)))
        rivals = [each for each in owners if each.claims & lost and each.config_epoch > source.config_epoch]
        for rival in rivals:
            state.answer(source, Update(state.me.node_id, state.current_epoch, rival.claim_fact()))
        return bool(rivals)
