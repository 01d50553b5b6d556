"""The counters behind HOTKEYS: the CPU time and client traffic of the busiest keys, in bounded memory."""

from __future__ import annotations

from heapq import nlargest
from operator import itemgetter
from random import Random
from typing import Final, NamedTuple

from starling.cluster.server.host import Host
from starling.cluster.server.statistics import truncated
from starling.cluster.store.clock import Clock
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import Reply
from starling.protocol.resp.writer import encoded

KEPT_KEYS: Final = 512
KEY_BYTES_MAX: Final = 1024
"""Longer keys are truncated as in SLOWLOG."""


class _Counter:
    """A key's rank, and its weight since it was added, which is never too high."""

    def __init__(self, rank: float) -> None:
        self.rank, self.weight = rank, 0.0


class Ranking:
    """Finds the heaviest keys by lossy counting (Manku and Motwani, 2002), with a fixed number of counters.

    A key may have been dropped before, so its rank starts at the highest rank dropped so far. A key with more
    than 1/KEPT_KEYS of the total weight is therefore kept, however late it became hot.
    """

    def __init__(self) -> None:
        self._counters: dict[bytes, _Counter] = {}
        self._floor = 0.0

    def add(self, key: bytes, weight: float) -> None:
        if (counter := self._counters.get(key)) is None:
            if len(self._counters) == 2 * KEPT_KEYS:
                self._drop_half()
            counter = self._counters[key] = _Counter(self._floor)
        counter.rank += weight
        counter.weight += weight

    def _drop_half(self) -> None:
        floor = self._floor = sorted([each.rank for each in self._counters.values()])[KEPT_KEYS - 1]
        self._counters = {key: each for key, each in self._counters.items() if each.rank > floor}
        handle_signals()  # One command may have millions of keys.

    def top(self, count: int) -> list[tuple[bytes, float]]:
        """Returns the heaviest keys with their weights, in descending order."""
        return nlargest(count, [(key, each.weight) for key, each in self._counters.items()], itemgetter(1))


class Metric:
    """One kind of cost, with its sums for all slots, the selected slots, and the sampled commands in them."""

    def __init__(self, *, is_ranked: bool) -> None:
        self.total = self.selected = self.sampled = 0.0
        self.ranking = Ranking() if is_ranked else None

    def add(self, cost: float, key_count: int, selected_keys: list[bytes], is_sampled: bool) -> None:
        """Divides a command's cost evenly among its keys."""
        share = cost / key_count
        self.total += cost
        self.selected += share * len(selected_keys)
        if is_sampled:
            self.sampled += share * len(selected_keys)
            if self.ranking is not None:
                for key in selected_keys:
                    self.ranking.add(
                        truncated(key, KEY_BYTES_MAX) if len(key) > KEY_BYTES_MAX else key, share
                    )


class Tracking(NamedTuple):
    """The options of HOTKEYS START. A `duration_s` of 0 and empty `slots` mean no limit."""

    metrics: frozenset[bytes]
    top_count: int = 10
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
        self._ends_ms = self._started[0] + 1000 * options.duration_s if options.duration_s else 0
        self._slots, self._ratio = options.slots, options.sample_ratio
        self._keys: list[bytes] | None = None
        """The selected keys of the latest command, until its reply is counted."""
        self._client_id, self._key_count, self._is_sampled = 0, 0, False

    def add_call(self, client_id: int, keys: list[bytes], spent_ns: int, request_bytes: int) -> None:
        """Counts a command that has ended. As in Redis, one without keys does not count."""
        self._keys = None
        if not (keys and self.is_tracking()):
            return
        self._client_id, self._key_count = client_id, len(keys)
        self._keys = [key for key in keys if key_slot(key) in self._slots] if self._slots else keys
        self._is_sampled = self._ratio == 1 or self._random.random() * self._ratio < 1
        self.cpu_ns.add(spent_ns, self._key_count, self._keys, self._is_sampled)
        self.net_bytes.add(request_bytes, self._key_count, self._keys, self._is_sampled)

    def add_reply(self, client_id: int, size_bytes: int) -> None:
        """Counts the reply to the latest command, whose size is known only once it has been encoded."""
        if self._keys is not None and self._client_id == client_id:
            self.net_bytes.add(size_bytes, self._key_count, self._keys, self._is_sampled)
            self._keys = None

    def add_queued_reply(self, client_id: int, reply: Reply, protocol: int) -> None:
        """Counts a reply inside a transaction, which the connection encodes only as a whole."""
        if self._keys is not None:
            self.add_reply(client_id, len(encoded(reply, protocol)))

    def stop(self) -> None:
        self._is_active, self._ended, self._keys = False, self._times_ms(), None

    def is_tracking(self) -> bool:
        """Stops first if the duration has passed."""
        if self._is_active and 0 < self._ends_ms <= self._clock.monotonic_ms():
            self.stop()
        return self._is_active

    def spent_ms(self) -> list[int]:
        """Returns the duration of the run, and the user and system CPU time of the process during it."""
        ended = self._times_ms() if self._is_active else self._ended
        return [end - start for start, end in zip(self._started, ended, strict=True)]

    def _times_ms(self) -> tuple[int, int, int]:
        usage = self._host.usage()
        return self._clock.monotonic_ms(), int(usage.cpu_user_s * 1000), int(usage.cpu_system_s * 1000)
