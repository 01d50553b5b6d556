"""Follows the list of voters of an unsharded cluster of release 2.0, until the cluster has converted it.

A primary of 2.0 issues lists by itself, one voter at a time, with its config epoch as their *ballot*. Each
node counts majorities by the newest list that it has seen, and refuses a candidate that shows an older one.
The majorities of all lists that can still decide anything therefore overlap.

This release takes part as a voter, and as a primary it never changes such a list. The *conversion* is a round
of voter_agreement.py among the voters of the old list. Like a vote, an acceptance counts only for a proposer
that shows the voter's own list. Once a majority has accepted, every majority of an old list includes a node
that has stopped voting by it.
"""

from __future__ import annotations

from collections.abc import Callable

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.write_acks.read_lease import ReadLease
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import VoterList, VoterListAck, VoterListUpdate
from starling.protocol.values import component


@component
class OldList:
    """Stores and acks the lists of release 2.0. It calls `changed` when it has adopted one."""

    _outbox: parts.Outbox
    _voters: parts.Voters
    _management: parts.Management
    _records: SyncRecords
    _lease: ReadLease
    _changed: Callable[[], None]

    def adopt(self, shown: VoterList | None) -> None:
        """Stores a list that is newer than ours. nodes.conf is fsynced before anything else is sent."""
        voters, known = self._voters, self._voters.old_list
        if shown is None or not shown.ids or voters.saved.agreed.version or self._management.spread:
            return
        if known is not None and shown.recency <= known.recency:
            return
        voters.adopt_old(shown)
        self._changed()
        if known is None or known.ids != shown.ids:
            self._lease.voters_changed()
            text = f"The voters are now {', '.join(shown.ids)}"
            self._outbox.emit(ClusterEvent("notice", text, "voters", voters=shown.ids))

    def admits(self, source: Peer, shown: VoterList | None) -> bool:
        """Returns whether a candidate or proposer has the same old list as this node, or both have none. The
        newer of two lists is passed on.
        """
        self.adopt(shown)
        if shown != self._voters.old_list:
            self.send(source)
        return shown == self._voters.old_list

    def send(self, peer: Peer) -> None:
        if self._voters.old_list is not None:
            self._outbox.answer(peer, VoterListUpdate(*self._outbox.header(), self._voters.old_list))

    def receive(self, source: Peer, message: VoterListUpdate) -> None:
        self.adopt(message.voters)
        if message.voters == self._voters.old_list:
            # A primary of 2.0 needs a majority of acks without the fence for its next change.
            is_fenced = (
                self._voters.are_changing or not source.owned or self._records.has_voted_against(source)
            )
            self._outbox.answer(source, VoterListAck(*self._outbox.header(), message.voters, is_fenced))
        elif self._voters.old_list is not None and self._voters.old_list.recency > message.voters.recency:
            self.send(source)
