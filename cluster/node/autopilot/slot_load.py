"""Smooths the CPU time that the commands of each hash slot take."""

from __future__ import annotations

from array import array
from collections import deque
from collections.abc import Sequence

from starling.protocol.gossip import slotset

SAMPLES_PER_WINDOW = 6
"""The averages are exponential, and a new sample counts for one part in this many."""
SAMPLES_MIN = 3
"""After the owned slots have changed, the load is known again after this many samples."""
GROWTH_MAX = 4
UNCLIPPED_NS = 100_000
"""A command's time includes any wait for a CPU, which can be a thousand times as long. A slot's sample
therefore counts only up to UNCLIPPED_NS or GROWTH_MAX times its previous sample, whichever is more.
"""


class SlotLoad:
    """Keeps each owned slot's average load, in nanoseconds per second, from samples of its CPU counter."""

    def __init__(self) -> None:
        self.averages: dict[int, int] = {}
        self._owned = 0
        self._counters: Sequence[int] = ()
        self._sampled_ms = 0
        self._spent_ns: dict[int, int] = {}
        """The latest sample of each slot that had commands."""
        self._totals: deque[int] = deque(maxlen=SAMPLES_PER_WINDOW)
        """The load of all slots in each recent sample since the owned slots changed."""
        self._new_slots: dict[int, int] = {}
        """The slots with less than a window of samples, and how many they have."""

    @property
    def is_known(self) -> bool:
        is_idle = bool(self._totals) and sum(self._spent_ns.values()) < UNCLIPPED_NS
        return not self._owned or is_idle or len(self._totals) >= SAMPLES_MIN

    @property
    def uncertainty(self) -> int:
        """How far the average is from the median sample. That is all that a short burst has added to the
        average, so a burst moves no slots. Random noise affects both alike.
        """
        totals = sorted(self._totals or [0])  # Importing statistics would cost every node 600 kB.
        return abs(sum(self.averages.values()) - totals[(len(totals) - 1) // 2])

    def own(self, owned: int, counters: Sequence[int], now_ms: int) -> None:
        """Sets the bitmap of the slots to watch. The time since the last sample is not counted."""
        for slot in slotset.to_slots(slotset.without(self._owned, owned)):
            self.averages.pop(slot, None)
        self._new_slots |= dict.fromkeys(slotset.to_slots(slotset.without(owned, self._owned)), 0)
        self._owned, self._counters, self._sampled_ms = owned, _copy(counters), now_ms
        self._totals.clear()

    def sample(self, counters: Sequence[int], now_ms: int, period_ms: int) -> bool:
        """Takes a sample if `period_ms` has passed since the last one, and returns whether it did."""
        elapsed_ms = now_ms - self._sampled_ms
        if elapsed_ms < period_ms:
            return False
        counters = _copy(counters)
        is_active = self.averages or self._spent_ns or counters != self._counters
        self._totals.append(self._update(counters, elapsed_ms) if is_active else 0)
        self._new_slots = {
            slot: count + 1 for slot, count in self._new_slots.items() if count < SAMPLES_PER_WINDOW
        }
        self._counters, self._sampled_ms = counters, now_ms
        return True

    def _update(self, counters: Sequence[int], elapsed_ms: int) -> int:
        """Updates the averages, and returns the load of all slots in this sample."""
        before, previous_ns, self._spent_ns = self._counters, self._spent_ns, {}
        averages, total = {}, 0
        for slot in slotset.to_slots(self._owned):
            spent_ns, average = counters[slot] - before[slot], self.averages.get(slot, 0)
            if spent_ns < 0:  # CONFIG RESETSTAT has cleared the counters.
                spent_ns = previous_ns.get(slot, 0)
            if spent_ns or average:
                if spent_ns:
                    self._spent_ns[slot] = spent_ns
                counted_ns = min(spent_ns, max(GROWTH_MAX * previous_ns.get(slot, 0), UNCLIPPED_NS))
                load = counted_ns * 1000 // elapsed_ms
                total += load
                # The second sample replaces the first, which had no previous one and may have been clipped.
                average += (load - average) // (self._new_slots.get(slot, SAMPLES_PER_WINDOW) or 1)
                if average:
                    averages[slot] = average
        self.averages = averages
        return total


def _copy(counters: Sequence[int]) -> Sequence[int]:
    """The compiled build's counters are a memoryview, whose slices would go on changing."""
    return array("q", counters)
