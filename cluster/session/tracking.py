"""Client-side caching (CLIENT TRACKING): remembers which clients have read which keys, and sends
invalidations.

In the default mode, a client gets one invalidation for a key that it has read, and no more until it reads the
key again. In BCAST mode it gets one for every key that matches its prefixes, except for changes made before
any client registered the prefix. The table stores client IDs, so it does not keep disconnected clients alive.

Invalidations for the client whose request is running are sent after its reply, by `send_deferred()`.
Broadcasts are sent after each batch of requests, by `flush_invalidations()`.

Source: https://redis.io/docs/latest/develop/reference/client-side-caching/
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from itertools import islice
from sys import getsizeof

from starling.cluster.session.session import Kind, Session, TrackingMode
from starling.cluster.session.sparse_dicts import shrink_sparse
from starling.protocol.resp.types import Push, Reply

SHRINK_KEYS = 100
"""While the tracking table exceeds `tracking-table-max-keys`, each call of shrink() may invalidate this many
more keys than the previous call.
"""

INVALIDATED_KEYS_MAX = 20_000
"""If more keys would have to be examined when slots move, the clients' whole caches are invalidated."""

_BATCHES = 256
"""A full table's oldest keys are fetched for eviction in this many parts."""

_KEY_BYTES, _ITEM_BYTES = 56, 32
"""The least memory of a key's object headers, and of each of its readers."""

CHANNEL = b"__redis__:invalidate"


