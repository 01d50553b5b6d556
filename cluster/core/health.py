"""Computes the cluster state (ok or fail) and the slots that can be served without a redirection check.

A primary that cannot reach a majority of the primaries must stop accepting writes, because a replica on the
other side of the partition may be taking over. It notices when its probes go unanswered for the node timeout.
One without which there is no majority cannot be replaced, and goes on.

A suspended process (SIGSTOP, a paused VM) notices nothing, and could resume long after it was replaced. A
primary therefore stops serving when its timer fires more than the node timeout late, or when it restarts with
saved slots. It resumes when it is *confirmed*: a majority has acked probes sent after that moment without
disputing its slots. That majority shares a primary with any majority that elected a successor, and that
primary remembers its own vote.
"""

from __future__ import annotations

from starling.cluster.core.state import parts
from starling.protocol.gossip import slotset
from starling.protocol.spread import HOME_SLOT
from starling.protocol.values import component

REJOIN_DELAY_MIN_MS = 500
REJOIN_DELAY_MAX_MS = 5000
RESTART_DELAY_MS = 2000


@component
class Health:
    """Keeps the cluster state (`SlotMap.is_ok`) up to date, along with the per-slot tables of what this node
    serves as a primary (`serving`) and as a replica (`reading`).
    """

    _env: parts.Environment
    _members: parts.Members
    _voters: parts.Voters
    _slot_map: parts.SlotMap
    _local_copy: parts.LocalCopy
    _management: parts.Management
    _identity: parts.Identity

    def __post_init__(self) -> None:
        self._me, self._settings = self._members.me, self._env.settings
        self._minority_ms: int | None = None
        self._restarted_ms: int | None = None
        self._restarting = False
        self._needs_confirmation = False
        self._first_probe = 0
        self._confirmed_by: set[str] = set()
        self._covered_for = self._covered_until_ms = 0
        self._served_for: tuple[int, ...] = ()

    def restarted(self) -> None:
        """Stops serving after a restart until a majority confirms that our slots were not taken over."""
        self._restarted_ms = self._env.now_ms
        self._restarting = True
        self._confirmed_by.clear()
        self._needs_confirmation = True

    def stalled(self, next_probe: int) -> None:
        """Stops serving after a long stall, in which a replica may have taken over. Serving resumes once a
        majority of primaries has acked probes numbered `next_probe` or higher.
        """
        self._needs_confirmation = True
        self._first_probe = next_probe
        self._confirmed_by.clear()

    def answered(self, node_id: str, probe: int, stale: bool) -> None:
        """Counts a probe ack toward the majority that this node needs to serve again after a stall or
        restart.

        An ack with `stale` set says that our slots may have a new owner, and does not count.
        """
        if self._needs_confirmation and probe >= self._first_probe:
            if stale:
                self._confirmed_by.discard(node_id)
            else:
                self._confirmed_by.add(node_id)

    def refused(self, node_id: str) -> None:
        """Takes back a refused member's confirmation of our restart. It will get no further message, so the
        members of its release are about to replace this node.
        """
        if self._restarting and node_id in self._confirmed_by:
            self._confirmed_by.remove(node_id)
            self._needs_confirmation = True

    def deadline_ms(self) -> int | None:
        """Returns when the wait after a partition or restart, or the time for a takeover, ends."""
        now_ms = self._env.now_ms
        if self._slot_map.is_ok:
            return self._covered_until_ms if self._covered_until_ms > now_ms else None
        ends = []
        if self._minority_ms is not None:
            ends.append(self._minority_ms + self._rejoin_delay_ms())
        if self._restarted_ms is not None:
            ends.append(self._restarted_ms + RESTART_DELAY_MS)
        return min((end for end in ends if end > now_ms), default=None)

    def update(self) -> None:
        """Recomputes the cluster state (ok or fail) and the slots that we serve, after every event."""
        ok = self._is_covered() and not self._identity.holder_address
        if self._restarting and self._me.is_replica:
            # It has stepped down, and must not wait when it wins an election later.
            self._needs_confirmation = False
        # A replica needs no confirmation, because it owns no slots that could have been taken over.
        reaches = not self._voters.ids or self._voters.let_me_serve()
        confirmed = self._is_confirmed() or self._me.is_replica
        if not reaches or not (confirmed or self._restarting):
            self._minority_ms = self._env.now_ms
        ok = (
            ok
            and reaches
            and confirmed
            and not (self._local_copy.is_comparing_data or self._management.is_founding)
        )
        if ok and not self._slot_map.is_ok and not self._me.is_replica and self._must_wait():
            ok = False
        if ok != self._slot_map.is_ok:
            self._slot_map.set_ok(ok)
            self._restarting = False
        self._mark_serving()

    def _is_covered(self) -> bool:
        # The loss of another shard must not stop the whole databases.
        if not self._settings.require_full_coverage or self._has_home():
            return True
        if self._members.failing_primaries and not self._voters.can_reach_majority():
            return False  # Nobody can declare them FAIL, or replace them.
        return not self._slot_map.uncovered and (
            not self._members.failed_primaries or self._awaits_takeovers()
        )

    def _has_home(self) -> bool:
        """Returns whether some databases are whole, and their primary is not FAIL."""
        home = self._slot_map.owners[HOME_SLOT]
        return self._management.spread.has_whole and home is not None and not home.failed

    def _awaits_takeovers(self) -> bool:
        """Returns whether a replica may be about to replace each FAIL primary (cluster-fast-failover).

        The other shards keep serving meanwhile, because clients back off for long from a moment's
        CLUSTERDOWN.
        """
        members = self._members
        if not self._settings.fast_failover:
            return False
        if self._covered_for != members.changes:
            self._covered_for = members.changes
            self._covered_until_ms = min(self._takeover_ends_ms(each) for each in members.failed_primaries)
        return self._env.now_ms < self._covered_until_ms

    def _takeover_ends_ms(self, primary_id: str) -> int:
        replicas = (self._members.peers[each] for each in self._members.replica_index.of(primary_id))
        if all(each.failing or each.no_failover for each in replicas):
            return 0
        return self._members.peers[primary_id].failed_since_ms + self._settings.takeover_ms

    def _is_confirmed(self) -> bool:
        if self._needs_confirmation:
            confirmations = sum(each in self._voters for each in (self._me.node_id, *self._confirmed_by))
            # A sole primary is a majority by itself, so it is confirmed at once.
            self._needs_confirmation = confirmations < self._voters.quorum
        return not self._needs_confirmation

    def _rejoin_delay_ms(self) -> int:
        return min(max(self._settings.node_timeout_ms, REJOIN_DELAY_MIN_MS), REJOIN_DELAY_MAX_MS)

    def _must_wait(self) -> bool:
        """Returns whether a primary that was partitioned or restarted must still wait before it serves.

        A replica may be in the middle of an election to replace this node, even though a majority still sees
        this node as the slots' owner. The wait lets that election finish. As in Redis, the wait after a
        restart has a separate length and counts from the start of the process.
        """
        now_ms = self._env.now_ms
        if self._restarted_ms is not None and now_ms - self._restarted_ms < RESTART_DELAY_MS:
            return True
        return self._minority_ms is not None and now_ms - self._minority_ms < self._rejoin_delay_ms()

    def _mark_serving(self) -> None:
        slot_map = self._slot_map
        primary = self._members.my_primary()
        replicated = primary.owned if primary is not None else 0
        # An open slot always needs a routing check, on a replica too, because a missing key must be
        # redirected.
        open_slots = slot_map.replicated_marks if self._me.is_replica else slot_map.migrating
        held = slot_map.held_slots
        served_for = (slot_map.is_ok, self._me.is_replica, self._me.owned, replicated, held, *open_slots)
        if served_for == self._served_for:
            return
        self._served_for = served_for
        served = read = 0
        if slot_map.is_ok and self._me.is_replica:
            read = replicated
        elif slot_map.is_ok:
            served = slotset.without(self._me.owned, held)
        if open_slots:
            mask = slotset.from_slots(open_slots)
            served, read = slotset.without(served, mask), slotset.without(read, mask)
        slot_map.serve(served, read)
