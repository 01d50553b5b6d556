"""Keeps the list of an unsharded cluster's voters in sync with the members of its shard.

Only the primary changes the list, and stamps it with its config epoch as the *ballot*. Every node stores the
newest list that it sees, passes it on, and counts majorities by it, whether or not it is agreed yet. Any two
majorities overlap, for these reasons:

- A change adds or removes one voter, so majorities of the old and the new list share a voter.
- The next change waits until the list is *agreed*: a majority of it has stored it in the primary's epoch, and
  has not voted to replace the primary. A new primary therefore first issues the same list again. Otherwise
  its change and one that its predecessor had begun could differ by two voters.
- A voter refuses a candidate whose list is older than its own (voter.py), so nobody wins by a list from two
  changes ago.
- The next change also waits until that majority has the primary's in-sync record and the autopilot's record,
  which would otherwise be lost along with the voters that stored them. The read lease is counted again.

This is Raft's single-server change without a log, as in MongoDB: https://arxiv.org/abs/2102.11960

The primary takes the first of these changes that applies:

1. It removes a voter that has left the shard.
2. It removes a FAIL voter if the list is longer than the shape, or would be with a waiting replica.
3. It adds a replica that has synced.
4. It removes the member that the autopilot is about to release or remove.
"""

from __future__ import annotations

from collections.abc import Callable, Set

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.write_acks.in_sync import InSyncSets
from starling.cluster.core.failover.write_acks.read_lease import ReadLease
from starling.cluster.core.failover.write_acks.reelection import Reelection
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import VoterList, VoterListAck, VoterListUpdate
from starling.protocol.values import component

SPREAD_MS = 200
REMIND_MS = 1000
"""The interval for sending the list to members that are PFAIL or FAIL."""


