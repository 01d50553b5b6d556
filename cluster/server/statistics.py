"""Request statistics for INFO, SLOWLOG and LATENCY."""

from __future__ import annotations

from collections import Counter, deque
from dataclasses import dataclass, field
from typing import NamedTuple

from starling.cluster.server.event_loop import LoopStatistics
from starling.cluster.spec.command import CommandStats
from starling.protocol.values import value

CODE_BYTES_MAX = 30
_ONE_LINE = bytes.maketrans(b"\r\n", b"  ")
ERROR_CODES_MAX = 128
"""The maximum number of distinct error codes in INFO errorstats. A limit is needed because scripts can return
arbitrary codes.
"""
LATENCY_SAMPLES_MAX = 160
OPS_SAMPLES = 16
STALE_WEIGHT = 0.05
"""The weight of the latest cron tick in the running average `expired_stale_perc`."""


class Rates(NamedTuple):
    """The `instantaneous_*` fields of INFO stats that are not about traffic."""

    ops_per_second: int = 0
    cycles_per_second: int = 0
    cycle_usec: int = 0


@value
class SlowEntry:
    """One entry of SLOWLOG GET. `argv` is truncated as the `slowlog-entry-max-*` directives say."""

    id: int
    unix_s: int
    usec: int
    argv: list[bytes]
    address: str
    name: bytes


