"""The counters behind HOTKEYS: the CPU time and client traffic of the busiest keys, in bounded memory."""

from __future__ import annotations

from heapq import nlargest
from random import Random
from typing import Final

from starling.cluster.server.host import Host
from starling.cluster.server.statistics import truncated
from starling.cluster.store.clock import Clock
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Reply
from starling.protocol.resp.writer import encoded
from starling.protocol.values import value

KEPT_KEYS: Final = 512
KEY_BYTES_MAX: Final = 1024
"""Longer keys are truncated as in SLOWLOG."""


class Ranking:
    """Finds the heaviest keys by lossy counting (Manku and Motwani, 2002), with a fixed number of counters.

    A key may have been dropped before, so its rank starts at the highest rank dropped so far. A key with more
    than 1/KEPT_KEYS of the total weight is therefore kept, however late it became hot.
    """

    def __init__(self) -> None:
        self._counters: dict[bytes, list[float]] = {}
        """Each key's rank, and its weight since it was added, which is never too high."""
        self._floor = 0.0

    def add(self, key: bytes, weight: float) -> None:
        if (counter := self._counters.get(key)) is not None:
            counter[0] += weight
            counter[1] += weight
            return
        if len(self._counters) == 2 * KEPT_KEYS:
            ranked = sorted(self._counters.items(), key=lambda each: each[1], reverse=True)
            self._counters, self._floor = dict(ranked[:KEPT_KEYS]), ranked[KEPT_KEYS][1][0]
        self._counters[key] = [self._floor + weight, weight]

    def top(self, count: int) -> list[tuple[bytes, float]]:
        """Returns the heaviest keys with their weights, in descending order."""
        weights = ((key, weight) for key, (_, weight) in self._counters.items())
        return nlargest(count, weights, key=lambda each: each[1])


class Metric:
    """One kind of cost. `totals` has its sums for "all" slots, "selected" slots and "sampled" commands."""

    def __init__(self, *, is_ranked: bool) -> None:
        self.totals: dict[str, float] = dict.fromkeys(("all", "selected", "sampled"), 0.0)
        self.ranking = Ranking() if is_ranked else None

    def add(self, cost: int, call: _Call) -> None:
        """Divides a command's cost evenly among its keys."""
        share = cost / call.key_count
        self.totals["all"] += cost
        self.totals["selected"] += share * len(call.selected)
        if call.is_sampled:
            self.totals["sampled"] += share * len(call.selected)
            if self.ranking is not None:
                for key in call.selected:
                    self.ranking.add(key, share)


@value
class _Call:
    client_id: int
    key_count: int
    selected: list[bytes]
    is_sampled: bool


@value
class Tracking:
    """The options of HOTKEYS START. A `duration_s` of 0 and empty `slots` mean no limit."""

    metrics: frozenset[bytes]
    count: int = 10
    duration_s: int = 0
    sample_ratio: int = 1
    slots: frozenset[int] = frozenset()


class HotKeys:
    """One run of hot key tracking, and its results once it has stopped."""

    def __init__(self, options: Tracking, host: Host, clock: Clock, random: Random) -> None:
        self.options, self._host, self._clock, self._random = options, host, clock, random
        self.cpu_ns = Metric(is_ranked=b"CPU" in options.metrics)
        self.net_bytes = Metric(is_ranked=b"NET" in options.metrics)
        self._is_active = True
        self.started_unix_ms = clock.now_ms
        self._started = self._ended = self._times_ms()
        self._unanswered: _Call | None = None

    def add_call(self, client_id: int, keys: list[bytes], spent_ns: int, request_bytes: int) -> None:
        """Counts a command that has ended. As in Redis, one without keys does not count."""
        self._unanswered = None
        if not (keys and self.is_tracking()):
            return
        slots, ratio = self.options.slots, self.options.sample_ratio
        selected = [truncated(key, KEY_BYTES_MAX) for key in keys if not slots or key_slot(key) in slots]
        call = _Call(client_id, len(keys), selected, ratio == 1 or self._random.random() * ratio < 1)
        self.cpu_ns.add(spent_ns, call)
        self.net_bytes.add(request_bytes, call)
        self._unanswered = call

    def add_reply(self, client_id: int, size_bytes: int) -> None:
        """Counts the reply to the latest command, whose size is known only once it has been encoded."""
        if (call := self._unanswered) is not None and call.client_id == client_id:
            self._unanswered = None
            self.net_bytes.add(size_bytes, call)

    def add_queued_reply(self, client_id: int, reply: Reply, protocol: int) -> None:
        """Counts a reply inside a transaction, which the connection encodes only as a whole."""
        if self._unanswered is not None:
            self.add_reply(client_id, len(encoded(reply, protocol)))

    def stop(self) -> None:
        self._is_active, self._ended, self._unanswered = False, self._times_ms(), None

    def is_tracking(self) -> bool:
        """Stops first if the duration has passed."""
        limit_ms = 1000 * self.options.duration_s
        if self._is_active and 0 < limit_ms <= self._clock.monotonic_ms() - self._started[0]:
            self.stop()
        return self._is_active

    def spent_ms(self) -> list[int]:
        """Returns the duration of the run, and the user and system CPU time of the process during it."""
        ended = self._times_ms() if self._is_active else self._ended
        return [end - start for start, end in zip(self._started, ended, strict=True)]

    def _times_ms(self) -> tuple[int, int, int]:
        usage = self._host.usage()
        return self._clock.monotonic_ms(), int(usage.cpu_user_s * 1000), int(usage.cpu_system_s * 1000)