@component
class VoterChanges:
    """Stores and spreads the list of voters, and on the primary changes it. Idle in a sharded cluster.

    The callbacks ask the autopilot which member it is about to release or remove, and whether a majority of
    the voters has its record.
    """

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _records: SyncRecords
    _in_sync: InSyncSets
    _lease: ReadLease
    _reelection: Reelection
    _leaving_id: Callable[[], str]
    _has_spread_record: Callable[[], bool]

    def __post_init__(self) -> None:
        self._me = self._members.me
        self._stored_by: set[str] = set()
        """The members that have acked our list. A primary leaves out those that have voted to replace it."""
        self._planned: VoterList | None = None
        """The change that the acks in `_stored_by` were requested for."""
        self._next_ms = self._next_reminder_ms = 0

    def adopt(self, voters: VoterList | None) -> None:
        """Stores a list that is newer than ours. nodes.conf is fsynced before anything else is sent."""
        known = self._voters.unsharded_list
        if voters is None or known is None or not voters.ids or voters.recency <= known.recency:
            return
        self._voters.adopt_unsharded(voters)
        self._stored_by, self._next_ms = set(), 0
        if known.ids != voters.ids:
            self._lease.voters_changed()
            text = f"The voters are now {', '.join(voters.ids)}"
            self._outbox.emit(ClusterEvent("notice", text, "voters", voters=voters.ids))

    def has_left(self, node_id: str) -> bool:
        """Returns whether this member can stop without costing a vote: a list without it is agreed, or the
        cluster is sharded.
        """
        voters = self._voters
        return voters.unsharded_list is None or (node_id not in voters and self._is_agreed())

    def drop_unreachable(self) -> None:
        """Gives up the voters that do not answer, without agreement, for CLUSTER FAILOVER TAKEOVER. This node
        must have just taken a new config epoch.
        """
        known = self._voters.unsharded_list
        assert known is not None
        ids = {self._me.node_id, *filter(self._is_up, known.ids)}
        self._outbox.trace("warning", "Giving up the voters that are not reachable (user request).")
        self.adopt(VoterList(max(self._me.config_epoch, known.ballot), known.version + 1, tuple(sorted(ids))))

    def receive(self, source: Peer, message: VoterListUpdate) -> None:
        voters = self._voters
        self.adopt(message.voters)
        if voters.unsharded_list is not None and voters.unsharded_list.recency == message.voters.recency:
            is_fenced = self._is_fenced(source)
            self._outbox.answer(source, VoterListAck(*self._outbox.header(), message.voters, is_fenced))
        elif voters.newer_than(message.voters):
            self._stored_by.discard(source.node_id)  # Its directory may have been rolled back since its ack.

    def _is_fenced(self, primary: Peer) -> bool:
        return not primary.owned or self._records.has_voted_against(primary)

    def receive_ack(self, source: Peer, message: VoterListAck) -> None:
        if message.voters != self._voters.unsharded_list:
            return
        if not (message.is_fenced and self._me.owned):
            self._stored_by.add(source.node_id)
        elif self._planned is not None and self._is_agreed() and not self._may_issue(self._planned):
            # The change needs this voter's ack. It has voted against us in an election that failed, and that
            # vote stands until we are re-elected.
            self._reelection.start_soon()

    def _lacking(self) -> list[Peer]:
        if self._voters.unsharded_list is None or not self._voters.ids:
            return []
        return [peer for peer in self._members.others if peer.node_id not in self._stored_by]

    def deadline_ms(self) -> int | None:
        wanted = self._next_list()
        if wanted != self._planned or (wanted is not None and self._may_issue(wanted)):
            return self._env.now_ms
        return max(self._env.now_ms, self._next_ms) if self._lacking() else None

    def tick(self) -> None:
        if (wanted := self._next_list()) != self._planned:
            # Collect new acks. A voter may have died since its last one, and a list that has no majority
            # without it could never be changed again.
            self._planned, self._stored_by, self._next_ms = wanted, set(), 0
        if wanted is not None and self._may_issue(wanted):
            self.adopt(wanted)
            self._planned = None
        if self._voters.unsharded_list is None or self._env.now_ms < self._next_ms:
            return
        self._next_ms = self._env.now_ms + SPREAD_MS
        if self._me.owned and self._voters.unsharded_list.ballot > self._me.config_epoch:
            # The list's author has won a later election, and may have died before anyone heard its claim.
            self._reelection.start_soon()
        reminds = self._env.now_ms >= self._next_reminder_ms
        if reminds:
            self._next_reminder_ms = self._env.now_ms + REMIND_MS
        for peer in self._lacking():
            if reminds or not peer.failing:
                self._outbox.send(peer, VoterListUpdate(*self._outbox.header(), self._voters.unsharded_list))

    def _next_list(self) -> VoterList | None:
        """Returns the list that this primary should issue next, or None."""
        me, known = self._me, self._voters.unsharded_list
        if known is None or not known.ids or not me.owned or self._management.is_founding:
            return None
        if known.ballot != me.config_epoch:
            return (
                VoterList(me.config_epoch, known.version + 1, known.ids)
                if known.ballot < me.config_epoch
                else None
            )
        wanted = self._wanted(frozenset(known.ids))
        if wanted == {*known.ids} or not self._has_spread_record():
            return None
        return VoterList(me.config_epoch, known.version + 1, tuple(sorted(wanted)))

    def _may_issue(self, wanted: VoterList) -> bool:
        """Returns whether to issue `wanted` now. To change the voters, the current list must be agreed, and a
        majority of the new list must have just answered.
        """
        present = [each for each in wanted.ids if each in self._stored_by or each == self._me.node_id]
        return wanted.ids == self._voters.ids or (self._is_agreed() and 2 * len(present) > len(wanted.ids))

    def _is_agreed(self) -> bool:
        known = self._voters.unsharded_list
        if known is None or known.ballot != self._me.config_epoch:
            return False
        if self._local_copy.is_comparing_data or self._is_fenced(self._me):
            return False
        stored_by = dict.fromkeys((self._me.node_id, *self._stored_by), ())
        return self._voters.is_majority(stored_by) and self._in_sync.is_on_majority()

    def _is_up(self, node_id: str) -> bool:
        peer = self._members.peers.get(node_id)
        return peer is not None and not peer.failing

    def _wanted(self, ids: Set[str]) -> Set[str]:
        """Returns the voters after the next change, or the same ones if they match the shard's members."""
        members, management = self._members, self._management
        me = self._me.node_id
        shard = {me, *members.replica_index.of(me)} - {self._leaving_id()}
        if shard == ids and not members.failing:
            return ids
        size = (management.config.shape if management.config.shape.shards else self._env.settings.shape).size
        # A primary that we have replaced claims its slots until it returns as a replica.
        gone = [
            each for each in sorted(ids - shard) if not (peer := members.get(each)) or self._is_spare(peer)
        ]
        ready = [
            each for each in sorted(shard - ids) if self._is_up(each) and not members.peers[each].is_loading
        ]
        dead = [each for each in sorted(ids) if (peer := members.get(each)) and peer.fail_holds()]
        if gone:
            return ids - {gone[0]}
        if dead and len(ids) + bool(ready) > size:
            # Adding first would give a list in which the loss of the newcomer costs the majority.
            return ids - {dead[0]}
        return ids | {ready[0]} if ready else ids - {self._leaving_id()}

    def _is_spare(self, peer: Peer) -> bool:
        # After our restart, a primary that we have replaced has no claims, because nodes.conf omits them.
        return not (peer.is_replica or peer.claims or self._members.same_shard(peer, self._me))
