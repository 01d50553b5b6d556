"""Pub/sub subscriptions to channels, patterns and shard channels, and message delivery to this node's
clients.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator

from starling.cluster.session.session import Kind, Session
from starling.cluster.session.sparse_dicts import shrink_sparse
from starling.protocol.glob import matcher
from starling.protocol.resp.types import Push

Matcher = Callable[[bytes], bool]


class PubSub:
    """The subscriptions of one node's clients.

    A message for a client whose own request has caused it is kept in `deferred` until the reply has been
    sent. It could otherwise land inside the reply of EXEC. The `awaits_reply` callback identifies such a
    client.
    """

    def __init__(self) -> None:
        self.awaits_reply: Callable[[Session], bool] = lambda _session: False
        self.deferred: list[tuple[Session, Push]] = []
        self.on_change: Callable[[tuple[bytes, bool]], None] | None = None
        """Gets each name whose subscribers have changed, and whether it is a pattern."""
        self.count_remote: Callable[[bytes], int] | None = None
        """Counts the receivers of a channel on the other nodes, if they have any subscribers."""
        self._channels: dict[bytes, dict[Session, None]] = {}
        self._shard_channels: dict[bytes, dict[Session, None]] = {}
        self._patterns: dict[bytes, tuple[Matcher, dict[Session, None]]] = {}

    @property
    def channels(self) -> Iterator[bytes]:
        """The channels that have at least one subscriber."""
        return iter(self._channels)

    @property
    def shard_channels(self) -> Iterator[bytes]:
        """The shard channels that have at least one subscriber."""
        return iter(self._shard_channels)

    @property
    def channel_count(self) -> int:
        """The number of channels that have at least one subscriber."""
        return len(self._channels)

    @property
    def shard_channel_count(self) -> int:
        """The number of shard channels that have at least one subscriber."""
        return len(self._shard_channels)

    @property
    def patterns(self) -> Iterator[bytes]:
        """The patterns that have at least one subscriber."""
        return iter(self._patterns)

    @property
    def pattern_count(self) -> int:
        """The number of patterns that have at least one subscriber."""
        return len(self._patterns)

    def has_subscribers(self) -> bool:
        """Whether publish() could reach anyone."""
        return bool(self._channels) or bool(self._patterns)

    def subscribers(self) -> list[Session]:
        """Returns the clients that publish() could reach."""
        groups = [*self._channels.values(), *[sessions for _, sessions in self._patterns.values()]]
        return list({session: None for sessions in groups for session in sessions})

    def sessions_of(self, name: bytes, is_pattern: bool) -> Collection[Session]:
        """Returns the subscribers of a channel or pattern."""
        if is_pattern:
            return self._patterns[name][1] if name in self._patterns else ()
        return self._channels.get(name, ())

    def listeners(self, channel: bytes) -> int:
        """Returns the number of the channel's subscribers, not counting pattern subscribers."""
        return len(self._channels.get(channel, ()))

    def shard_listeners(self, channel: bytes) -> int:
        """Returns the number of the shard channel's subscribers."""
        return len(self._shard_channels.get(channel, ()))

    # Subscribing

    def subscribe(self, session: Session, channel: bytes) -> None:
        session.channels.add(channel)
        _join(self._channels, channel, session)
        if self.on_change is not None:
            self.on_change((channel, False))

    def subscribe_shard(self, session: Session, channel: bytes) -> None:
        session.shard_channels.add(channel)
        _join(self._shard_channels, channel, session)

    def subscribe_pattern(self, session: Session, pattern: bytes) -> None:
        session.patterns.add(pattern)
        if pattern not in self._patterns:
            self._patterns[pattern] = (matcher(pattern), {})
        self._patterns[pattern][1][session] = None
        _update_kind(session)
        if self.on_change is not None:
            self.on_change((pattern, True))

    def unsubscribe(self, session: Session, channel: bytes) -> None:
        session.channels.discard(channel)
        _leave(self._channels, channel, session)
        if self.on_change is not None:
            self.on_change((channel, False))

    def unsubscribe_shard(self, session: Session, channel: bytes) -> None:
        session.shard_channels.discard(channel)
        _leave(self._shard_channels, channel, session)

    def unsubscribe_pattern(self, session: Session, pattern: bytes) -> None:
        if pattern in session.patterns:
            session.patterns.discard(pattern)
            sessions = self._patterns[pattern][1]
            del sessions[session]
            if not sessions:
                del self._patterns[pattern]
            if self.on_change is not None:
                self.on_change((pattern, True))
        _update_kind(session)

    def forget(self, session: Session) -> None:
        """Drops all of a client's subscriptions."""
        if not (session.channels or session.shard_channels or session.patterns):
            return
        for channel in list(session.channels):
            self.unsubscribe(session, channel)
        for channel in list(session.shard_channels):
            self.unsubscribe_shard(session, channel)
        for pattern in list(session.patterns):
            self.unsubscribe_pattern(session, pattern)

    def drop_shard_channels(self, lost: Callable[[bytes], bool]) -> None:
        """Unsubscribes and notifies the subscribers of each shard channel for which `lost` is true."""
        for channel in list(filter(lost, self._shard_channels)):
            for session in list(self._shard_channels[channel]):
                self.unsubscribe_shard(session, channel)
                session.deliver(Push([b"sunsubscribe", channel, len(session.shard_channels)]))

    def free_unused_memory(self) -> None:
        shrink_sparse(self._channels, self._shard_channels, self._patterns)

    # Publishing

    def publish(self, channel: bytes, message: bytes) -> int:
        """Sends a message to channel and pattern subscribers, and returns the number of deliveries."""
        sessions = self._channels.get(channel)
        sent = 0 if sessions is None else self._deliver_all(sessions, [b"message", channel, message])
        if self._patterns:
            for pattern, (matches, sessions) in list(self._patterns.items()):
                if matches(channel):
                    sent += self._deliver_all(sessions, [b"pmessage", pattern, channel, message])
        return sent

    def publish_event(self, channel: bytes, message: bytes, *, to_routed: bool) -> None:
        """Like publish(), for either the routed clients of standalone-port or all others."""
        groups = [([b"message"], self._channels.get(channel, {}))]
        for pattern, (matches, sessions) in self._patterns.items():
            if matches(channel):
                groups.append(([b"pmessage", pattern], sessions))
        for head, sessions in groups:
            chosen = [each for each in sessions if (each.origin.router is not None) == to_routed]
            self._deliver_all(dict.fromkeys(chosen), [*head, channel, message])

    def publish_to_shard(self, channel: bytes, message: bytes) -> int:
        """Sends a message to the shard channel's subscribers. Returns their number."""
        sessions = self._shard_channels.get(channel)
        return 0 if sessions is None else self._deliver_all(sessions, [b"smessage", channel, message])

    def _deliver_all(self, sessions: dict[Session, None], parts: list[bytes]) -> int:
        # Iterate over a copy, because a delivery can disconnect a subscriber that reads too slowly.
        receivers, message = list(sessions), Push(parts)
        for session in receivers:
            self.deliver(session, message)
        return len(receivers)

    def deliver(self, session: Session, message: Push) -> None:
        """Sends a push message now, or after the reply that its receiver is waiting for."""
        if session.has_deferred_pushes or self.awaits_reply(session):
            self.deferred.append((session, message))
            session.has_deferred_pushes = True
        else:
            session.deliver(message)

    def send_deferred(self) -> None:
        """Sends the messages that were held back so that they follow their receivers' replies."""
        deferred, self.deferred = self.deferred, []
        for session, message in deferred:
            session.has_deferred_pushes = False
            session.deliver(message)


def _join(table: dict[bytes, dict[Session, None]], channel: bytes, session: Session) -> None:
    table.setdefault(channel, {})[session] = None
    _update_kind(session)


def _leave(table: dict[bytes, dict[Session, None]], channel: bytes, session: Session) -> None:
    sessions = table.get(channel)
    if sessions is not None:
        sessions.pop(session, None)
        if not sessions:
            del table[channel]
    _update_kind(session)


def _update_kind(session: Session) -> None:
    if session.kind in (Kind.NORMAL, Kind.PUBSUB):
        is_subscribed = session.channels or session.patterns or session.shard_channels
        session.kind = Kind.PUBSUB if is_subscribed else Kind.NORMAL
