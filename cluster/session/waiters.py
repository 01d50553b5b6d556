"""The registry of blocked clients, and of the keys that may be ready to unblock them.

A blocking command that finds no data registers a Waiter and sends no reply yet (see
cluster.commands.blocking). Any change to an awaited key marks it as ready. As in Redis, a client blocked on a
list or sorted set is retried only if the key was newly added; replacing one value with another does not wake
it.

After the request that made the change has finished (the whole EXEC or script), the ready keys are processed
in the order of their first change. The clients blocked on each key are retried, oldest first, as if their
command had just arrived.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from sortedcontainers import SortedDict

from starling.cluster.session.session import Session
from starling.cluster.session.sparse_dicts import shrink_sparse
from starling.cluster.session.waits import Wait, WaitReason
from starling.cluster.session.watches import DbKey
from starling.protocol.resp.types import LATER, Reply


def _never(_key: bytes) -> Reply:
    return LATER


@dataclass(eq=False, slots=True)
class Waiter(Wait):
    """A client that is blocked in a command such as BLPOP or WAIT.

    The `attempt(key)` callback retries the command when one of `keys` has changed. It returns the reply,
    returns the sentinel LATER to keep waiting, or raises CommandError. If `kind` is set, it is called only
    while the key holds a value of that class; otherwise it is called on every change, including deletion.
    With `wants_new`, it is called only when the key has been added.

    `timeout_reply()` returns the reply to send at `deadline_ms`, which is a monotonic time or 0 for no
    timeout. `argv` is the blocked request, `asking` whether it followed ASKING, and `spent_ns` its execution
    time so far. `start_ids` are XREAD's IDs with `$` resolved, for a routed request that must be resent.
    """

    session: Session
    database: int
    keys: tuple[bytes, ...]
    timeout_reply: Callable[[], Reply]
    attempt: Callable[[bytes], Reply] = _never
    kind: type | None = None
    deadline_ms: int = 0
    wants_new: bool = False
    reason: WaitReason = WaitReason.KEYS
    number: int = field(default=0, init=False)
    argv: list[bytes] = field(default_factory=list, init=False)
    asking: bool = field(default=False, init=False)
    spent_ns: int = field(default=0, init=False)
    start_ids: tuple[bytes, ...] = field(default=(), init=False)


class Waiters:
    """The clients of one node that are blocked in commands such as BLPOP.

    `all` holds them all. `ready` holds the keys that have changed and whose blocked clients have not been
    retried yet, in order of first change. It maps each to whether the key was newly created.
    """

    def __init__(self) -> None:
        self.ready: dict[DbKey, bool] = {}
        self._queues: dict[DbKey, dict[Waiter, None]] = {}
        self.all: dict[Waiter, None] = {}
        self._deadlines: SortedDict[tuple[int, int], Waiter] = SortedDict()
        self._alarms: dict[DbKey, int] = {}
        self._next_number = 1

    def __len__(self) -> int:
        return len(self.all)

    def __iter__(self) -> Iterator[Waiter]:
        return iter(list(self.all))

    @property
    def timed_count(self) -> int:
        """The number of blocked clients that have a timeout."""
        return len(self._deadlines)

    @property
    def key_count(self) -> int:
        """The number of keys that clients are blocked on."""
        return len(self._queues)

    @property
    def deletion_key_count(self) -> int:
        """The number of keys whose deletion unblocks a client, as it does in XREADGROUP."""
        return len({(each.database, key) for each in self.all if each.kind is None for key in each.keys})

    def add(self, waiter: Waiter) -> None:
        """Registers a client as blocked on `waiter.keys`, until it is served or its deadline passes."""
        waiter.number = self._next_number
        self._next_number += 1
        waiter.session.waiting = waiter
        waiter.asking = waiter.session.asking
        if waiter.session.context is not None:
            waiter.argv = waiter.session.context.argv
        self.all[waiter] = None
        for key in waiter.keys:
            self._queues.setdefault((waiter.database, key), {})[waiter] = None
        if waiter.deadline_ms:
            self._deadlines[waiter.deadline_ms, waiter.number] = waiter

    def forget(self, waiter: Waiter) -> None:
        """Unregisters a blocked client that has been unblocked or has disconnected."""
        self.all.pop(waiter, None)
        self._deadlines.pop((waiter.deadline_ms, waiter.number), None)
        for key in dict.fromkeys(waiter.keys):
            db_key = (waiter.database, key)
            queue = self._queues.get(db_key)
            if queue is not None:
                queue.pop(waiter, None)
                if not queue:
                    del self._queues[db_key]
                    self._alarms.pop(db_key, None)

    def shorten_timeouts(self, by_ms: int) -> None:
        """Changes only the timeouts that clients have given, as for BLPOP and WAIT."""
        for waiter in list(self._deadlines.values()):
            if waiter.reason in (WaitReason.KEYS, WaitReason.REPLICAS):
                del self._deadlines[waiter.deadline_ms, waiter.number]
                waiter.deadline_ms = max(1, waiter.deadline_ms - by_ms)
                self._deadlines[waiter.deadline_ms, waiter.number] = waiter

    def free_unused_memory(self) -> None:
        shrink_sparse(self._queues, self._alarms, self.ready)

    def touch(self, db_key: DbKey) -> None:
        """Records that a key changed, so that clients blocked on it are retried after this request."""
        if db_key in self._queues:
            self.ready.setdefault(db_key, False)

    def touch_at(self, db_key: DbKey, at_ms: int) -> None:
        """Schedules a retry of a key's blocked clients for Unix time `at_ms`, unless one comes earlier."""
        if db_key in self._queues:
            self._alarms[db_key] = min(at_ms, self._alarms.get(db_key, at_ms))

    def touch_due(self, now_ms: int) -> None:
        """Queues the retries that touch_at() scheduled for `now_ms` or earlier."""
        for db_key in [db_key for db_key, at_ms in self._alarms.items() if at_ms <= now_ms]:
            del self._alarms[db_key]
            self.add_key(db_key)

    def add_key(self, db_key: DbKey) -> None:
        """Records that a key was created, so that clients blocked on it are retried after this request."""
        if db_key in self._queues:
            self.ready[db_key] = True

    def touch_database(self, index: int) -> None:
        """Queues a retry of all clients that are blocked on keys of a flushed or swapped database."""
        for db_key in self._queues:
            if db_key[0] == index:
                self.ready[db_key] = True

    def take_ready(self) -> tuple[DbKey, bool]:
        """Removes and returns the oldest changed key whose blocked clients must be retried, and whether that
        key was newly created. Raises KeyError if there is none.
        """
        for db_key in self.ready:
            return db_key, self.ready.pop(db_key)
        raise KeyError

    def at(self, db_key: DbKey) -> list[Waiter]:
        """Returns the clients blocked on a key, longest waiting first."""
        return list(self._queues.get(db_key, ()))

    def due(self, now_ms: int) -> list[Waiter]:
        """Returns the blocked clients whose timeout has passed, earliest deadline first."""
        end = self._deadlines.bisect_right((now_ms, self._next_number))
        return [self._deadlines.values()[index] for index in range(end)]
