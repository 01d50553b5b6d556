"""When a candidate requests votes, gives up and tries again.

Redis waits 500 ms plus a random 0-500 ms before requesting votes. The fixed delay lets a primary that is cut
off stop serving first. The random one only breaks ties, so an only replica skips it, and it is shorter here
because a split vote is retried at once. Both are capped at a quarter of the node timeout. With
cluster-fast-failover, the best replica does not wait at all.
"""

from __future__ import annotations

from collections import deque

from starling.cluster.core.failover.elections import ranking
from starling.cluster.core.failover.elections.manual_status import ManualFailoverStatus
from starling.cluster.core.state import parts
from starling.cluster.core.state.outbox import SAVE_MAX_MS
from starling.protocol.values import component

DELAY_MAX_MS = 500
JITTER_MAX_MS = 200
RANK_DELAY_MS = 1000
FAST_RANK_DELAY_MS = 200
BACKOFF_MS = 200


@component
class ElectionTimer:
    """Times one attempt, which may span several epochs."""

    _env: parts.Environment
    _outbox: parts.Outbox
    _members: parts.Members
    _local_copy: parts.LocalCopy
    _manual: ManualFailoverStatus

    def __post_init__(self) -> None:
        self._settings = self._env.settings
        self.backoffs = self._start_ms = self._rank = 0
        self._is_fast = False
        self._recent: deque[tuple[int, int]] = deque(maxlen=8)
        """The epochs of the last elections, and when each began."""
        self._late_vote_ms = 0
        """The time that is added to the election timeout after votes have come too late, as from slow
        disks.
        """
        self.missed_vote_ms = 0
        """How long the last vote took that arrived after its election had ended."""

    def schedule(self) -> None:
        self._start_ms, self.backoffs = self._env.now_ms, 0
        self._is_fast = self._settings.fast_failover or self._local_copy.restored_ms is not None
        if self._manual.can_start or self._is_fast:
            return
        delay_ms = min(DELAY_MAX_MS, self._settings.node_timeout_ms // 4)
        self._rank = ranking.rank(self._members, self._local_copy)
        jitter_ms = min(delay_ms, JITTER_MAX_MS) if ranking.siblings(self._members) else 0
        wait_ms = delay_ms + self._env.rng.randint(0, jitter_ms) + self._rank * RANK_DELAY_MS
        self._start_ms += wait_ms
        self._outbox.trace(
            "warning",
            f"Start of election delayed for {wait_ms} milliseconds "
            f"(rank #{self._rank}, offset {self._local_copy.offset}).",
        )

    def update_rank(self) -> None:
        is_ranked = not (self._manual.can_start or self._is_fast)
        if is_ranked and (rank := ranking.rank(self._members, self._local_copy)) > self._rank:
            self._start_ms += (rank - self._rank) * RANK_DELAY_MS
            self._rank = rank
            self._outbox.trace("warning", f"Replica rank updated to #{rank}.")

    def postpone(self, wait_ms: int) -> None:
        self._start_ms = self._env.now_ms + wait_ms

    def back_off(self) -> None:
        wait_ms = BACKOFF_MS << min(self.backoffs, 4)
        self.postpone(wait_ms + self._env.rng.randint(0, wait_ms) + self._outbox.disk_allowance_ms)
        self.backoffs += 1

    def due_ms(self) -> int:
        """Returns when to request votes."""
        if self.backoffs or self._manual.can_start:
            return self._start_ms
        # The request of a better replica waits for its disk, which may be as slow as ours.
        delay_ms = self._outbox.disk_allowance_ms + FAST_RANK_DELAY_MS * self._is_fast
        return self._start_ms + (delay_ms and ranking.strict_rank(self._members, self._local_copy) * delay_ms)

    def _timeout_ms(self) -> int:
        return self._settings.election_ms + max(self._outbox.disk_allowance_ms, self._late_vote_ms)

    def has_expired(self) -> bool:
        return self._env.now_ms - self._start_ms > self._timeout_ms()

    def retry_ms(self) -> int:
        """Returns when to schedule the next attempt."""
        return self._start_ms + self._timeout_ms() + self._settings.election_ms

    def election_began(self, epoch: int) -> None:
        self._recent.append((epoch, self._env.now_ms))

    def vote_arrived(self, epoch: int, *, has_ended: bool) -> None:
        waited_ms = self._env.now_ms - dict(self._recent).get(epoch, self._env.now_ms)
        if has_ended:
            self.missed_vote_ms = min(waited_ms, 2 * SAVE_MAX_MS)
        if waited_ms > self._timeout_ms():
            self._late_vote_ms = 2 * min(waited_ms, 2 * SAVE_MAX_MS)

    def forget_late_votes(self) -> None:
        self._late_vote_ms = 0
