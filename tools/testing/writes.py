"""A background write load that checks afterwards whether any acknowledged write was lost."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from itertools import count, islice
from types import TracebackType
from typing import Self

lazy from redis.cluster import RedisCluster
lazy from redis.exceptions import RedisClusterException, RedisError

from starling.protocol.keyslot import key_slot
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError

KEYS = 16
LATE_S = 1.0
_PAUSE_S = 0.001
_TIMEOUT_S = 30.0
_TICK_S = 0.05
_SUSPENSION_MIN_S = 0.3
_NUMBERS = count(1)
"""A counter that gives each `Writes` instance its own key prefix. All instances write the same values, so in
a shared key a leftover value would hide a lost write.
"""


@dataclass
class _Shard:
    """The state of the client that writes to one shard.

    The client adds the numbers 0, 1, 2, ... to the sets in `keys`, round-robin. A failed write is retried
    before the next, so exactly the numbers below `acknowledged` were acknowledged.
    """

    keys: Sequence[str]
    acknowledged: int = 0
    late: int = 0
    gap_s: float = 0.0
    refusal: str = ""
    """The error of the last write, or "" if it succeeded."""

    def key(self, number: int) -> str:
        return self.keys[number % len(self.keys)]


class ActiveClock:
    """A monotonic clock that excludes the time during which this process was suspended.

    This keeps a laptop's sleep from being counted as a cluster outage. A long gap between two calls of
    now_s() is taken for a suspension, so call now_s() at least every _TICK_S seconds.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._last_call_s = time.monotonic()
        self._suspended_s = 0.0

    def now_s(self) -> float:
        """Returns monotonic time in seconds, not counting the time during which this process was
        suspended.
        """
        with self._lock:
            now_s = time.monotonic()
            if now_s - self._last_call_s > _SUSPENSION_MIN_S:
                self._suspended_s += now_s - self._last_call_s - _TICK_S
            self._last_call_s = now_s
            return now_s - self._suspended_s


