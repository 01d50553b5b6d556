"""The promises behind other nodes' read leases (read_lease.py), from the side of the node that gives them.

A probe ack promises for the sender's node timeout, and states that duration. The promise holds even if
cluster-node-timeout is lowered afterwards, by CONFIG SET or across a restart.
"""

from __future__ import annotations

from starling.cluster.core.peers import Peer
from starling.cluster.core.settings import replica_lease_ms
from starling.cluster.core.state.environment import Environment
from starling.cluster.core.state.members import Members
from starling.cluster.core.state.outbox import Outbox
from starling.cluster.core.state.voters import Voters
from starling.cluster.core.state.votes import Votes
from starling.protocol.gossip.messages import COUNTER_MAX
from starling.protocol.values import component


@component
class Promises:
    """Remembers until when each primary may serve reads on the strength of this node's probe acks."""

    _env: Environment
    _outbox: Outbox
    _members: Members
    _voters: Voters
    _votes: Votes

    def __post_init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._succeeds_replica_lease = False
        self.ends_ms: dict[str, int] = {}
        """By primary id."""
        self.unknown_ends_ms = 0
        """Until when any primary may hold a promise that this node does not remember, as after a restart."""
        self.longest_ms = 0
        """The longest stated duration of a promise that may still hold. It is saved in nodes.conf."""
        self._longest_ends_ms = self._replica_lease_ms = 0
        self._promoted_ms = self._env.now_ms
        self._unknown_ack_ms = self._env.now_ms
        """The latest time of an ack that is not in `_acked_ms`."""
        self._acked_ms: dict[str, int] = {}
        """By member, when this process last acked its probe."""

    def forget(self, node_id: str) -> None:
        self.ends_ms.pop(node_id, None)
        self._unknown_ack_ms = max(self._unknown_ack_ms, self._acked_ms.pop(node_id, 0))

    def give(self, primary_id: str, ends_ms: int) -> None:
        self.ends_ms[primary_id] = max(ends_ms, self.ends_ms.get(primary_id, 0))

    def assume_unknown(self, ends_ms: int) -> None:
        self.unknown_ends_ms = max(ends_ms, self.unknown_ends_ms)

    def note_duration(self, now_ms: int, duration_ms: int) -> bool:
        """Records the duration of a promise. Returns whether `longest_ms` has changed and must be saved."""
        before = self.longest_ms
        if duration_ms >= before or now_ms >= self._longest_ends_ms:
            self.longest_ms, self._longest_ends_ms = duration_ms, now_ms + duration_ms
        return self.longest_ms != before

    def running(self, now_ms: int) -> dict[str, int]:
        """Returns the ends of the promises that still hold, by primary id."""
        return {each: ends_ms for each, ends_ms in self.ends_ms.items() if ends_ms > now_ms}

    def restarted(self) -> None:
        """Records that this voter has restarted, and so does not know which leases it has granted."""
        self._await_leases(is_new_voter=True)

    def promoted(self, *, succeeds_replica_lease: bool) -> None:
        """Records a promotion. `succeeds_replica_lease` says that the predecessor had no voter lease."""
        self._succeeds_replica_lease = succeeds_replica_lease
        self._await_leases(is_new_voter=not (self._voters.include_me or self._voters.hand_over_state))

    def take_succession(self) -> bool:
        """Returns, once, whether our predecessor had only a replica lease."""
        succeeds, self._succeeds_replica_lease = self._succeeds_replica_lease, False
        return succeeds

    def _await_leases(self, *, is_new_voter: bool) -> None:
        longest_ms = max(self._env.settings.node_timeout_ms, self.longest_ms)
        self._promoted_ms, self._replica_lease_ms = self._env.now_ms, replica_lease_ms(longest_ms)
        if is_new_voter:
            self.assume_unknown(self._env.now_ms + longest_ms)

    def promise(self, peer: Peer) -> int:
        """Records that we ack a probe without disputing the sender's slots. Returns the duration that the ack
        is to state, or 0 if the sender has no use for it.
        """
        duration_ms = min(self._env.settings.node_timeout_ms, COUNTER_MAX)
        self.give(peer.node_id, self._env.now_ms + duration_ms)
        self._acked_ms[peer.node_id] = self._env.now_ms
        if not self._votes.uses_records:
            return 0
        if self.note_duration(self._env.now_ms, duration_ms):
            self._outbox.save(durable=True)
        return duration_ms

    def replica_lease_ends_ms(self) -> int:
        """Returns until when this node's predecessor may serve reads under a replica lease.

        That lease needs the promise of every in-sync replica, so it ends with ours. Our own record does not
        name the predecessor, so it counts from the promotion or restart.
        """
        me = self._members.me.node_id
        records = (each for each in self._votes.records.values() if me in (each.primary_id, *each.members))
        acks_ms = [
            self._promoted_ms
            if each.primary_id == me
            else self._acked_ms.get(each.primary_id, self._unknown_ack_ms)
            for each in records
            if each.has_replica_lease
        ]
        return min(max(acks_ms), self._promoted_ms) + self._replica_lease_ms if acks_ms else 0

    def old_lease_may_hold(self, sole_primary: Peer | None) -> bool:
        """Returns whether a primary that has been replaced may still be serving reads.

        A primary may serve reads for one node timeout after a majority has acked its probes. The result is
        therefore True if, within the last node timeout:

        - this node acked a probe from a primary that has since been replaced, or
        - this node was promoted or restarted, and so does not know which probes were acked before.

        Neither matters for the record of a `sole_primary`, whose predecessors have all stepped down, unless
        we still see another claim to its slots.
        """
        if sole_primary is not None and sole_primary.owned:
            rivals = (peer for peer in self._members.others if peer is not sole_primary)
            if not any(peer.claims & sole_primary.owned for peer in rivals):
                return False
        if self.is_new_voter():
            return True
        promised = filter(None, map(self._members.get, self.running(self._env.now_ms)))
        return any(peer.stale() or self._members.slotless_successor(peer) is not None for peer in promised)

    def is_new_voter(self) -> bool:
        return self._env.now_ms < self.unknown_ends_ms
