"""cluster-fast-failover: marks a crashed primary as FAIL without waiting for the node timeout.

When a process dies, its kernel closes its connections and refuses new ones. A slow, paused, loading or
overloaded node is never refused, and neither is one whose machine hangs: those are left to the timeout. A
*crash check* sends a member a probe over UDP and one over TCP. The member is *down* if the connection is
refused and neither probe is answered.

A replica checks its primary while its replication link is down. If the primary is down and the replica could
take over, it asks every voter to check too. With confirmations from a majority, it gossips an ordinary FAIL.

A rejecting firewall makes a live primary look down. That causes a needless failover, as a partition would.
No safety rule depends on this evidence.

The other shards keep serving for a moment while a FAIL primary has a live replica.
"""

from __future__ import annotations

from dataclasses import field

from starling.cluster.core.effects import ClusterEvent
from starling.cluster.core.failover.elections.obstacles import data_obstacle
from starling.cluster.core.failover.elections.restored import grace_ends_ms
from starling.cluster.core.failover.write_acks.sync_records import SyncRecords
from starling.cluster.core.gossip.round_trip import RoundTrip
from starling.cluster.core.membership.probe import Prober
from starling.cluster.core.membership.suspicion import Suspicion
from starling.cluster.core.peers import Peer
from starling.cluster.core.state import parts
from starling.protocol.gossip.messages import CrashCheck, CrashConfirmed
from starling.protocol.values import component, mutable

REPEAT_MIN_MS = 20
"""A dying process closes its sockets one by one, so the first connection may still be accepted."""
REPEAT_MAX_MS = 1000
ANSWER_MAX_MS = 100
"""The longest wait for the ack that would show a refusing member to be alive."""
VALID_MS = 2000
"""How long a refusal or a confirmation counts. The member may have restarted, and be silent while it loads.
"""


@mutable
class _Check:
    """A crash check. `due_ms` is when to evaluate it, and `requesters` are the replicas to answer then."""

    incarnation: int
    since_ms: int
    probed_ms: int = 0
    refused_ms: int = 0
    due_ms: int | None = None
    has_concluded: bool = False
    requesters: dict[str, Peer] = field(default_factory=dict)


