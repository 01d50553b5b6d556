"""The per-slot counters behind CLUSTER SLOT-STATS."""

from __future__ import annotations

from array import array

from starling.protocol.keyslot import SLOTS


class SlotStats:
    """The CPU time and client traffic of each hash slot.

    `cpu_ns`, `bytes_in` and `bytes_out` have one counter per slot while `is_enabled` is true, and are empty
    otherwise. A transaction or script counts once, with the time of all its commands.
    """

    __slots__ = ("bytes_in", "bytes_out", "cpu_ns", "is_enabled")

    def __init__(self) -> None:
        self.is_enabled = False
        self._allocate(0)

    def enable(self, is_enabled: bool) -> None:
        """Starts or stops counting. Stopping discards the counters."""
        if is_enabled != self.is_enabled:
            self._allocate(SLOTS if is_enabled else 0)
            self.is_enabled = is_enabled

    def reset(self, slot: int) -> None:
        """Sets a slot's counters to 0, for example when this node gains or loses the slot."""
        if self.is_enabled:
            self.cpu_ns[slot] = self.bytes_in[slot] = self.bytes_out[slot] = 0

    def prefetch(self, slot: int) -> None:
        """In the compiled build, loads a slot's counters into the CPU cache while its command runs."""

    def add(self, slot: int, cpu_ns: int, bytes_in: int, bytes_out: int) -> None:
        """Adds to a slot's counters. Does nothing for a negative slot, which stands for no single slot."""
        if self.is_enabled and slot >= 0:
            self.cpu_ns[slot] += cpu_ns
            self.bytes_in[slot] += bytes_in
            self.bytes_out[slot] += bytes_out

    def _allocate(self, count: int) -> None:
        self.cpu_ns = array("q", bytes(8 * count))
        self.bytes_in = array("q", bytes(8 * count))
        self.bytes_out = array("q", bytes(8 * count))
