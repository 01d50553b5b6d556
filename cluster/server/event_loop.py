"""Event loop statistics, for the `eventloop_*` fields of INFO."""

from __future__ import annotations


class LoopStatistics:
    """Counts event loop cycles and the time spent in them, since startup or CONFIG RESETSTAT.

    A cycle serves either the ready connections, the waiting datagrams or a timer.
    """

    __slots__ = (
        "_commands_before",
        "aof_ns",
        "command_ns",
        "commands",
        "commands_max",
        "cron_ns",
        "cycles",
        "max_ns",
        "total_ns",
    )

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self.cycles = self.total_ns = self.max_ns = 0
        self.command_ns = self.aof_ns = self.cron_ns = 0
        self.commands = self.commands_max = self._commands_before = 0

    def add_cycle(self, spent_ns: int) -> None:
        """Records a cycle that has just ended."""
        self.cycles += 1
        self.total_ns += spent_ns
        if spent_ns > self.max_ns:
            self.max_ns = spent_ns
        if self.commands - self._commands_before > self.commands_max:
            self.commands_max = self.commands - self._commands_before
        self._commands_before = self.commands