@component
class Crashes:
    """Runs crash checks, as the replica that suspects its primary and as a voter."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _records: SyncRecords
    _round_trip: RoundTrip
    _prober: Prober
    _suspicion: Suspicion

    def __post_init__(self) -> None:
        self._settings = self._env.settings
        self._checks: dict[str, _Check] = {}
        self._suspect: Peer | None = None
        self._lost_ms = self._next_ms = 0
        self._confirmed_ms: dict[str, int] = {}
        self._reported_id, self._may_report_ms = "", 0

    def is_down(self, peer: Peer) -> bool:
        """Returns whether this node's own check shows that the member has crashed."""
        check = self._current(peer)
        return check is not None and check.has_concluded and self._env.now_ms - check.refused_ms < VALID_MS

    def _current(self, peer: Peer) -> _Check | None:
        """Returns the check of a member, unless the member has shown that it is alive since it began."""
        check = self._checks.get(peer.node_id)
        if check is None or check.incarnation != peer.incarnation or peer.pong_received_ms >= check.since_ms:
            return None
        return check

    def _check(self, peer: Peer) -> _Check:
        now_ms = self._env.now_ms
        check = self._current(peer)
        if check is None:
            check = self._checks[peer.node_id] = _Check(peer.incarnation, now_ms)
        if now_ms - check.probed_ms >= REPEAT_MIN_MS:
            check.probed_ms = now_ms
            self._prober.probe_both_ways(peer)
        return check

    def refused(self, host: str, port: int) -> None:
        """Records that a connection to this cluster bus address was refused."""
        for node_id, check in self._checks.items():
            peer = self._members.get(node_id)
            if peer is not None and (peer.host, peer.bus_port) == (host, port):
                check.refused_ms = self._env.now_ms
                check.due_ms = check.since_ms + min(ANSWER_MAX_MS, self._round_trip.timeout_ms(1))

    def deadline_ms(self) -> int | None:
        suspect = self._lost_primary()
        if suspect is None and not self._checks:
            return None
        due = [check.due_ms for check in self._checks.values() if check.due_ms is not None]
        if suspect is not None:
            due.append(self._next_ms if suspect is self._suspect else 0)
        return max(self._env.now_ms, min(due)) if due else None

    def tick(self) -> None:
        self._watch_primary()
        for node_id, check in list(self._checks.items()):
            peer = self._members.get(node_id)
            if peer is None or self._current(peer) is None or self._env.now_ms - check.probed_ms >= VALID_MS:
                del self._checks[node_id]
            elif check.due_ms is not None and check.due_ms <= self._env.now_ms:
                self._conclude(peer, check)

    def _conclude(self, peer: Peer, check: _Check) -> None:
        if not check.has_concluded and not peer.failed:
            text = f"Node {peer.node_id} refuses connections and does not answer pings."
            self._outbox.emit(ClusterEvent("notice", text, "refused", peer.node_id))
        check.has_concluded, check.due_ms = True, None
        for replica in check.requesters.values():
            self._outbox.send(replica, CrashConfirmed(*self._outbox.header(), peer.node_id))
        check.requesters.clear()
        if peer is self._suspect:
            self._ask_voters(peer)

    # The replica

    def _lost_primary(self) -> Peer | None:
        """Returns our primary if we have no link to it and could replace it, otherwise None.

        A FAIL that no election follows would stop the other shards, although the primary may be back soon.
        A snapshot from before our restart may be of any age, whatever cluster-replica-validity-factor allows.
        """
        local_copy = self._local_copy
        if not self._settings.fast_failover or local_copy.link_up or self._settings.replica_no_failover:
            return None
        primary = self._members.my_primary()
        if primary is None or primary.is_replica or not (primary.owned or self._slot_map.primary_imports()):
            return None
        is_ready = (
            local_copy.data.state.is_complete
            if local_copy.restored_ms is None
            else self._env.now_ms >= grace_ends_ms(self._env, local_copy)
        )
        return primary if is_ready and not data_obstacle(self._env, self._members, local_copy) else None

    def _has_missed_writes(self, primary: Peer) -> bool:
        """Returns whether the primary has reported a higher offset than ours since we lost the link.

        It may restart with those writes within the node timeout. With cluster-write-acks, the voters know
        whether we lack any that were acknowledged.
        """
        is_behind = (
            primary.pong_received_ms > self._lost_ms and primary.replication_offset > self._local_copy.offset
        )
        return is_behind and not self._settings.write_acks

    def _watch_primary(self) -> None:
        primary = self._lost_primary()
        if primary is not self._suspect:
            self._suspect, self._lost_ms, self._next_ms = primary, self._env.now_ms, 0
            self._confirmed_ms.clear()
            if primary is not None:
                if primary.node_id == self._local_copy.linked_to:
                    text = f"Lost the replication link to {primary.node_id}"
                    self._outbox.emit(ClusterEvent("debug", text, "link-lost", primary.node_id))
                # The probes and their acks carry the offsets by which the replicas rank themselves.
                self._prober.probe_all(self._members.replicas_of(primary.node_id))
        if self._members.me.primary_id != self._reported_id:
            self._may_report_ms = 0
        if primary is not None and self._env.now_ms >= self._next_ms:
            wait_ms = (self._env.now_ms - self._lost_ms) // 2
            self._next_ms = self._env.now_ms + min(REPEAT_MAX_MS, max(REPEAT_MIN_MS, wait_ms))
            self._check(primary)

    def _ask_voters(self, primary: Peer) -> None:
        if primary.fail_holds() or self._env.now_ms < self._may_report_ms or self._has_missed_writes(primary):
            return
        request = CrashCheck(*self._outbox.header(), primary.node_id)
        confirmed = self._confirmations()
        for voter in self._voters.peers:
            if voter is not primary and voter.node_id not in confirmed:
                self._outbox.send(voter, request)

    def _confirmations(self) -> list[str]:
        recent = (each for each, at_ms in self._confirmed_ms.items() if self._env.now_ms - at_ms < VALID_MS)
        return [each for each in recent if each in self._voters]

    def receive_confirmation(self, source: Peer, message: CrashConfirmed) -> None:
        primary = self._suspect
        if primary is None or primary.node_id != message.primary_id or primary.fail_holds():
            return
        self._confirmed_ms[source.node_id] = self._env.now_ms
        if len(self._confirmed_ms) < self._voters.quorum or not self.is_down(primary):
            return
        if len(voters := self._confirmations()) >= self._voters.quorum:
            self._confirmed_ms.clear()
            # If we do not win, a primary in a crash loop must not cause an election with each crash.
            self._reported_id = primary.node_id
            self._may_report_ms = self._env.now_ms + self._settings.node_timeout_ms
            self._suspicion.mark_crashed(primary, voters)

    # The voter

    def check_candidate(self, candidate: Peer) -> None:
        """Probes a replica that has our vote. Without cluster-fast-failover, only its silence counts."""
        if self._settings.fast_failover:
            self._check(candidate)
        elif not candidate.ping_sent_ms:
            self._prober.probe(candidate)

    def receive_request(self, source: Peer, message: CrashCheck) -> None:
        primary = self._members.get(message.primary_id)
        if primary is None or not (self._settings.fast_failover and self._voters.include_me):
            return
        if source.primary_id == primary.node_id and not self._records.forbids(source, primary):
            self._check(primary).requesters[source.node_id] = source
