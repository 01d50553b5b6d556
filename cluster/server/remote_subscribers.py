"""The subscriptions that the members report to this node, for PUBLISH counts and keyspace notifications.

Each member reports on a stream of its own (cluster/node/standalone/routing/subscription_links.py). The
notifications that its clients of standalone-port listen to go back on that stream. This node reports to
itself too, so those clients get every notification in one way, and only from the key's primary.
"""

from __future__ import annotations

from itertools import batched
from typing import TYPE_CHECKING, Final

from starling.cluster.session.keyspace_events import channels_of
from starling.cluster.session.pubsub import Matcher
from starling.cluster.session.session import Kind, Session
from starling.protocol.glob import matcher
from starling.protocol.resp.types import Push
from starling.protocol.spread import HOME_SLOT

if TYPE_CHECKING:
    from starling.cluster.server.server import Server

SUBSCRIPTIONS: Final = b"(subscriptions)"
"""Followed by the member's id, and by flags, a name and its number of subscribers for each change. The reply
is this node's rank.
"""
PATTERN, LISTENED = b"P", b"L"
"""The flags. LISTENED means that a client of standalone-port may get keyspace notifications by this name."""

NO_KEYS, SPREAD_KEYS, HOME_KEYS = range(3)
"""The ranks of nodes: which keys each can have notifications for. A rank includes the lower ones."""


class _Table:
    """A number for each stream that has reported a channel or pattern."""

    def __init__(self) -> None:
        self._channels: dict[bytes, dict[Session, int]] = {}
        self._patterns: dict[bytes, dict[Session, int]] = {}
        self._matchers: dict[bytes, Matcher] = {}

    def __bool__(self) -> bool:
        return bool(self._channels or self._patterns)

    def set(self, stream: Session, name: bytes, number: int, *, is_pattern: bool) -> None:
        table = self._patterns if is_pattern else self._channels
        if number:
            table.setdefault(name, {})[stream] = number
            if is_pattern and name not in self._matchers:
                self._matchers[name] = matcher(name)
        elif name in table and table[name].pop(stream, 0) and not table[name]:
            del table[name]
            if is_pattern:
                del self._matchers[name]

    def forget(self, stream: Session) -> None:
        for table in (self._channels, self._patterns):
            for name in [name for name, numbers in table.items() if stream in numbers]:
                self.set(stream, name, 0, is_pattern=table is self._patterns)

    def matching(self, channel: bytes) -> list[dict[Session, int]]:
        found = [self._patterns[name] for name, matches in self._matchers.items() if matches(channel)]
        if channel in self._channels:
            found.append(self._channels[channel])
        return found


class RemoteSubscribers:
    """It hooks into PUBLISH and the notifications only while it has work, so they cost no more otherwise."""

    def __init__(self, server: Server) -> None:
        self._server = server
        self._streams: dict[bytes, Session] = {}
        self._counts, self._listeners = _Table(), _Table()
        self._has_routed = False

    def report(self, stream: Session, node_id: bytes, changes: list[bytes]) -> int:
        """Applies a SUBSCRIPTIONS message, and returns its reply."""
        core = self._server.core
        assert core is not None
        if (earlier := self._streams.get(node_id)) is not stream:
            if earlier is not None:
                self.forget(earlier)
                earlier.close()
            self._streams[node_id] = stream
            stream.kind = Kind.PUBSUB  # Its output buffer limit bounds what a slow member makes us keep.
        is_own = node_id == core.me.node_id.encode()
        for flags, name, count in batched(changes, 3, strict=True):
            self._counts.set(stream, name, 0 if is_own else int(count), is_pattern=PATTERN in flags)
            self._listeners.set(stream, name, LISTENED in flags, is_pattern=PATTERN in flags)
        self._update_hooks()
        return HOME_KEYS if core.serving[HOME_SLOT] else SPREAD_KEYS if 1 in core.serving else NO_KEYS

    def forget(self, stream: Session) -> None:
        for node_id in [node_id for node_id, each in self._streams.items() if each is stream]:
            del self._streams[node_id]
            self._counts.forget(stream)
            self._listeners.forget(stream)
            self._update_hooks()

    def expect_routed(self) -> None:
        """Keeps this node's notifications from its routed clients, even before it has reported them."""
        self._has_routed = True
        self._update_hooks()

    def _update_hooks(self) -> None:
        self._server.pubsub.count_remote = self._count if self._counts else None
        self._server.events.divert = self._notify if self._listeners or self._has_routed else None

    def _count(self, channel: bytes) -> int:
        return sum([sum(numbers.values()) for numbers in self._counts.matching(channel)])

    def _notify(self, database: int, event: bytes, key: bytes) -> None:
        pubsub = self._server.pubsub
        for channel, message in channels_of(self._server.events.wanted, database, event, key):
            pubsub.publish_event(channel, message, to_routed=False)
            streams = {stream: None for numbers in self._listeners.matching(channel) for stream in numbers}
            if streams and self._is_original(database, event, key):
                for stream in streams:
                    stream.deliver(Push([channel, message]))

    def _is_original(self, database: int, event: bytes, key: bytes) -> bool:
        """False for what one server would not have: replayed writes, and the work of moving a slot."""
        server, core = self._server, self._server.core
        assert core is not None
        if server.replication.primary is not None or server.loading:
            return False
        slot = server.spread.slot(database, key)
        if slot not in core.importing and slot not in core.migrating:
            return core.owners[slot] is core.me
        client = server.tracking.served()
        is_copy = client is not None and client.last_command == "restore-asking"
        return not (is_copy or (event == b"del" and key in server.in_transfer))
