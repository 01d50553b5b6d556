"""Decides for how long a primary with cluster-write-acks may serve reads.

The *read lease* is the time during which this primary's data is certain to be the newest, because no
successor can have acknowledged a write. It rests on one of two promises, both given by acking our probes:

- A *voter lease* lasts for the node timeout. When a majority acks, none of those voters knows of a successor,
  and they reject a successor's in-sync record for that long. This primary is part of that majority, and its
  successor inherits its vote. The successor therefore does not count itself for the same period.
- A *replica lease* (`auto` or cluster-fast-failover) lasts for at most a second, and needs every in-sync
  replica. Only they can be elected, and a promoted one proposes no record until its promise ends. It can be
  so short because renewing it takes one probe per replica, and not one per voter.

Our in-sync record says which lease we have, so the votes tell our successor. It then asks the voters to skip
their wait. While a new record is not agreed, the successor may go by either, so we need the leases of both.
If an in-sync replica is silent for 5/8 of the lease, we change to a voter lease, or it would block all reads.
A replica that is being added must promise too, because it may already be electable.
We take a replica lease only after our predecessors' leases have ended, since our successor would not wait for
those. A successor that restarts has forgotten when it was promoted, and waits again.

Nodes can differ in cluster-node-timeout, so each ack states the duration of its promise (state/promises.py).
A promise ends early when the successor sees us step down. We rely on 7/8 of it, to allow for clock drift.
"""

from __future__ import annotations

from typing import NamedTuple

from starling.cluster.core.effects import InSyncChanged
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import replica_lease_ms
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import Ack, SyncRecord
from starling.protocol.values import component

RETRY_MS = 100