class Writes:
    """A context manager that runs one writing client per shard, to detect lost acknowledged writes.

    On exit, it waits for the cluster to become healthy, reads everything back, and lists the missing writes
    in `lost`.

    Each client writes on a fixed schedule, once per `interval_s`, to imitate steady user traffic. A client
    that a fault has delayed catches up afterwards. `late` counts the writes that were more than a second
    behind schedule. If `interval_s` is 0, each client writes as fast as it can.
    """

    def __init__(
        self,
        connect: Callable[[], RedisCluster],
        shards: Sequence[frozenset[int]],
        wait_ok: Callable[[], None],
        interval_s: float = 0.0,
    ) -> None:
        self.lost: list[str] = []
        """The acknowledged writes that were missing when read back. Each write is an SADD, and is listed as
        "KEY: MEMBER".
        """
        self.checked = 0
        """The number of acknowledged writes that were read back."""
        self._connect = connect
        self._wait_ok = wait_ok
        self._interval_s = interval_s
        name = f"starling:writes:{next(_NUMBERS)}"
        self._shards = [_Shard(_keys_in(slots, name)) for slots in shards]
        self._time = ActiveClock()
        self._ending = threading.Event()
        self._threads: list[threading.Thread] = []

    @property
    def acknowledged(self) -> int:
        """The number of writes acknowledged so far."""
        return sum(shard.acknowledged for shard in self._shards)

    @property
    def late(self) -> int:
        """The number of writes that were acknowledged more than LATE_S (one second) after their scheduled
        time.
        """
        return sum(shard.late for shard in self._shards)

    @property
    def refusal(self) -> str:
        """The error message from one of the writing clients whose last write failed, or "" if all
        succeeded.
        """
        return next((shard.refusal for shard in self._shards if shard.refusal), "")

    @property
    def longest_gap_s(self) -> float:
        """The longest time that any client went without a successful write."""
        return max(shard.gap_s for shard in self._shards)

    def __enter__(self) -> Self:
        self.begin()
        return self

    def begin(self) -> None:
        """Starts the writing clients and waits until each has had a write acknowledged. Raises AdminError on
        timeout.
        """
        try:
            clients = [self._connect() for _ in self._shards]
        except (RedisError, RedisClusterException) as error:
            raise AdminError(f"cannot connect to the cluster: {error}") from error
        self._threads.append(threading.Thread(target=self._tick_clock, daemon=True))
        self._threads[-1].start()
        for shard, client in zip(self._shards, clients, strict=True):
            self._threads.append(threading.Thread(target=self._write, args=(shard, client), daemon=True))
            self._threads[-1].start()
        try:
            wait_until("writes to all primaries", self._idle, _TIMEOUT_S)
        except BaseException:
            self.end()
            raise

    def _tick_clock(self) -> None:
        while not self._ending.wait(_TICK_S):
            self._time.now_s()

    def _idle(self) -> str:
        idle = next((shard for shard in self._shards if not shard.acknowledged), None)
        return f"cannot write {idle.keys[0]}: {idle.refusal or 'no reply yet'}" if idle else ""

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.end()
        if error is None:
            self.check()

    def check(self) -> None:
        """Waits for the cluster to become healthy, reads all acknowledged writes back, and lists the missing
        ones in `lost`.
        """
        self._wait_ok()
        wait_until("the written keys to be readable", self.read_back, _TIMEOUT_S)

    def read_back(self) -> str:
        """Tries once to update `lost` and `checked`, even while the clients write. Returns why that failed,
        or "".
        """
        # Count first, or a write that is acknowledged after its key was read would seem lost.
        counts = [(shard, shard.acknowledged) for shard in self._shards]
        try:
            with closing(self._connect()) as client:
                self.lost = [each for shard, end in counts for each in _missing(client, shard, end)]
        except (RedisError, RedisClusterException, OSError, AttributeError) as error:  # As in _write().
            return str(error) or type(error).__name__
        self.checked = sum(end for _, end in counts)
        return ""

    def clear(self) -> None:
        """Deletes the written keys, ignoring errors."""
        keys = [key for shard in self._shards for key in shard.keys]
        with (
            suppress(AdminError, RedisError, RedisClusterException, OSError),
            closing(self._connect()) as client,
        ):
            for key in keys:
                client.delete(key)

    def end(self) -> None:
        """Stops the clients and waits for their threads."""
        self._ending.set()
        for thread in self._threads:
            thread.join()

    def _write(self, shard: _Shard, client: RedisCluster) -> None:
        due_s = last_s = self._time.now_s()
        while not self._ending.wait(max(_PAUSE_S, due_s - self._time.now_s())):
            is_acknowledged = False
            try:
                client.sadd(shard.key(shard.acknowledged), shard.acknowledged)
                is_acknowledged = True
                shard.refusal = ""
            # redis-py raises RedisClusterException, not RedisError, when no node replies. Version 8.2 raises
            # AttributeError when ASK redirects it to a node that has no slots yet.
            except (RedisError, RedisClusterException, OSError, AttributeError) as error:
                shard.refusal = str(error) or type(error).__name__
            now_s = self._time.now_s()
            shard.gap_s = max(shard.gap_s, now_s - last_s)
            if is_acknowledged:
                shard.acknowledged += 1
                shard.late += now_s - due_s > LATE_S
                due_s = due_s + self._interval_s if self._interval_s else now_s
                last_s = now_s
        client.close()


def _keys_in(slots: frozenset[int], name: str) -> list[str]:
    keys = (f"{name}:{number}" for number in count())
    return list(islice((key for key in keys if key_slot(key.encode()) in slots), min(KEYS, len(slots))))


def _missing(client: RedisCluster, shard: _Shard, end: int) -> list[str]:
    kept = {key: {int(member) for member in client.smembers(key)} for key in shard.keys}
    return [
        f"{shard.key(number)}: {number}" for number in range(end) if number not in kept[shard.key(number)]
    ]
