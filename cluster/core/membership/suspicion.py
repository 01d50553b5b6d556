"""Marks silent members as PFAIL and then FAIL, and lets a live member refute both, as in SWIM.

PFAIL is one node's opinion that a member has not answered for the node timeout. Earlier, after a few
unanswered probes, a node gossips that the member is silent. The voters then probe the member
themselves, so that their timeouts run in parallel. A voter that reaches PFAIL files a failure report
(failure_reports.py). In each period it sends all the reports it knows to k other voters, and it backs off
while there is nothing new. A node that considers the member PFAIL and has reports from a majority of the
voters marks it FAIL, and gossips that together with the voters.

The member may be alive, and only slow or partly partitioned. Every probe to a suspect carries the accusation,
and the suspect answers with a higher incarnation. That voids all reports and any FAIL against the lower
incarnation, on every node and in any order of arrival. So only the member itself can revoke a FAIL. Reports
expire after twice the node timeout, and voters that still suspect the member renew theirs in the next round.

A node whose own event loop was stalled extends its timeouts, because acks may be unread in its socket.

Nodes with different member lists, during a join or FORGET, cannot read each other's bitmaps of voters. Only
the sender's own report then counts. The other reports must come from their authors or from a node with the
same list. This is slower, but does not wait for the lists to converge.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice

from starling.cluster.core.data.view_hash import digest
from starling.cluster.core.effects import ClusterEvent, Evidence, ServingChanged
from starling.cluster.core.gossip.dissemination import Gossip
from starling.cluster.core.membership.failure_reports import ReportTable, bits
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.myself.announce import Announcer
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import (
    COUNTER_MAX,
    FailFact,
    FailureReports,
    Rumor,
    Rumors,
    SuspectFact,
)
from starling.protocol.values import component

REPORT_PERIOD_MS = 50
GATHER_MS = 20
"""How long a new failure report waits, so that others can share its message."""
RECHECKS_MAX = 16
RECHECK_PERIOD_MS = 1000
"""A member that refutes a suspicion is probed at once, but at most RECHECKS_MAX members are probed that way
in this interval.