class TrackingTable:
    """The keys and BCAST prefixes that clients track for client-side caching (CLIENT TRACKING).

    `clients` are the clients with tracking on, and `sessions` are all clients, by ID. The `served` callback
    returns the client whose request is running, and `awaits_reply` whether a client's reply is being
    produced. `is_used` stays true once any client has enabled tracking. Keys stay in the table after their
    readers stop tracking, and must still be removed when they change.
    """

    def __init__(self, sessions: dict[int, Session]) -> None:
        self.clients: dict[int, Session] = {}
        self.is_used = False
        self.served: Callable[[], Session | None] = lambda: None
        self.awaits_reply: Callable[[Session], bool] = lambda _session: False
        self.deliver: Callable[[Session, Push], None] = lambda session, message: session.deliver(message)
        """Sends an invalidation. The engine makes it wait for a reply that a redirect target is due."""
        self._sessions = sessions
        self.item_count = 0
        """The number of tracked (key, client) pairs."""
        self._readers: dict[bytes, tuple[int] | set[int]] = {}
        """The IDs of each key's readers. Most keys have one, and a tuple is a quarter of a set's size."""
        self._oldest: list[bytes] = []
        self._prefix_clients: dict[bytes, dict[int, Session]] = {}
        self._changed: dict[bytes, dict[bytes, Session | None]] = {}
        self._deferred: list[tuple[Session, TrackingMode, Reply]] = []
        self._effort_keys = self._name_bytes = 0

    def size_bytes(self) -> int:
        """Estimates the memory of the tracked keys."""
        if not self._readers:
            return 0
        keys_bytes = self._name_bytes + _KEY_BYTES * len(self._readers)
        return getsizeof(self._readers) + keys_bytes + _ITEM_BYTES * self.item_count

    @property
    def key_count(self) -> int:
        """The number of keys that clients track in the default (non-BCAST) mode of CLIENT TRACKING."""
        return len(self._readers)

    def tracked_keys(self) -> list[bytes]:
        """Returns the keys that `key_count` counts."""
        return list(self._readers)

    @property
    def prefix_count(self) -> int:
        """The number of distinct prefixes registered in BCAST mode."""
        return len(self._prefix_clients)

    def start(self, session: Session, mode: TrackingMode) -> None:
        """Turns tracking on for a client, for CLIENT TRACKING ON. If it is already on, the client keeps its
        registered prefixes and the effect of a preceding CLIENT CACHING.
        """
        if session.tracking is not None:
            mode.caching_override = session.tracking.caching_override
        session.tracking = mode
        if session.origin.is_sentinel:
            return  # A Sentinel has no keys, and its clients must not learn the names of this node's.
        if session.origin.router is not None:
            return  # The owners track its reads, on its streams.
        self.is_used = True
        self.clients[session.id] = session
        for prefix in _prefixes(session):
            self._prefix_clients.setdefault(prefix, {})[session.id] = session

    def stop(self, session: Session) -> None:
        """Stops tracking for a client, on CLIENT TRACKING OFF, RESET or disconnect."""
        for prefix in _prefixes(session) if session.id in self.clients else ():
            del self._prefix_clients[prefix][session.id]
            if not self._prefix_clients[prefix]:
                del self._prefix_clients[prefix]
                self._changed.pop(prefix, None)
        if session.tracking is not None:
            # Deferred invalidations go to the client's most recent redirect target.
            last = session.tracking
            self._deferred = [
                (to, last if to is session else mode, keys) for to, mode, keys in self._deferred
            ]
        session.tracking = None
        self.clients.pop(session.id, None)

    def remember(self, session: Session, keys: Iterable[bytes]) -> None:
        """Records that a tracking client has read these keys, so that it is notified when one changes."""
        mode = session.tracking
        if mode is None or not mode.wants_reads():
            return
        for key in keys:
            readers = self._readers.get(key)
            if readers is None:
                self._readers[key] = (session.id,)
                self._name_bytes += len(key)
            elif session.id in readers:
                continue
            elif isinstance(readers, set):
                readers.add(session.id)
            else:
                self._readers[key] = {readers[0], session.id}
            self.item_count += 1

    def exceeds(self, keys_max: int) -> bool:
        """Returns whether more than `keys_max` keys are tracked. 0 means no limit."""
        return 0 < keys_max < len(self._readers)

    def shrink(self, keys_max: int) -> None:
        """Invalidates and forgets the oldest tracked keys while there are more than `keys_max`.

        Each call removes a limited number, which grows while the table stays too large. Removing a million at
        once would take seconds.
        """
        self._effort_keys += SHRINK_KEYS
        for _ in range(self._effort_keys):
            if not self.exceeds(keys_max):
                self._effort_keys = 0
                return
            self.invalidate(self._take_oldest())

    def _take_oldest(self) -> bytes:
        # Fetched in batches, because each new iteration of a dict first skips all deleted entries.
        while True:
            if not self._oldest:
                self._oldest = list(islice(self._readers, len(self._readers) // _BATCHES + 1))[::-1]
            if (key := self._oldest.pop()) in self._readers:
                return key

    def free_unused_memory(self) -> None:
        shrink_sparse(self._readers)

    def changed(self, key: bytes, by: Session | None) -> None:
        """Sends or queues invalidations for a key that `by` changed. `by` is None for expiry and eviction."""
        if not self.is_used:
            return
        for prefix in self._prefix_clients:
            if key.startswith(prefix):
                self._changed.setdefault(prefix, {})[key] = by
        if key in self._readers:
            self.invalidate(key)

    def invalidate(self, key: bytes) -> None:
        """Invalidates a key for the clients that have read it, but not for those in BCAST mode."""
        readers = self._readers.pop(key, ())
        self.item_count -= len(readers)
        if readers:
            self._name_bytes -= len(key)
        for number in sorted(readers):
            session = self.clients.get(number)
            if session is None or session.tracking is None or session.tracking.broadcasts:
                continue
            if not self.awaits_reply(session):
                self._send(session, [key])
            elif not (session.tracking.ignores_own and session is self.served()):
                self._defer(session, session.tracking, [key])

    def _defer(self, session: Session, mode: TrackingMode, keys: Reply) -> None:
        self._deferred.append((session, mode, keys))
        session.has_deferred_pushes = True

    def flushed(self) -> None:
        """Sends every tracking client the null invalidation that follows FLUSHALL or FLUSHDB."""
        self._readers.clear()
        self._oldest.clear()
        self.item_count = self._name_bytes = 0
        for session in list(self.clients.values()):
            if session is self.served() and session.tracking is not None:
                self._defer(session, session.tracking, None)
            else:
                self._send(session, None)

    def send_deferred(self) -> None:
        """Sends the invalidations that a client's own request caused, which must follow its reply."""
        deferred, self._deferred = self._deferred, []
        for session, mode, keys in deferred:
            session.has_deferred_pushes = False
            if session.id in self._sessions:  # even if the client has since turned tracking off
                self._send(session, keys, session.tracking or mode)

    def flush_invalidations(self) -> None:
        """Sends all queued invalidations: those that follow a reply, and those for BCAST prefixes."""
        self.send_deferred()
        changed, self._changed = self._changed, {}
        for prefix in sorted(changed):
            self._broadcast(changed[prefix], self._prefix_clients.get(prefix, {}))

    def _broadcast(self, changed: dict[bytes, Session | None], clients: dict[int, Session]) -> None:
        keys = sorted(changed)
        for _, session in sorted(clients.items()):
            own = session.tracking is not None and session.tracking.ignores_own
            invalidated: list[Reply] = [key for key in keys if not (own and changed[key] is session)]
            if invalidated:
                self._send(session, invalidated)

    def _send(self, session: Session, keys: Reply, mode: TrackingMode | None = None) -> None:
        """Sends an invalidation to the client or its redirect target, as a push or a RESP2 message."""
        mode = mode or session.tracking
        redirect = mode.redirect if mode is not None else 0
        to = self._sessions.get(redirect) if redirect else session
        if to is None:
            if mode is not None:
                mode.is_broken = True
            if session.protocol == 3:
                session.deliver(Push([b"tracking-redir-broken", redirect]))
        elif to.protocol == 3:
            self.deliver(to, Push([b"invalidate", keys]))
        elif redirect and to.kind is Kind.PUBSUB:
            self.deliver(to, Push([b"message", CHANNEL, keys]))


def _prefixes(session: Session) -> tuple[bytes, ...]:
    mode = session.tracking
    return mode.prefixes if mode is not None and mode.broadcasts else ()