@dataclass(slots=True)
class Statistics:
    """Counters since startup or CONFIG RESETSTAT. `commands` is keyed by full name, like "config|get"."""

    commands: dict[str, CommandStats] = field(default_factory=dict)
    errors: dict[str, int] = field(default_factory=dict)
    error_count: int = 0
    loop: LoopStatistics = field(default_factory=LoopStatistics)
    acl_denials: Counter[str] = field(default_factory=Counter)
    """Denials by the reason that ACL LOG gives. As in Redis 7.4, CONFIG RESETSTAT keeps them."""
    flushes: int = 0
    deletions: int = 0
    """These two are those of NodeState. CONFIG RESETSTAT keeps them, because an archiver subtracts them."""
    connections: int = 0
    client_excess_bytes: int = 0
    """What all clients but replicas used beyond an idle client's memory, at the cron's last check."""
    validated_payloads: int = 0
    http_warning_minute: int = -1
    expired_fields: int = 0
    tick_expired_keys: int = 0
    """The keys that active expiry has deleted since the last cron tick, for the stale share."""
    expired_stale_share: float = 0.0
    expiry_time_caps: int = 0
    expiry_ns: int = 0
    evicted_keys: int = 0
    evicted_scripts: int = 0
    evicted_clients: int = 0
    memory_exceeded_ms: int = 0
    memory_exceeded_since_ms: int = 0
    unexpected_errors: int = 0
    other_database_requests: int = 0
    counted_error: bytes | None = None
    """An error reply that was already counted when a script's redis.call() failed. When the script returns
    that same error to its client, count_error() skips it.
    """
    slow: deque[SlowEntry] = field(default_factory=deque)
    slow_next_id: int = 0
    latency: dict[str, deque[tuple[int, int]]] = field(default_factory=dict)
    latency_max_ms: dict[str, int] = field(default_factory=dict)
    _samples: deque[tuple[int, int, int, int]] = field(default_factory=lambda: deque(maxlen=OPS_SAMPLES))

    def of(self, name: str) -> CommandStats:
        """Returns the INFO commandstats counters of the command `name`, creating them on first use."""
        stats = self.commands.get(name)
        if stats is None:
            stats = self.commands[name] = CommandStats()
        return stats

    @property
    def calls(self) -> int:
        """The total number of commands executed."""
        return _total_calls(self.commands)

    def count_error(self, reply: bytes) -> None:
        """Counts an error reply under its code (the first word), or under ERR if it has no code."""
        if reply is self.counted_error:
            self.counted_error = None
            return
        self.error_count += 1
        prefix, space, _ = reply[: CODE_BYTES_MAX + 1].translate(_ONE_LINE).partition(b" ")
        code = prefix.decode(errors="surrogateescape") if space else "ERR"
        if code in self.errors or len(self.errors) < ERROR_CODES_MAX:
            self.errors[code] = self.errors.get(code, 0) + 1

    def exceeds_memory(self, exceeds: bool, now_ms: int) -> None:
        """Records whether memory is now over `maxmemory`, to accumulate the time spent over the limit."""
        if self.memory_exceeded_since_ms and not exceeds:
            self.memory_exceeded_ms += now_ms - self.memory_exceeded_since_ms
            self.memory_exceeded_since_ms = 0
        elif exceeds and not self.memory_exceeded_since_ms:
            self.memory_exceeded_since_ms = now_ms

    def add_stale_share(self, share: float) -> None:
        """Records which share of the keys with a TTL a cron tick found expired."""
        self.expired_stale_share += STALE_WEIGHT * (share - self.expired_stale_share)

    def sample(self, now_ms: int) -> None:
        """Samples the counters for rates(). Called ten times a second."""
        self._samples.append((now_ms, self.calls, self.loop.cycles, self.loop.total_ns))

    def rates(self) -> Rates:
        """Returns the averages over the recent samples."""
        if not self._samples:
            return Rates()
        first, last = self._samples[0], self._samples[-1]
        ms, calls, cycles, spent_ns = [max(0, last[index] - first[index]) for index in range(4)]
        ms = max(1, ms)
        return Rates(calls * 1000 // ms, cycles * 1000 // ms, spent_ns // 1000 // max(1, cycles))

    def add_slowlog_entry(
        self,
        argv: list[bytes],
        usec: int,
        unix_s: int,
        address: str,
        name: bytes,
        entries_max: int,
        args_max: int = 32,
        arg_bytes_max: int = 128,
    ) -> None:
        """Adds a truncated request to the slow log, keeping at most `entries_max` entries."""
        args = [truncated(arg, arg_bytes_max) for arg in argv[:args_max]]
        if len(argv) > args_max:
            args[-1] = b"... (%d more arguments)" % (len(argv) - args_max + 1)
        self.slow.appendleft(SlowEntry(self.slow_next_id, unix_s, usec, args, address, name))
        self.slow_next_id += 1
        self.trim_slow(entries_max)

    def trim_slow(self, entries_max: int) -> None:
        """Drops the oldest slow log entries beyond `entries_max`."""
        while len(self.slow) > entries_max:
            self.slow.pop()

    def add_latency_sample(self, event: str, unix_s: int, ms: int) -> None:
        """Records a latency spike for an event such as "command", keeping the worst of each second."""
        samples = self.latency.setdefault(event, deque(maxlen=LATENCY_SAMPLES_MAX))
        self.latency_max_ms[event] = max(ms, self.latency_max_ms.get(event, 0))
        if samples and samples[-1][0] == unix_s:
            samples[-1] = (unix_s, max(ms, samples[-1][1]))
        else:
            samples.append((unix_s, ms))

    def reset(self) -> None:
        """Resets the counters, for CONFIG RESETSTAT. The slow log and the latency history are kept."""
        for stats in self.commands.values():
            stats.calls = stats.rejected_calls = stats.failed_calls = stats.spent_ns = 0
            stats.durations.clear()
        self.errors.clear()
        self.other_database_requests = 0
        self._samples.clear()
        self.loop.reset()
        self.connections = self.error_count = self.unexpected_errors = self.validated_payloads = 0
        self.evicted_keys = self.evicted_clients = self.evicted_scripts = 0
        self.expired_fields = self.tick_expired_keys = self.expiry_time_caps = self.expiry_ns = 0
        self.expired_stale_share = 0.0
        self.memory_exceeded_ms = self.memory_exceeded_since_ms = 0


def _total_calls(commands: dict[str, CommandStats]) -> int:
    total = 0
    for stats in commands.values():
        total += stats.calls
    return total


def truncated(arg: bytes, bytes_max: int) -> bytes:
    if len(arg) <= bytes_max:
        return arg
    return arg[:bytes_max] + b"... (%d more bytes)" % (len(arg) - bytes_max)
