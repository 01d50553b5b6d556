"""The voter's side of cluster-write-acks: stores which replicas have all of a primary's acknowledged writes.

A primary acknowledges a write only when every replica that could be elected has it. It names those replicas
in an *in-sync record*, and relies on a record only once a majority of the voters (the primaries that own
slots) have it on disk (in_sync.py). A voter refuses any candidate that its newest record leaves out. A
record has its primary's config epoch. No acknowledged write is lost, for these reasons:

- The majority that elects a candidate shares a voter with the majority that stored the record. If that voter
  stored the record first, it refuses candidates that the record leaves out. If it voted first, it has stored
  no record of that primary since: a vote sets a *vote fence*, which blocks records of a lower epoch. Both
  rules apply to the owner of the requested slots, whichever primary the candidate was last seen to replicate.
- Majorities overlap because votes move only by agreement (voter_agreement.py). While there is no list, a
  voter may instead be replaced without knowing it. Votes carry the records, so its successor knows
  everything that the electing majority knew. The old voter's record acks, votes and probe acks must then stop
  counting. Each of those messages lists the primaries that its sender has voted to replace (the *voted-out*
  ones), and every majority includes such a sender. A sender keeps listing a primary after it learns of the
  successor, because others may not have. It stops when the old primary has stepped down and its last messages
  are too old to count.
- Until a new primary has a record of its own, the newest record of its shard applies to its replicas too.
- A primary that was replaced without knowing it may serve reads until its read lease ends. A voter stores no
  record from the successor before then, so no write is acknowledged earlier. A voter that has just been
  promoted or restarted does not know which leases it or its predecessor granted, so it waits too. Nobody
  waits once the successor has seen its predecessors step down, or has waited itself (read_lease.py).

See docs/internals/write-acks.md.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from starling.cluster.core.failover.write_acks.lost_disks import replacement_of
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.cluster.core.state.granted_votes import GrantedVotes
from starling.protocol.gossip.messages import (
    ElectionEnded,
    InSync,
    InSyncAck,
    SyncRecord,
    Vote,
)
from starling.protocol.gossip.voter_messages import VoterState
from starling.protocol.values import component


@component
class SyncRecords:
    """Stores each primary's list of in-sync replicas, the only ones that may replace it (cluster-write-acks).

    Each record also holds the epoch of our last vote to replace that primary. The records include this node's
    own, and are saved in nodes.conf.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _votes: parts.Votes
    _promises: parts.Promises
    _management: parts.Management

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._began_ms = self._env.now_ms
        self._forwarded: SyncRecord | None = None
        """The last record that a candidate has forwarded. We may vote for the replicas that it lists, even if
        a vote fence keeps us from storing it. It never counts toward the majority that its author needs.
        """

    def reset(self) -> None:
        """Forgets all votes and records, because this node has taken a new id. Epochs start again from 0, so
        an old vote would fence the primaries of its next cluster.
        """
        self._forwarded = None
        self._me.voted_epoch = self._me.granted_epoch = 0
        self._votes.restore({}, GrantedVotes())
        self._promises.reset()

    def about(self, primary: Peer) -> SyncRecord | None:
        """Returns the newest list of the in-sync replicas that may replace `primary`, or None.

        The list normally comes from `primary` or from its predecessor. But a listed replica may have been
        promoted without our knowledge. If we already have a list from that replica, its list is returned
        instead.
        """
        known = self._votes.records
        own = known.get(primary.node_id)
        found = [own] if own is not None and own.version else []
        found += [
            each
            for each in self._of_other_primaries(primary)
            if each.version and not self._has_dissolved(primary, each)
        ]
        newest = max(found, key=recency, default=None)
        if newest is None:
            return None
        for record in sorted(known.values(), key=recency):
            is_next = recency(record) > recency(newest) and record.primary_id in newest.members
            if is_next and self._is_ahead(record):
                newest = record
        return newest

    def _of_other_primaries(self, primary: Peer) -> list[SyncRecord]:
        """Returns the records of the shard's other primaries, earlier or later. They need not list this one,
        because a record can be proposed too late to prevent an election.
        """
        shard_id = self._members.shard_id(primary)
        return [
            each
            for each in self._votes.records.values()
            if primary.node_id in each.members or each.shard_id == shard_id
            if not self._owns_slots(each.primary_id)
            # A stored nodes.conf can have two working shards with one id.
            if primary.node_id in each.members
            or sum(self._members.shard_id(peer) == shard_id for peer in self._members.primaries) < 2
        ]

    def _has_dissolved(self, primary: Peer, record: SyncRecord) -> bool:
        """Returns whether a record's author has replaced `primary`, given all slots away and left the shard.
        `primary` then has no successor to replicate, and must be re-elected to end its migrations.
        """
        author = self._members.peers.get(record.primary_id)
        has_left = author is None or not self._members.same_shard(author, primary)
        return has_left and not primary.claims and record.config_epoch > primary.config_epoch

    def of_departed_successor(self, primary: Peer) -> SyncRecord | None:
        """Returns the last record of a shard that has dissolved since `primary` was replaced, or None."""
        shard_id = self._members.shard_id(primary)
        ours = (each for each in self._of_other_primaries(primary) if each.shard_id == shard_id)
        return max((each for each in ours if self._has_dissolved(primary, each)), key=recency, default=None)

    def _is_ahead(self, record: SyncRecord) -> bool:
        """Returns whether a list of in-sync replicas has a greater config epoch than the last one that we
        know for the list's author.

        This happens when the author has been promoted and we have not learned of that yet.
        """
        author = self._members.peers.get(record.primary_id)
        return author is not None and record.version > 0 and record.config_epoch > author.config_epoch

    def _owns_slots(self, node_id: str) -> bool:
        peer = self._members.peers.get(node_id)
        return peer is not None and bool(peer.owned)

    def forbids(self, candidate: Peer, primary: Peer) -> bool:
        """Returns whether `candidate` must not replace `primary`, because it is not on the primary's list of
        in-sync replicas and so may lack acknowledged writes.
        """
        record = self.about(primary)
        if record is None or not record.members:
            return False
        newer = self._forwarded
        if (
            newer is not None
            and (newer.primary_id, newer.config_epoch) == (primary.node_id, primary.config_epoch)
            and recency(newer) > recency(record)
            and candidate.node_id in newer.members
        ):
            return False
        has_won = candidate is primary and candidate.config_epoch > record.config_epoch
        copies = record.primary_id, *record.members
        if has_won or candidate.node_id in copies:
            return False
        return not all(self._is_lost(each, candidate) for each in copies)

    def _is_lost(self, node_id: str, candidate: Peer) -> bool:
        """Returns whether `cluster-write-acks auto` gives up on this in-sync copy."""
        peer = self._members.get(node_id)
        if peer is None or not self._env.settings.acks_alone:
            return False
        new = replacement_of(self._env, self._members, peer, peer.failed_since_ms)
        # A new node may already have been attached to the dead primary. A replica of another shard is more
        # likely to be loading its old files.
        return new is not None and new is not candidate and new.primary_id in (None, candidate.primary_id)

    def fence(self, primary: Peer, candidate: Peer, epoch: int, slots: int) -> None:
        """Records our vote for `candidate` to take these slots from `primary`. The caller saves nodes.conf.

        From now on, this node rejects the primary's lists of in-sync replicas until the primary's config
        epoch is at least `epoch`.
        """
        self._votes.granted.grant(primary.node_id, candidate.node_id, epoch, slots, self._env.now_ms)
        primary.voted_epoch = epoch
        known = self._votes.records
        # The autopilot's majorities must leave out replaced voters too, even without cluster-write-acks.
        if self._votes.uses_records or self._management.is_managed:
            record = known.get(primary.node_id) or SyncRecord(
                primary.node_id, 0, 0, 0, (), self._members.shard_id(primary)
            )
            self._votes.put(replace(record, vote_fence=max(record.vote_fence, epoch)))

    def withdraw(self, candidate: Peer, message: ElectionEnded) -> None:
        """Withdraws our failover vote after the candidate has given up.

        The vote made us reject lists of in-sync replicas from the candidate's primary. We now accept them
        again.
        """
        primary = self._members.peers.get(message.primary_id)
        if primary is None:
            return
        if not self._votes.granted.withdraw(primary.node_id, candidate.node_id, message.election_epoch):
            return
        primary.voted_epoch = self._votes.granted.last_epoch(primary.node_id)
        record = self._votes.records.get(primary.node_id)
        if record is not None:
            self._votes.put(replace(record, vote_fence=primary.voted_epoch))
            self._outbox.save()

    def voted_out(self) -> tuple[str, ...]:
        """Returns the ids of the primaries that we have voted to replace, so that other nodes stop counting
        their votes and acks toward a majority.

        A primary is no longer listed once its config epoch reaches the epoch of our vote. The result is empty
        in a cluster that uses neither cluster-write-acks nor the autopilot.
        """
        votes, members = self._votes, self._members
        if not votes.uses_records:
            return ()
        suspects = (members.peers.get(node_id) for node_id in sorted({*members.primary_ids, *votes.records}))
        return tuple(peer.node_id for peer in suspects if peer is not None and self._is_voted_out(peer))

    def voted_out_primary_of(self, replica: Peer) -> tuple[str, ...]:
        """Returns a tuple with the id of the replica's primary if we have voted to replace it, otherwise ().

        This goes into our probe ack, so that a replica whose election is over can ask us to withdraw the
        vote.
        """
        primary = self._members.peers.get(replica.primary_id or "")
        if primary is None or not self._votes.records or not self._is_voted_out(primary):
            return ()
        return (primary.node_id,)

    def voted_against_myself(self) -> bool:
        """Returns whether this primary has voted to be replaced by one of its replicas, which may have won
        without our knowledge.

        Only a vote in an epoch above this primary's config epoch counts.
        """
        return self._votes.granted.is_against(self._me)

    def _is_voted_out(self, peer: Peer) -> bool:
        return self._votes.granted.is_against(peer) and self._may_count(peer)

    def _may_count(self, peer: Peer) -> bool:
        """Returns whether other nodes may still count this peer's votes and acks toward a majority: it is a
        primary, or stepped down only recently.
        """
        demoted_ms = max(peer.demoted_ms, self._began_ms)
        return not peer.is_replica or self._env.now_ms - demoted_ms < 2 * self._env.settings.election_ms

    def _fence(self, peer: Peer) -> int:
        record = self._votes.records.get(peer.node_id)
        return max(peer.voted_epoch, record.vote_fence if record is not None else 0)

    def _owner_fence(self, owner: Peer) -> int:
        """Returns the lowest config epoch at which we accept a list of in-sync replicas from the primary
        `owner`.

        That is the epoch of our latest failover vote in an election for the slots that `owner` has now. Votes
        to replace `owner` or its predecessor count too.
        """
        claimants = [each for each in self._members.others if each.stale() and each.claims & owner.owned]
        if not owner.owned:
            claimants += [each for each in self._members.others if self._members.supersedes(owner, each)]
        fences = [self._fence(each) for each in (owner, *claimants)]
        # The shard's other primaries count even if we no longer have their claims, as after a restart or once
        # they have stepped down.
        fences += [max(each.vote_fence, each.config_epoch) for each in self._of_other_primaries(owner)]
        return max(self._votes.granted.last_epoch_for_slots(owner.owned), *fences)

    def has_voted_against(self, primary: Peer) -> bool:
        """Returns whether this node has voted in a failover election for the primary or its slots, and that
        vote still applies.

        A vote applies while its epoch is above the primary's config epoch.
        """
        return self._owner_fence(primary) > primary.config_epoch

    def all(self) -> tuple[SyncRecord, ...]:
        return tuple(self._votes.records.values())

    def learn(self, vote: Vote | VoterState) -> None:
        """Merges the lists of in-sync replicas that a voter has sent, with the votes that fence them.

        The caller saves nodes.conf.
        """
        for record in vote.records:
            if self._is_obsolete(record):
                continue
            is_against = record.primary_id not in self._members.peers or record.primary_id in vote.voted_out
            self._votes.granted.inherit(record, vote.open_votes, is_against=is_against)
            known = self._votes.records.get(record.primary_id, record)
            newest = max(known, record, key=lambda each: (recency(each), each.shard_id))
            self._votes.put(replace(newest, vote_fence=max(record.vote_fence, known.vote_fence)))
            self._keep_for_shard(record if newest is known else known, newest.shard_id)

    def store(self, record: SyncRecord) -> None:
        """Stores a primary's newest record. nodes.conf is fsynced before the ack is sent."""
        known = self._votes.records.get(record.primary_id)
        self.drop_superseded(record)
        shard_id = self._members.shard_id(self._members.peers[record.primary_id])
        if known is not None:
            self._keep_for_shard(known, shard_id)
        self._votes.put(replace(record, shard_id=shard_id))
        self._outbox.save(durable=True)

    def _keep_for_shard(self, old: SyncRecord, new_shard_id: str) -> None:
        """Files a record under its shard's current primary, if its author has issued one for another shard.
        A successor that failed before its first record could otherwise be replaced by any replica.
        """
        if old.shard_id == new_shard_id:
            return
        for successor in self._members.primaries:
            node_id = successor.node_id
            if node_id == old.primary_id or self._members.shard_id(successor) != old.shard_id:
                continue
            own = self._votes.records.get(node_id, SyncRecord(node_id, 0, 0, 0, ()))
            # A stored nodes.conf can have two working shards with one id.
            is_same_shard = not {node_id, *self._members.replica_index.of(node_id)}.isdisjoint(old.members)
            if is_same_shard and recency(own) < recency(old) and old.config_epoch < successor.config_epoch:
                fence = max(own.vote_fence, old.vote_fence)
                self._votes.put(replace(old, primary_id=node_id, vote_fence=fence))

    def drop_superseded(self, *newer: SyncRecord) -> None:
        """Drops the records of the primaries that the authors of `newer` have replaced. A record stays while
        the vote that is stored with it still applies. A primary keeps its own even without slots, because
        voters refuse its next record unless that has a higher version.
        """
        known, by_author = self._votes.records, {each.primary_id: each for each in newer}
        by_shard = {each.shard_id: each for each in sorted(newer, key=recency) if each.shard_id}
        for old in list(known.values()):
            if old.primary_id == self._me.node_id and not self._me.is_replica:
                continue
            successors = filter(None, (by_shard.get(old.shard_id), *map(by_author.get, old.members)))
            if any(
                recency(old) < recency(each) and old.vote_fence <= each.config_epoch for each in successors
            ):
                author = self._members.peers.get(old.primary_id)
                if author is None or not (author.owned or self._is_voted_out(author)):
                    self._votes.drop(old.primary_id)

    def drop_removed(self) -> None:
        for node_id in self._management.removed.intersection(self._votes.records):
            if self._is_obsolete(self._votes.records[node_id]):
                self._votes.drop(node_id)

    def _is_obsolete(self, record: SyncRecord) -> bool:
        """Returns whether a record's author has left the cluster, and no successor still depends on it."""
        return record.primary_id in self._management.removed and all(
            recency(self._votes.records.get(peer.node_id, record)) > recency(record)
            for peer in self._members.primaries
            if self._members.shard_id(peer) == record.shard_id
        )

    def receive(self, source: Peer, message: InSync) -> None:
        """Stores the list of in-sync replicas that a primary has sent, and replies whether it was stored.

        The list is rejected if it is outdated or if we have voted to replace that primary. One of the
        primary's replicas may also forward the list, and gets no reply.
        """
        record = message.record
        author = self._members.get(record.primary_id)
        if author is None or record.primary_id not in (source.node_id, source.primary_id):
            return
        fence = self._owner_fence(author)
        known = self._votes.records.get(author.node_id)
        is_known = known is not None and recency(known) == recency(record)
        # Only the checks below make a record count. One that came with a list of voters has not passed them.
        is_stored = (is_known and not self._voters.hand_over_state) or (
            fence <= record.config_epoch
            and self._may_store(author, record, known)
            and (
                message.old_leases_ended
                or record.has_replica_lease
                or not self._promises.old_lease_may_hold(author if message.is_sole_primary else None)
            )
        )
        if is_stored and not is_known:
            self.store(replace(record, vote_fence=self._fence(author)))
        if author is not source:
            self._forwarded = record
            return
        self._outbox.answer(
            source,
            InSyncAck(
                *self._outbox.header(), record.config_epoch, record.version, is_stored, fence,
                self.voted_out(), self._voters.stated_version,
            ),
        )  # fmt: skip

    def _may_store(self, source: Peer, record: SyncRecord, known: SyncRecord | None) -> bool:
        if source.is_replica or record.config_epoch > source.config_epoch:
            return False
        # A primary that imports its first slots owns none, and claims none.
        if not source.owned and (source.claims or self._members.slotless_successor(source) is not None):
            return False
        return known is None or recency(known) <= recency(record)

    def counts_own_vote(self, *, may_skip_lease: bool) -> bool:
        """Returns whether this primary counts toward the majority that stores its own record.

        Without a list of voters, it has taken over the vote of its predecessor, which may still be counting
        that vote for itself. With a list, it has its own vote, and is bound by its promises like any other
        voter.
        """
        me = self._me
        if self._voters.keep_their_votes:
            return not self.has_voted_against(me) and (
                may_skip_lease or not self._promises.old_lease_may_hold(None)
            )
        return not (
            self._promises.is_new_voter()
            and any(peer.stale() and peer.claims & me.owned for peer in self._members.others)
        )


def newest_about(primary: Peer, votes: Iterable[Vote]) -> SyncRecord | None:
    """Returns the newest record that `primary` has issued, that names it, or that a voter has gone by."""
    found = (
        each
        for vote in votes
        for each in vote.records
        if each.version and (each == vote.shard_record or primary.node_id in (each.primary_id, *each.members))
    )
    return max(found, key=recency, default=None)


def recency(record: SyncRecord) -> tuple[int, int]:
    return record.config_epoch, record.version