class _Promise(NamedTuple):
    sent_ms: int = 0
    duration_ms: int = 0
    voted_out: tuple[str, ...] = ()

    def after(self, eighths: int) -> int:
        """Returns the time at which this share of the promise has passed."""
        return self.sent_ms + max(1, eighths * self.duration_ms // 8)


_NO_PROMISE = _Promise()


@component
class ReadLease:
    """Renews this primary's read lease by probing the voters and its replicas."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _promises: parts.Promises
    _records: SyncRecords
    _prober: Prober

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._by_voters: dict[str, _Promise] = {}
        self._by_replicas: dict[str, _Promise] = {}
        self._needs_voters = True
        self._needed_replicas: set[str] = set()
        self._ends_ms = self._next_voters_ms = self._next_replicas_ms = 0
        self._voter_lease_ms = self._handed_over_ms = 0
        """The end of the voter lease, and of the one that we had under the previous list of voters."""

    def give_up(self) -> None:
        self._by_voters, self._by_replicas = {}, {}
        self._needs_voters, self._needed_replicas = True, set()
        self._ends_ms = self._voter_lease_ms = self._handed_over_ms = 0

    def follow(self, record: SyncRecord, *, is_agreed: bool) -> None:
        """Updates which leases reads need. While `record` is only proposed, they need its lease in addition
        to the earlier one. Once it is agreed, its lease is enough.
        """
        if is_agreed:
            self._needs_voters, self._needed_replicas = False, set()
        if record.has_replica_lease:
            self._needed_replicas.update(record.members)
        else:
            if self._needed_replicas and not self._needs_voters:
                self._next_voters_ms = 0  # The voters may have changed since we last probed them.
            self._needs_voters = True
        self._update()

    def may_rely_on(self, members: tuple[str, ...]) -> bool:
        """Returns whether these replicas renew their promises in time for a replica lease."""
        for each in members:
            if self._replica_promise(each).after(5) <= self._env.now_ms:
                return False
        return bool(members) and self._settings.uses_replica_leases

    def _replica_promise(self, node_id: str) -> _Promise:
        return self._by_replicas.get(node_id, _NO_PROMISE) if self._members.get(node_id) else _NO_PROMISE

    def deadline_ms(self) -> int | None:
        if not (self._settings.write_acks and self._slot_map.can_be_failed_over()):
            return None
        replicas_ms = self._next_replicas_ms if self._settings.uses_replica_leases else self._next_voters_ms
        return max(self._env.now_ms, min(self._next_voters_ms, replicas_ms))

    def tick(self) -> None:
        now_ms, voters, me = self._env.now_ms, self._voters, self._me
        settings = self._settings
        if self.deadline_ms() != now_ms:
            return
        if now_ms >= self._next_voters_ms:
            period_ms = max(1, settings.node_timeout_ms // 4)
            if self.ends_ms() < now_ms and voters.can_reach_majority():
                # Reads are waiting for a lease, so probe again soon in case this round brings no promise.
                period_ms = min(period_ms, RETRY_MS)
            self._next_voters_ms = now_ms + period_ms
            for voter in voters.peers:
                if not (voter.failed or voter is me):
                    self._prober.probe(voter, keeps_retry=True)
        if settings.uses_replica_leases and now_ms >= self._next_replicas_ms:
            self._next_replicas_ms = now_ms + max(1, replica_lease_ms(settings.node_timeout_ms) // 4)
            for replica in self._members.replicas_of(me.node_id):
                # The prober repeats an unanswered probe within a few round trips.
                if not (replica.ping_sent_ms or replica.failed):
                    self._prober.probe(replica, indirect=True)

    def probe_confirmed(self, peer: Peer, sent_ms: int, ack: Ack) -> None:
        """Extends the lease after a member has acked the probe of `sent_ms` without disputing our slots."""
        node_id = peer.node_id
        if not self._settings.write_acks:
            return
        timeout_ms = self._settings.node_timeout_ms
        duration_ms = min(timeout_ms, ack.promise_ms or timeout_ms)  # A node without records states none.
        promise = self._by_replicas[node_id] = _Promise(sent_ms, replica_lease_ms(duration_ms))
        if peer.primary_id == self._me.node_id:
            self._next_replicas_ms = min(self._next_replicas_ms, promise.after(2))
        renew_ms = self._env.now_ms + RETRY_MS
        # An ack from a voter that has voted to replace us is no promise. If it has inherited that vote or has
        # restarted since, it may not know that the candidate has won.
        if self._voters.counts(ack.voters_version) and self._me.node_id not in ack.voted_out:
            promise = self._by_voters[node_id] = _Promise(sent_ms, duration_ms, ack.voted_out)
            renew_ms = promise.after(2)
            # Record our own promise too. We are part of the majority, and may be the only voter that reports
            # this lease to the next list of voters.
            self._promises.give(self._me.node_id, promise.after(8))
        if node_id in self._voters:
            self._next_voters_ms = min(self._next_voters_ms, renew_ms)
        self._update()

    def voters_changed(self) -> None:
        """Recomputes the lease for the new voters. After two changes of the list, the majority that gave the
        promises may have no voter in common with a new majority.
        """
        self._next_voters_ms = 0
        self._update()

    def promises_handed_over(self) -> None:
        """Keeps the current voter lease, because the new voters inherit its promises. Only
        new promises can extend it.
        """
        self._handed_over_ms, self._by_voters = self._voter_lease_ms, {}
        self.voters_changed()

    def ends_ms(self) -> int:
        """Returns the time until which this primary may serve reads."""
        voters, now_ms = self._voters, self._env.now_ms
        is_sole_voter = voters.ids == (self._me.node_id,) and not voters.are_changing
        # No successor can be elected without our vote, so we need no promise until we give it.
        if is_sole_voter or (voters.need_my_vote() and not self._records.has_voted_against(self._me)):
            return now_ms + self._settings.node_timeout_ms
        return self._ends_ms

    def _update(self) -> None:
        ends = [self._replica_promise(each).after(7) for each in self._needed_replicas]
        if self._needs_voters:
            self._voter_lease_ms = max(self._handed_over_ms, self._voter_lease_ends_ms())
            ends.append(self._voter_lease_ms)
        before_ms, self._ends_ms = self._ends_ms, min(ends)
        # No reply waits for a lease that has not ended, so the server needs no notice of a timely renewal.
        if self._ends_ms != before_ms and not self._env.now_ms < before_ms < self._ends_ms:
            self._outbox.emit(InSyncChanged())

    def _voter_lease_ends_ms(self) -> int:
        others = self._voters.quorum - self._voters.include_me
        promises = {each: self._by_voters[each] for each in self._voters.ids if each in self._by_voters}
        voted_out = {*self._records.voted_out()}
        for promise in promises.values():
            # A voter whose promise has ended does not count, and cannot disqualify other voters.
            if promise.after(8) > self._env.now_ms:
                voted_out.update(promise.voted_out)
        counted = promises.keys() - self._voters.replaced(voted_out)
        ends = sorted((promises[each].after(7) for each in counted), reverse=True)
        return ends[others - 1] if 0 < others <= len(ends) else 0
