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

from starling.cluster.core.failover.write_acks.reelection import Reelection
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.myself.config_epoch import ConfigEpoch
from starling.cluster.core.peers import Peer
from starling.cluster.core.quorum import QuorumRequest, VotedOut
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import EpochGrant, EpochRequest, Update
from starling.protocol.gossip.slotset import without
from starling.protocol.values import component


@component
class EpochGrants:
    """Asks a majority of the primaries to approve a new config epoch for this node, and answers such requests
    from other primaries. Used with cluster-write-acks, and for atomic slot migrations.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _epochs: parts.Epochs
    _records: SyncRecords
    _announcer: Announcer
    _config_epoch: ConfigEpoch
    _reelection: Reelection

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._epoch = 0
        self._request: QuorumRequest[VotedOut] = QuorumRequest(self._env, self._outbox, self._voters)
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
        if self._config_epoch.collided_epoch is None:
            return
        if (
            self._config_epoch.collided_epoch != self._me.config_epoch
            or not self._me.claims
            or self.request()
        ):
            self._config_epoch.end_collision()

    def request(self) -> bool:
        """Asks the other primaries to approve a new config epoch, and returns whether this node now has it.

        The caller repeats the call after every message, command and timer until it returns True.
        """
        now_ms = self._env.now_ms
        if self._epoch and self._is_granted():
            self._take()
            return True
        # A voter may have refused because of our claim, so a new claim is sent at once.
        if self._epoch and not self._request.is_due and self._sent_version == self._me.claim_version:
            return False
        if self._epoch and now_ms >= self._expires_ms and self._slot_map.is_ok:
            # A reachable voter refuses only if it has voted about our slots in a later epoch. A re-election
            # gives us an epoch above that vote.
            self._reelection.start_soon()
        # Start over if the epoch is no longer the greatest, or if the grants are too old to count.
        if not self._epoch or self._epoch < self._epochs.current or now_ms >= self._expires_ms:
            # Asking twice for one epoch after a crash is harmless, because it is saved when it is taken.
            self._epoch = self._epochs.start(durable=False)
            self._request.restart()
            self._request.record(self._me.node_id, ())
            self._expires_ms = now_ms + self._env.settings.election_ms + self._outbox.disk_allowance_ms
        self._sent_version = self._me.claim_version
        message = EpochRequest(*self._outbox.header(), self._epoch, self._me.claim_fact())
        self._request.send(message, skip={self._me.node_id})
        return self._is_granted() and self.request()

    def _is_granted(self) -> bool:
        is_current = self._epoch > self._me.config_epoch and self._env.now_ms < self._expires_ms
        if self._voters.keep_their_votes and self._records.has_voted_against(self._me):
            self._request.discard(self._me.node_id)
        return is_current and (not self._voters.ids or self._voters.is_majority(self._request.answers))

    def _take(self) -> None:
        self._epochs.set_config_epoch(self._epoch)
        self.stop()
        self._outbox.trace(
            "warning", f"configEpoch updated to {self._me.config_epoch}, granted by a majority"
        )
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
        voters, epochs, outbox = self._voters, self._epochs, self._outbox
        epoch = message.config_epoch
        if not voters.include_me or source.is_replica or epoch > epochs.current:
            return
        if self._records.has_voted_against(source) or self._members.successor(source) is not None:
            return
        if source.stale() and self._send_rivals(source):
            return
        if epoch > source.granted_epoch:
            source.granted_epoch = epoch
            epochs.record_vote(epoch)
        outbox.answer(
            source, EpochGrant(*outbox.header(), epoch, self._records.voted_out(), voters.stated_version)
        )

    def _send_rivals(self, source: Peer) -> bool:
        """Sends `source` the claims that beat its own with a greater epoch. Returns whether there are any."""
        lost = without(source.claims, source.owned)
        owners = (self._members.peers[node_id] for node_id in sorted(self._slot_map.owners.among(lost)))
        rivals = [each for each in owners if each.claims & lost and each.config_epoch > source.config_epoch]
        for rival in rivals:
            self._outbox.answer(source, Update(*self._outbox.header(), rival.claim_fact()))
        return bool(rivals)
