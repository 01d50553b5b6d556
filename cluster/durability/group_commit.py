"""Decides how long a primary with `appendfsync always` delays a batch, so that more clients share its fsync.

Clients that wait for each reply tend to form two groups. Each group writes while the disk stores the other
one's batch, so every write waits for two fsyncs. If the next batch waits until the clients of the last one
have written again, all of them need only one.

That delay is a loss if those clients are far away, or do not write again at once. So delays begin only while
the number of waiting clients is steady, and end when they have cost more than they have saved.
"""

from __future__ import annotations

from typing import Final

STORE_NS_MAX: Final = 10_000_000
"""No batch is delayed on a slower disk, so that the replicas never wait long for a write."""
SAVED_FSYNCS: Final = 0.75
"""What a client saves by joining a batch. With two groups, its round trip would have overlapped an fsync."""
FIRST_SCORE: Final = 2.0
"""This pays for the first delay, which merges the groups and gains less than the following ones."""
SCORE_MAX: Final = 4.0
STEADY_BATCHES_MIN: Final = 32
STEADY_BATCHES_MAX: Final = 1024
"""The steady batches before delays begin. Each failure doubles them, so that failures are rare."""


class GroupCommit:
    """While `is_delaying`, the new writes go neither to the disk nor to the replicas, whose batches would
    otherwise split the clients again. The caller must ask again by `deadline_ns`.

    The score is the time that the delays have saved a write, in fsyncs.
    """

    def __init__(self) -> None:
        self.is_delaying = self._is_on = False
        self.deadline_ns = self._store_ns = 0
        self._score = 0.0
        self._steady_batches, self._needed_batches = 0, STEADY_BATCHES_MIN
        self._began_ns = self._idle_ns = -1
        """When the running batch began, and since when the next one could have begun, or -1."""
        self._most_clients = self._earlier_clients = self._fewest_clients = 0
        """The most clients that have waited since the last batch began, the same for the batch before, and
        the fewest since `_idle_ns`.
        """

    def may_begin(self, now_ns: int, clients: int, is_disk_busy: bool, is_answered: bool) -> bool:
        """Returns whether the new writes go to the disk now. `clients` counts all that wait for a reply, and
        `is_answered` says whether those of the last batch have got theirs.
        """
        self._most_clients = max(self._most_clients, clients)
        expects_more = self._most_clients > 1 and (not is_answered or clients < self._most_clients)
        self.is_delaying = self._is_on and expects_more and now_ns < self.deadline_ns
        if is_disk_busy:
            return False
        if self._idle_ns < 0:
            self._idle_ns, self._fewest_clients = now_ns, clients
        self._fewest_clients = min(self._fewest_clients, clients)
        if not self.is_delaying:
            self._begin(now_ns, clients)
        return not self.is_delaying

    def _begin(self, now_ns: int, clients: int) -> None:
        if not 0 < self._store_ns <= STORE_NS_MAX:
            self._is_on = False
        elif self._is_on:
            self._score_delay(now_ns - self._idle_ns, clients)
        else:
            self._count_steady_batch()
        self._earlier_clients, self._most_clients = self._most_clients, clients
        self._began_ns, self._idle_ns, self.deadline_ns = now_ns, -1, now_ns + 2 * self._store_ns

    def _score_delay(self, delay_ns: int, clients: int) -> None:
        """The clients that have joined the batch save time, and all of them pay for the delay."""
        joined_share = (clients - self._fewest_clients) / max(clients, 1)
        self._score += SAVED_FSYNCS * joined_share - delay_ns / self._store_ns
        if self._score >= SCORE_MAX:
            self._score, self._needed_batches = SCORE_MAX, STEADY_BATCHES_MIN
        elif self._score < 0:
            self._is_on, self._needed_batches = False, min(2 * self._needed_batches, STEADY_BATCHES_MAX)

    def _count_steady_batch(self) -> None:
        """Among clients that write at their own pace, most batches have another number than the last."""
        is_steady = 1 < self._most_clients == self._earlier_clients
        self._steady_batches = max(self._steady_batches + (1 if is_steady else -2), 0)
        if self._steady_batches >= self._needed_batches:
            self._is_on, self._score, self._steady_batches = True, FIRST_SCORE, 0

    def stored(self, now_ns: int) -> None:
        """Called when the disk has stored a batch. The replicas and the clients may each need as long."""
        if self._began_ns >= 0:
            self._store_ns += (now_ns - self._began_ns - self._store_ns) // 4
            self._began_ns, self.deadline_ns = -1, now_ns + 2 * min(self._store_ns, STORE_NS_MAX)

    def end_delay(self) -> None:
        """Called when no write is left to delay, as after a change of role or policy."""
        self.is_delaying, self._idle_ns = False, -1
