"""Smooths the CPU time that the commands of each hash slot take."""

from __future__ import annotations

from array import array
from collections.abc import Sequence

from starling.protocol.gossip import slotset
from starling.protocol.gossip.usage import IDLE_LOAD

SAMPLES_PER_WINDOW = 6
"""The averages are exponential, and a new sample counts for one part in this many."""
SAMPLES_MIN = 3
"""The load of a slot is known after this many samples."""


class SlotLoad:
    """Keeps each owned slot's average load, in nanoseconds per second, from samples of its CPU counter.

    `deviation` is the average difference between a sample and the average, as TCP keeps it for round-trip
    times. It is at least as high as what a short burst adds to the average, so a burst moves no slots.
    """

    def __init__(self) -> None:
        self.averages: dict[int, int] = {}
        self.deviation = 0
        self._counters: Sequence[int] = ()
        self._sampled_ms = 0
        self._owned = 0
        self._samples = 0
        self._new_slots: dict[int, int] = {}
        """The slots with less than a window of samples, and the value of `_samples` when each was gained."""
        self._gained_at = 0

    @property
    def is_known(self) -> bool:
        """Whether the slots that were gained last have been watched for long enough."""
        samples = self._samples - self._gained_at
        return not self._owned or samples >= (1 if sum(self.averages.values()) < IDLE_LOAD else SAMPLES_MIN)

    def own(self, owned: int, counters: Sequence[int], now_ms: int) -> None:
        """Sets the bitmap of the slots to watch. The time since the last sample is not counted."""
        for slot in slotset.to_slots(slotset.without(self._owned, owned)):
            self.averages.pop(slot, None)
        if gained := slotset.without(owned, self._owned):
            self._gained_at = self._samples
            self._new_slots.update(dict.fromkeys(slotset.to_slots(gained), self._samples))
        self._owned, self._counters, self._sampled_ms = owned, _copy(counters), now_ms

    def sample(self, counters: Sequence[int], now_ms: int, period_ms: int) -> bool:
        """Takes a sample if `period_ms` has passed since the last one, and returns whether it did."""
        elapsed_ms = now_ms - self._sampled_ms
        if elapsed_ms < period_ms:
            return False
        self._samples += 1
        counters = _copy(counters)
        surprise = self._update(counters, elapsed_ms) if self.averages or counters != self._counters else 0
        self.deviation += (abs(surprise) - self.deviation) // SAMPLES_PER_WINDOW
        if self._samples - self._gained_at >= SAMPLES_PER_WINDOW:
            self._new_slots.clear()
        self._counters, self._sampled_ms = counters, now_ms
        return True

    def _update(self, counters: Sequence[int], elapsed_ms: int) -> int:
        """Updates the averages, and returns by how much the sample exceeded them in total."""
        before, averages, surprise = self._counters, {}, 0
        for slot in slotset.to_slots(self._owned):
            spent_ns, average = counters[slot] - before[slot], self.averages.get(slot, 0)
            if spent_ns or average:
                # CONFIG RESETSTAT makes a counter fall.
                difference = spent_ns * 1000 // elapsed_ms - average if spent_ns >= 0 else 0
                samples = self._samples - self._new_slots.get(slot, -SAMPLES_PER_WINDOW)
                if samples > 1:
                    surprise += difference
                if average := average + difference // min(samples, SAMPLES_PER_WINDOW):
                    averages[slot] = average
        self.averages = averages
        return surprise


def _copy(counters: Sequence[int]) -> Sequence[int]:
    """The compiled build's counters are a memoryview, whose slices would go on changing."""
    return array("q", counters)
