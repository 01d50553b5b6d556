"""Finds the copies that hold up a primary's writes without being dead, and decides what is worth doing.

- A wait is *long* if it exceeds a quarter of `cluster-write-acks-timeout-ms`, which spares a replica that is
  merely far away, and is four times that for the other side, which spares all if all disks are slow. The
  other side of a replica is our disk, and that of our disk is the slowest replica in the in-sync set.
- A copy is *slow* once its long waits add up to two timeouts. Short waits slowly pay that debt off.
- A slow replica stays out of the set, and a slow primary hands over, only if that leaves enough quick
  replicas: the required number, and at least one. Speed alone is no reason to keep a single copy of a write.
- A replica that was slow, or late again soon after its return, needs a quiet period, which doubles with each
  relapse. One that is late stays out for that time unless it is required, since it would stop writes again.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Final

from starling.cluster.engine.copy_waits import Wait
from starling.cluster.engine.wait_reports import DISK, WaitReports
from starling.protocol.values import mutable

_FACTOR: Final = 4
QUIET_MS: Final = 5000
QUIET_MAX_MS: Final = 60_000
RELAPSE_MS: Final = 10_000
"""A copy that has been well for this long after its quiet period starts with a clean record."""


@mutable
class _Record:
    debt_ms: float = 0
    judged_ms: int = 0
    is_overdue: bool = False
    """Whether the running wait has spanned two ticks. Otherwise our own event loop may have caused it."""
    quiet_ms: int = 0
    trouble_ms: int = -QUIET_MAX_MS - RELAPSE_MS
    """The last time at which the copy was slow or late."""
    is_slow: bool = False
    is_late: bool = False
    is_flapping: bool = False

    def relapse(self, now_ms: int, first_ms: int) -> None:
        """Begins a quiet period, which is `first_ms` long with a clean record."""
        is_clean = now_ms - self.trouble_ms > self.quiet_ms + RELAPSE_MS
        self.quiet_ms = first_ms if is_clean else min(max(QUIET_MS, 2 * self.quiet_ms), QUIET_MAX_MS)
        self.trouble_ms = now_ms


@dataclass(eq=False, repr=False)
class SlowCopies:
    """`waits` has the disk, and each connected replica that has sent an ack. Times are monotonic."""

    _reports: WaitReports
    waits: dict[str, Wait] = field(default_factory=lambda: {DISK: Wait()})
    _records: dict[str, _Record] = field(default_factory=lambda: {DISK: _Record()})
    _tick_ms: int = 0
    _was_frozen: bool = False
    should_hand_over: bool = False

    def tick(self, now_ms: int, timeout_ms: int, online: set[str], members: set[str], required: int) -> None:
        """Reports and judges the waits that have ended. Replies wait for the `members`, which are online."""
        for copy in self.waits.keys() - online - {DISK}:
            del self.waits[copy], self._records[copy]  # It may return with another disk.
        for copy in online - self.waits.keys():
            self.waits[copy], self._records[copy] = Wait(), _Record()
        disk_ms = self.waits[DISK].longest_ms(now_ms)
        members_ms = max((self.waits[each].longest_ms(now_ms) for each in members), default=None)
        for copy, wait in self.waits.items():
            record = self._records[copy]
            if (wait_ms := wait.collect(now_ms)) >= 0:
                if copy == DISK or copy in members:
                    self._reports.add(copy, wait_ms, now_ms)
                other_ms = members_ms if copy == DISK else disk_ms
                is_long = other_ms is not None and wait_ms > max(timeout_ms // 4, _FACTOR * other_ms)
                self._judge(record, wait_ms if is_long and record.is_overdue else 0, now_ms, timeout_ms)
            record.is_overdue = wait.awaited >= 0 and wait.since_ms <= self._tick_ms
            if now_ms - record.trouble_ms >= record.quiet_ms:
                record.is_slow = record.is_flapping = False
        self._was_frozen, self._tick_ms = now_ms - self._tick_ms > timeout_ms, now_ms
        # One of the quick replicas becomes the primary, and we would then be its slow replica.
        has_successors = len(self._quick(members, timeout_ms)) > max(1, required)
        self.should_hand_over = self._records[DISK].is_slow and has_successors

    def _judge(self, record: _Record, long_ms: int, now_ms: int, timeout_ms: int) -> None:
        # One stall, however long, is not enough.
        change_ms = min(long_ms, timeout_ms * 0.9) or (record.judged_ms - now_ms) / _FACTOR
        record.debt_ms, record.judged_ms = min(max(0, record.debt_ms + change_ms), 2 * timeout_ms), now_ms
        if long_ms and (record.is_slow or record.debt_ms == 2 * timeout_ms):
            if not (record.is_slow or record.is_flapping):
                record.relapse(now_ms, QUIET_MS)
            record.is_slow, record.trouble_ms = True, now_ms

    def _quick(self, replicas: set[str], timeout_ms: int) -> set[str]:
        records = ((each, self._records.get(each)) for each in replicas)
        return {each for each, it in records if it and not it.is_slow and it.debt_ms < timeout_ms}

    def note_late(self, late: set[str], members: set[str], now_ms: int) -> None:
        for copy, record in self._records.items():
            is_late = copy in late and not self._was_frozen
            if is_late and not record.is_late and copy in members:
                record.relapse(now_ms, 0)
                record.is_flapping = record.quiet_ms > 0
            if is_late and (record.is_late or record.is_flapping or copy in members):
                record.is_late, record.trouble_ms = True, now_ms
            else:
                record.is_late = False

    def left_out(self, working: set[str], required: int, timeout_ms: int) -> set[str]:
        """Returns the replicas to keep out of the set, given its members that are not late or leaving."""
        flapping = {copy for copy, each in self._records.items() if each.is_flapping}
        if len(self._quick(working - flapping, timeout_ms)) >= max(1, required):
            return self.suspects() - {DISK}
        # If all replicas flap, our own link is the likely cause, and we may soon need a successor.
        needed = max(required, len(flapping) > 1)
        return flapping if len(working - flapping) >= needed else set()

    def suspects(self) -> set[str]:
        return {copy for copy, each in self._records.items() if each.is_slow or each.is_flapping}

    def forget(self) -> None:
        """Drops the verdicts and the running waits for replicas, as at a change of role."""
        self.waits, self._records = {DISK: self.waits[DISK]}, {DISK: _Record()}
        self.should_hand_over = False