The others wait for the periodic probes. Without the limit, a node would probe half of the cluster at once
when a partition heals.
"""
VOTERS_NAMED = 16
"""The event logged for a FAIL names at most this many of the primaries that reported the failure, since a
large cluster has thousands.
"""


@component
class Suspicion:
    """Maintains the PFAIL and FAIL flags of all members, and exchanges failure reports."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _gossip: Gossip
    _announcer: Announcer
    _prober: Prober

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._reports = ReportTable()
        self._next_ms: int | None = None
        self._wait_ms = REPORT_PERIOD_MS
        self._returning: dict[str, Peer] = {}
        self._member_ids: tuple[str, ...] = ()
        self._members_hash = 0
        self._lists_seen = self._voters.lists_adopted
        self._is_voter = False
        self._rechecks = 0
        self._rechecks_since_ms = self._env.now_ms
        self._primaries: tuple[tuple[str, ...], tuple[str, ...], int] = ((), (), 0)

    def failure_reports(self, node_id: str) -> int:
        """Returns how many other primaries report a member as PFAIL, for CLUSTER COUNT-FAILURE-REPORTS."""
        self._end_old_rounds()
        peer = self._members.peers.get(node_id)
        return 0 if peer is None else (self._reporters(peer) & ~self._reports.own).bit_count()

    def voters_of(self, peer: Peer) -> list[str]:
        """Returns the ids of the primaries that made a member FAIL, or none if the members have changed."""
        self._sync_member_list()
        return list(self._names(peer.failed_voters, peer.failed_members_hash))

    def _names(self, voters: int, members_hash: int) -> Iterator[str]:
        """Yields the node ids in `voters`, a bitmap over the sorted member ids. Yields nothing if
        `members_hash` shows that the bitmap was built for a different member list.
        """
        if members_hash == self._members_hash:
            yield from (self._member_ids[index] for index in bits(voters) if index < len(self._member_ids))

    def forget(self, node_id: str) -> None:
        self._reports.close(node_id)
        self._returning.pop(node_id, None)

    # Timers

    def deadline_ms(self) -> int | None:
        settings = self._settings
        due_ms = self._prober.silent_ms(settings.node_timeout_ms)
        if self._next_ms is None and not self._returning:
            return due_ms
        waits = [peer.failed_since_ms + settings.takeover_ms for peer in self._returning.values()]
        return min(each for each in (due_ms, self._next_ms, *waits) if each is not None)

    def tick(self) -> None:
        now_ms = self._env.now_ms
        self._report_after_promotion()
        for peer in self._prober.silent(self._settings.node_timeout_ms):
            self._suspect(peer)
        for peer in list(self._returning.values()):
            self.clear_if_back(peer)
        if self._next_ms is not None and now_ms >= self._next_ms:
            self._exchange()

    def _report_after_promotion(self) -> None:
        """Files failure reports for the members that this node already considers PFAIL, when it first owns
        slots.

        Only the reports of slot-owning primaries count.
        """
        was_voter, self._is_voter = self._is_voter, self._voters.include_me
        # A new list of voters may need fewer reports than the old one.
        seen, self._lists_seen = self._lists_seen, self._voters.lists_adopted
        if self._is_voter and (not was_voter or seen != self._lists_seen):
            for peer in [each for each in self._members.failing.values() if each.suspected]:
                self._report(peer)

    def gossip_silence(self, peer: Peer) -> None:
        """Gossips that a member has missed several probes, so that the slot-owning primaries probe it too."""
        if not peer.failed:
            self._gossip.spread(SuspectFact(peer.node_id, peer.incarnation))

    def merge_suspicion(self, fact: SuspectFact) -> bool:
        """Handles gossip that a member has missed probes, and returns whether to forward it.

        If this node owns slots, it probes the member itself, so that it can file a failure report.
        """
        peer = self._members.get(fact.node_id)
        if peer is None or fact.incarnation < peer.incarnation or peer.fail_holds():
            return False
        self._check(peer)
        return True

    def _check(self, peer: Peer) -> None:
        if self._voters.include_me and not peer.suspected and not peer.ping_sent_ms:
            self._prober.probe(peer)

    def _suspect(self, peer: Peer) -> None:
        peer.suspected = True
        self._members.failure_flags_changed(peer)
        peer.reachable = False
        text = f"*** NODE {peer.node_id} possibly failing"
        waited_ms = self._env.now_ms - peer.ping_sent_ms if peer.ping_sent_ms else 0
        self._outbox.emit(ClusterEvent("debug", text, "pfail", peer.node_id, waited_ms=waited_ms))
        self._outbox.emit(ServingChanged())
        self._prober.probe(peer)
        self._report(peer)

    def _report(self, peer: Peer) -> None:
        if self._voters.include_me and not peer.fail_holds():
            self._sync_member_list()
            self._reports.add_own(peer.node_id, peer.incarnation, self._env.now_ms)
            self._send_reports_soon()
        self._count(peer)

    def is_alive(self, peer: Peer) -> None:
        """Clears PFAIL and withdraws our failure report after a member's direct or indirect ack."""
        peer.reachable = True
        if peer.suspected:
            self._clear_pfail(peer)
            self._reports.withdraw(peer.node_id)

    def _clear_pfail(self, peer: Peer) -> None:
        peer.suspected = False
        self._members.failure_flags_changed(peer)
        self._outbox.emit(
            ClusterEvent("debug", f"Node {peer.node_id} answers again", "pfail-cleared", peer.node_id)
        )
        self._outbox.emit(ServingChanged())

    # Failure reports

    def _send_reports_soon(self) -> None:
        self._wait_ms = REPORT_PERIOD_MS
        soon_ms = self._env.now_ms + GATHER_MS
        self._next_ms = soon_ms if self._next_ms is None else min(self._next_ms, soon_ms)

    def _sync_member_list(self) -> None:
        if self._member_ids is self._members.ids:
            return
        index = self._members.index(self._me.node_id)
        self._reports.renumber(self._member_ids, self._members.ids, 0 if index is None else 1 << index)
        self._member_ids = self._members.ids
        self._members_hash = digest("".join(self._members.ids))

    def _primaries_bitmap(self) -> int:
        """Returns a bitmap over the sorted member ids that marks the primaries that own slots."""
        ids = self._voters.ids
        before, member_ids, bitmap = self._primaries
        if member_ids is not self._member_ids:
            before, bitmap = (), 0
        if before is not ids:
            for node_id in set(before) ^ set(ids):
                index = self._members.index(node_id)
                bitmap ^= 1 << index if index is not None else 0
            self._primaries = (ids, self._member_ids, bitmap)
        return bitmap

    def _reporters(self, peer: Peer) -> int:
        self._sync_member_list()
        return self._reports.voters(peer.node_id, peer.incarnation) & self._primaries_bitmap()

    def _end_old_rounds(self) -> None:
        now_ms = self._env.now_ms
        if self._reports.expire(now_ms - 2 * self._settings.node_timeout_ms + 1, now_ms) and self._reports:
            self._send_reports_soon()

    def _exchange(self) -> None:
        """Sends all known failure reports to cluster-gossip-fanout random primaries that own slots."""
        self._sync_member_list()
        self._end_old_rounds()
        self._next_ms = None
        groups = self._reports.groups(self._env.now_ms) if self._voters.include_me else ()
        if not self._reports:
            return
        self._next_ms = self._env.now_ms + self._wait_ms
        self._wait_ms = min(2 * self._wait_ms, max(REPORT_PERIOD_MS, self._settings.node_timeout_ms // 2))
        index = self._members.index(self._me.node_id) or 0
        message = FailureReports(*self._outbox.header(), self._members_hash, index, groups)
        for peer in self._some_voters() if groups else []:
            self._outbox.send(peer, message)

    def _some_voters(self) -> list[Peer]:
        chosen: dict[str, Peer] = {}
        count = self._settings.gossip_fanout
        # Draw at random instead of filtering the list, which may have thousands of entries.
        for _ in range(4 * count):
            node_id = self._env.rng.choice(self._voters.ids)
            if node_id not in chosen and node_id not in self._members.failing and self._members.get(node_id):
                chosen[node_id] = self._members.peers[node_id]
                if len(chosen) == count:
                    break
        return list(chosen.values())

    def _translate_voters(self, source: Peer, message: FailureReports, voters: int) -> int:
        """Returns a received bitmap of reporting primaries in terms of our own member list.

        If the sender's member list differs from ours, the bits cannot be matched to nodes, so only the
        sender's own report is kept.
        """
        if message.member_list_hash == self._members_hash:
            return voters & ((1 << len(self._member_ids)) - 1)
        index = self._members.index(source.node_id)
        return 1 << index if index is not None and voters >> message.sender_index & 1 else 0

    def receive_reports(self, source: Peer, message: FailureReports) -> None:
        """Merges received failure reports, and probes the suspects that this node is not probing yet."""
        self._sync_member_list()
        self._end_old_rounds()
        for group in message.groups:
            voters = self._translate_voters(source, message, group.voters)
            for report in group.reports:
                if report.node_id == self._me.node_id:
                    self.refute(report.incarnation)
                    continue
                peer = self._members.get(report.node_id)
                if peer is None or report.incarnation < peer.incarnation or peer.fail_holds():
                    continue
                if report.age_ms < 2 * self._settings.node_timeout_ms and report.incarnation < COUNTER_MAX:
                    if voters and self._reports.merge(report.node_id, report, voters, self._env.now_ms):
                        self._send_reports_soon()
                    self._check(peer)
                    self._count(peer)

    def _count(self, peer: Peer) -> None:
        if not peer.suspected or peer.fail_holds():
            return
        voters = self._reporters(peer)
        if voters.bit_count() < self._voters.quorum:
            return
        self._declare_fail(peer, voters, "timeout")

    # FAIL

    def mark_crashed(self, peer: Peer, voter_ids: Iterable[str]) -> None:
        """Marks a member as FAIL because it refuses the connections of this majority of the voters."""
        self._sync_member_list()
        voters = sum(1 << index for index in map(self._members.index, voter_ids) if index is not None)
        self._declare_fail(peer, voters, "refused")

    def _declare_fail(self, peer: Peer, voters: int, evidence: Evidence) -> None:
        size = len(self._voters.ids)
        fact = FailFact(peer.node_id, peer.incarnation, size, self._members_hash, voters)
        reason = "it refuses the connections of a majority" if evidence == "refused" else "quorum reached"
        self._fail(peer, fact, f"Marking node {peer.node_id} as failing ({reason}).", evidence)
        self._gossip.spread(fact)

    def _fail(self, peer: Peer, fact: FailFact, reason: str, evidence: Evidence = "") -> None:
        outbox = self._outbox
        # Do not renumber for a changed member list here, which costs O(members). The event then names no
        # voters, but the events of other nodes do.
        voters = tuple(islice(self._names(fact.voters, fact.member_list_hash), VOTERS_NAMED))
        outbox.emit(ClusterEvent("notice", reason, "fail", peer.node_id, voters=voters, evidence=evidence))
        peer.failed = True
        peer.reachable = False
        peer.failed_since_ms = self._env.now_ms
        peer.failed_incarnation = fact.incarnation
        peer.failed_primary_count = fact.primary_count
        peer.failed_members_hash = fact.member_list_hash
        peer.failed_voters = fact.voters
        self._members.failure_flags_changed(peer)
        self._reports.close(peer.node_id)
        self._members.rehash(peer)
        outbox.save()
        outbox.emit(ServingChanged())

    def merge_fail(self, fact: FailFact, source: Peer) -> bool:
        """Applies a gossiped FAIL of a member if a majority of primaries reported the failure, and returns
        whether that was new. If the FAIL is about this node, it announces that it is alive instead.
        """
        if not fact.primary_count // 2 < fact.voters.bit_count() <= fact.primary_count:
            return False
        if fact.node_id == self._me.node_id:
            self.refute(fact.incarnation)
            return False
        peer = self._members.get(fact.node_id)
        if peer is None or fact.incarnation < peer.incarnation or peer.fail_holds():
            return False
        self._fail(peer, fact, f"FAIL message received from {source.node_id} about {peer.node_id}")
        return True

    def refute(self, incarnation: int) -> None:
        """Refutes a suspicion or FAIL of this node at `incarnation` by announcing a higher incarnation."""
        if self._me.incarnation <= incarnation < COUNTER_MAX:
            self._announcer.member(above=incarnation)

    def answer_accuser(self, accuser: Peer, incarnation: int) -> None:
        """Refutes a member's claim that this node is PFAIL or FAIL, and sends the refutation directly to it.

        Gossip alone may not reach that member if the two sides of a partition have marked each other FAIL.
        """
        self.refute(incarnation)
        self.send_member_fact(accuser)

    def send_member_fact(self, peer: Peer) -> None:
        """Sends our address and incarnation directly to a member, which gossips them if they are new."""
        rumor = Rumor(self._me.member_fact())
        self._outbox.answer(peer, Rumors(*self._outbox.header(), 0, (rumor,)))

    def came_back(self, peer: Peer) -> None:
        """Clears the suspicion and failure reports against a member that has raised its incarnation."""
        self._reports.close(peer.node_id)
        # Restart the probe attempts, whether we suspected the member or only learned of its FAIL. The old
        # attempt count would be past the point at which TCP and indirect probes are tried.
        self._prober.reset_timeout(peer)
        if peer.failing:
            peer.reachable = True
        if peer.suspected and not peer.fail_holds():
            self._clear_pfail(peer)
            self._recheck(peer)
        if peer.failed:
            self._returning[peer.node_id] = peer
            self.clear_if_back(peer)

    def _recheck(self, peer: Peer) -> None:
        now_ms = self._env.now_ms
        if now_ms - self._rechecks_since_ms >= RECHECK_PERIOD_MS:
            self._rechecks, self._rechecks_since_ms = 0, now_ms
        self._rechecks += 1
        if self._rechecks <= RECHECKS_MAX:
            self._prober.probe(peer)

    def clear_if_back(self, peer: Peer) -> None:
        """Clears the FAIL flag of a member that has proved to be alive.

        A node without slots is cleared at once. A slot owner is cleared only after its replicas have had
        time to take over: twice the node timeout as in Redis, or less with cluster-fast-failover.
        """
        if peer.fail_holds():
            self._returning.pop(peer.node_id, None)
            return
        if peer.owned:
            if self._env.now_ms - peer.failed_since_ms < self._settings.takeover_ms:
                return
            reason = "is reachable again and nobody is serving its slots after some time"
        else:
            reason = (
                "replica is reachable again" if peer.is_replica else "master without slots is reachable again"
            )
        text = f"Clear FAIL state for node {peer.node_id}: {reason}."
        self._outbox.emit(ClusterEvent("notice", text, "fail-cleared", peer.node_id))
        peer.failed = False
        peer.failed_voters = 0
        self._returning.pop(peer.node_id, None)
        self._members.failure_flags_changed(peer)
        self._members.rehash(peer)
        self._outbox.save()
        self._outbox.emit(ServingChanged())
