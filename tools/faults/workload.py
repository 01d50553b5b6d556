"""Clients that use lists, counters, locks and registers (SET/GET keys), and record every operation for a
linearizability check.

Registers alone are not enough, because the next SET hides a lost one. In a list, counter or lock, a lost
update stays visible.

Each round of faults uses new keys, so that each key's history stays short. Keys from the last few rounds are
not deleted: later reshards move them, and they are checked again.
"""

from __future__ import annotations

import secrets
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from itertools import count
from random import Random

from starling.protocol.keyslot import key_slot
from starling.tools.faults.anomalies import Anomaly, anomalies
from starling.tools.faults.client import ChaosClient
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import WaitTimeoutError
from starling.tools.lib.histories.linearizability import NEVER_US, READS, Kind, Operation
from starling.tools.lib.histories.recording import tag_of
from starling.tools.lib.nodes.slots import SLOT_COUNT
from starling.tools.testing.running import RunningCluster

MOVING_SLOTS = range(32)
"""The slots that chaos reshards move. They are the lowest ones, because `starling reshard` and redis-cli both
take a node's lowest slots first.
"""
_SLOTS = (*MOVING_SLOTS, *range(1024, SLOT_COUNT, 2048))
_MIXES = {
    "list": (Kind.APPEND, Kind.APPEND, Kind.APPEND, Kind.READ_LIST),
    "counter": (Kind.INCREMENT, Kind.INCREMENT, Kind.INCREMENT, Kind.READ),
    "lock": (Kind.ACQUIRE, Kind.ACQUIRE, Kind.RELEASE, Kind.RELEASE, Kind.READ),
    "register": (Kind.WRITE, Kind.WRITE, Kind.DELETE, Kind.READ, Kind.READ),
}
_KEYS_PER_MIX = 3
_ROUNDS_KEPT = 3
_CLIENTS = 6
_PAUSE_S = 0.005
_REACHABLE_S = 15.0

Histories = dict[str, list[Operation]]


class Workload:
    """Client threads that run random operations on lists, counters, locks and strings, and record them for a
    linearizability check.

    The `focus` callback returns the slots being resharded, which get half of the operations.
    """

    def __init__(self, cluster: RunningCluster, focus: Callable[[], Sequence[int]]) -> None:
        self.acknowledged = 0
        """The number of acknowledged writes. It is updated each time the clients stop."""
        self._cluster = cluster
        self._focus = focus
        self._rounds: list[Histories] = []
        self._prefix = ""
        self._values = count(1)
        self._last_seen: dict[str, str] = {}
        self._begun_ns = time.monotonic_ns()

    @contextmanager
    def running(self) -> Iterator[None]:
        """Runs the client threads on a new set of keys until the `with` block exits."""
        self._delete(self._rounds[: 1 - _ROUNDS_KEPT])
        self._prefix = f"starling:chaos:{secrets.token_hex(4)}:"
        self._last_seen.clear()
        histories: Histories = {key: [] for slot in _SLOTS for key in self._keys(slot)}
        self._rounds = [*self._rounds[1 - _ROUNDS_KEPT :], histories]
        stop = threading.Event()
        threads = [
            threading.Thread(target=self._client, args=(number, histories, stop), daemon=True)
            for number in range(1, _CLIENTS + 1)
        ]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
            for thread in threads:
                thread.join()
            done = [each for history in histories.values() for each in history]
            self.acknowledged += sum(each.kind not in READS and each.returned_us != NEVER_US for each in done)

    def check(self) -> list[Anomaly]:
        """Checks every test key for linearizability. Returns the problems, including unreadable keys."""
        histories = {key: history for each in self._rounds for key, history in each.items() if history}
        unread = dict.fromkeys(histories, "")
        with self._connect() as client, suppress(WaitTimeoutError):
            wait_until("all keys", lambda: self._read(client, histories, unread), _REACHABLE_S)
        found = [Anomaly("unreachable", key, reason) for key, reason in unread.items()]
        return found + [
            one for key, each in histories.items() if key not in unread for one in anomalies(each)
        ]

    def history_of(self, key: str) -> list[str]:
        """Returns the operations on a key as text, with their times in microseconds."""
        history = next(each[key] for each in self._rounds if key in each)
        return [str(each) for each in sorted(history, key=lambda each: each.called_us)]

    def clear(self) -> None:
        """Deletes the workload's keys, ignoring errors."""
        self._delete(self._rounds)

    def _keys(self, slot: int) -> list[str]:
        return [f"{self._prefix}{tag_of(slot)}:{at}:{mix}" for at in range(_KEYS_PER_MIX) for mix in _MIXES]

    def _connect(self) -> closing[ChaosClient]:
        return closing(ChaosClient(self._cluster, self._begun_ns))

    def _client(self, number: int, histories: Histories, stop: threading.Event) -> None:
        random = Random()
        with self._connect() as client:
            while not stop.wait(_PAUSE_S):
                slot = random.choice(random.choice((self._focus() or _SLOTS, _SLOTS)))
                key = random.choice(self._keys(slot))
                kind = random.choice(_MIXES[key.rpartition(":")[2]])
                value = str(next(self._values)) if kind in (Kind.WRITE, Kind.ACQUIRE, Kind.APPEND) else None
                if kind == Kind.RELEASE:
                    value = self._last_seen.get(key, "0")
                operation = Operation(number, kind, key, value, client.now_us())
                client.perform([operation], histories[key], time.sleep)
                if operation.value and (kind == Kind.READ or (kind == Kind.ACQUIRE and operation.result)):
                    self._last_seen[key] = operation.value

    def _read(self, client: ChaosClient, histories: Histories, unread: dict[str, str]) -> str:
        for key in list(unread):
            kind = Kind.READ_LIST if key.endswith(":list") else Kind.READ
            read = Operation(0, kind, key, None, client.now_us())
            if error := client.perform([read], histories[key], time.sleep):
                unread[key] = str(error)
            else:
                del unread[key]
        return next(iter(unread.values()), "")

    def _delete(self, rounds: Sequence[Histories]) -> None:
        by_slot: dict[int, list[str]] = {}
        for key in (key for histories in rounds for key in histories):
            by_slot.setdefault(key_slot(key.encode()), []).append(key)
        with self._connect() as client:
            for keys in by_slot.values():
                client.request(keys, ["DEL", *keys], time.sleep)
