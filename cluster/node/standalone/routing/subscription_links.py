"""Reports this node's subscriptions to every member, and receives keyspace notifications in return.

cluster/server/remote_subscribers.py is the other end. A link goes to replicas and spares too, so that it is
already there when one of them gets slots. A *listener* is a routed client that can get notifications. It is
disconnected if a node that may have had some for it has no link, however briefly.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterable
from typing import Any, Final

from starling.cluster.core.peers import Peer
from starling.cluster.engine.routed import routes_clients
from starling.cluster.node.standalone.routing.tunnels import Tunnels
from starling.cluster.node.standalone.tunnel import Tunnel
from starling.cluster.node.world import Link, Timer
from starling.cluster.server import remote_subscribers as remote
from starling.cluster.server.remote_subscribers import HOME_KEYS, NO_KEYS, SPREAD_KEYS
from starling.cluster.session.keyspace_events import may_be_notification
from starling.cluster.session.session import Session
from starling.protocol.gossip.capabilities import GROWTH
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.reader import ReplyReader
from starling.protocol.spread import HOME_SLOT

Name = tuple[bytes, bool]
"""A channel or pattern, and whether it is a pattern."""

_CHECK_MS: Final = 100
_REPORT_BYTES: Final = 1 << 15
_NAME_BYTES: Final = 32
_NOT_UPGRADED: Final = b"ERR Keyspace notifications need a newer release than 2.0 on %b"
_NO_LINK: Final = b"MASTERDOWN The keyspace notifications of %b do not reach this node"


def _rank(peer: Peer) -> int:
    return HOME_KEYS if peer.owned >> HOME_SLOT & 1 else SPREAD_KEYS if peer.owned else NO_KEYS


class _NoClient:
    """Stands in for the client of a stream that the node opens for itself."""

    peer_address = local_address = ("127.0.0.1", 0)

    def is_closing(self) -> bool:
        return False


class MemberLink:
    """The handler of the stream to one member. One report is under way at a time, so that a slow member
    gets only the latest count of each name.
    """

    def __init__(self, links: SubscriptionLinks, peer: Peer, tunnel: Tunnel, names: Iterable[Name]) -> None:
        self._links, self.peer = links, peer
        self._reader = ReplyReader()
        self._unsent = OrderedDict.fromkeys(names)
        self.queued, self.reported, self._sending = len(self._unsent), 0, 0
        """How many names have been queued, how many of those are acknowledged, and how many await that."""
        self.sent_ms: int | None = None
        """When the unacknowledged report was sent."""
        self._initial, self.is_established = self.queued, False
        self.rank = NO_KEYS
        """The highest rank whose notifications may still be on their way."""
        client: Any = _NoClient()
        self.stream = tunnel.open(client, self, by_tls=False)

    def add(self, names: Iterable[Name]) -> None:
        before = len(self._unsent)
        self._unsent.update(dict.fromkeys(names))
        self.queued += len(self._unsent) - before

    def send(self) -> None:
        """A report without names shows, by its reply, that all notifications of an earlier rank are here."""
        self.rank = max(self.rank, _rank(self.peer))
        is_due = self._unsent or not self.is_established or self.rank > _rank(self.peer)
        if self.sent_ms is not None or not is_due:
            return
        tunnels, size_bytes = self._links.tunnels, 0
        argv = [remote.SUBSCRIPTIONS, tunnels.core.me.node_id.encode()]
        while self._unsent and size_bytes < _REPORT_BYTES:
            name = self._unsent.popitem(last=False)[0]
            argv += self._links.describe(name)
            size_bytes += _NAME_BYTES + len(name[0])
            self._sending += 1
        self.sent_ms = tunnels.world.now_ms()
        self.stream.write(encode_command(argv))

    def connected(self, _link: Link) -> None:
        """The stream has kept the first report."""

    def received(self, data: bytes) -> None:
        self._reader.feed(data)
        for reply in self._reader.replies():
            match reply:
                case [bytes(channel), bytes(message)]:
                    self.rank = self.rank or SPREAD_KEYS
                    self._links.tunnels.server.pubsub.publish_event(channel, message, to_routed=True)
                case int(rank):
                    self._acknowledged(rank)
                case _:
                    self.stream.abort()
                    return

    def _acknowledged(self, rank: int) -> None:
        self.reported += self._sending
        self.sent_ms, self._sending, self.rank = None, 0, max(rank, _rank(self.peer))
        if not self.is_established:
            self._links.disconnect(rank, spares_unconfirmed=True)
            self.is_established = self.reported >= self._initial
        if self._unsent:
            self.send()

    def closed(self, _reason: str) -> None:
        self._links.closed(self)


class SubscriptionLinks:
    """A node without subscribers opens no link. `need_key` is called before one is opened."""

    def __init__(self, tunnels: Tunnels, need_key: Callable[[], None]) -> None:
        self.tunnels, self._need_key = tunnels, need_key
        self._server, self._core, self._pubsub = tunnels.server, tunnels.core, tunnels.server.pubsub
        self.links: dict[str, MemberLink] = {}
        self._changed: dict[Name, None] = {}
        self._listened: dict[Name, int] = {}
        """With the lowest_rank() of each, which holds for the settings in `_ranked_for`."""
        self._ranked_for: object = None
        self._swept_rank = NO_KEYS
        """No confirmed listener needs a node of this rank. It spares each report a pass over all names."""
        self.unconfirmed: dict[Session, set[Name]] = {}
        """The new subscriptions whose clients still wait for their replies."""
        self._timer: Timer | None = None

    def tick(self) -> None:
        """Routed clients can outlast the shards, and cluster clients subscribe without one address too."""
        is_on = self._server.is_sharded and routes_clients(self._core)
        if not is_on and self._pubsub.on_change is not None:
            is_on = any(each.origin.router is not None for each in self._pubsub.subscribers())
        if is_on:
            self.start()
            self.update()
        elif self._pubsub.on_change is not None:
            self._pubsub.on_change = None
            self._changed.clear()
            self._listened.clear()
            while self.links:
                self.links.popitem()[1].stream.abort()

    def start(self) -> None:
        if self._pubsub.on_change is None:
            self._pubsub.on_change = self._note_change

    def _note_change(self, name: Name) -> None:
        if not self._changed:
            self.tunnels.world.call_soon(self.update)
        self._changed[name] = None

    def update(self) -> None:
        """Opens the missing links, sends the changes, and disconnects the listeners that lack a link."""
        if self._pubsub.on_change is None:
            return
        changed, self._changed = self._changed, {}
        for name in changed:
            self._swept_rank = NO_KEYS
            if may_be_notification(*name) and self._routed(name):
                self._listened[name] = self.lowest_rank(name)
            else:
                self._listened.pop(name, None)
        for link in self.links.values():
            link.add(changed)
        is_opening = self._pubsub.has_subscribers() and not self._open_links()
        for link in self.links.values():
            link.send()
        if self._listened:
            self.disconnect(max(map(_rank, self._unheard()), default=NO_KEYS), spares_unconfirmed=True)
        if (is_opening or self._listened) and self._timer is None:
            self._timer = self.tunnels.world.call_at(self.tunnels.world.now_ms() + _CHECK_MS, self._check)

    def _check(self) -> None:
        self._timer = None
        self.update()

    def _open_links(self) -> bool:
        """Returns whether every member that can have a link has one."""
        is_complete, pubsub = True, self._pubsub
        for peer in self.reachable():
            if peer.node_id in self.links:
                continue
            self._need_key()
            tunnel = self.tunnels.to(peer.node_id, by_tls=False)
            if isinstance(tunnel, bytes):
                is_complete = False
                continue
            names = [(each, False) for each in pubsub.channels] + [(each, True) for each in pubsub.patterns]
            self.links[peer.node_id] = MemberLink(self, peer, tunnel, names)
        return is_complete

    def reachable(self) -> list[Peer]:
        others = self._core.members.others
        return [self._core.me, *(each for each in others if each.supports(GROWTH) and not each.seems_down())]

    def describe(self, name: Name) -> list[bytes]:
        flags = remote.PATTERN * name[1] + remote.LISTENED * (name in self._listened)
        return [flags, name[0], b"%d" % len(self._pubsub.sessions_of(*name))]

    def closed(self, link: MemberLink) -> None:
        if self.links.get(link.peer.node_id) is link:
            del self.links[link.peer.node_id]
            if link.is_established:
                self.disconnect(max(link.rank, _rank(link.peer)), spares_unconfirmed=False)

    # Listeners

    def _routed(self, name: Name) -> bool:
        return any(each.origin.router is not None for each in self._pubsub.sessions_of(*name))

    def lowest_rank(self, name: Name) -> int:
        """Returns the lowest rank that has enabled notifications for a name, or NO_KEYS if none has."""
        databases = self._server.events.databases_for(*name)
        return SPREAD_KEYS if any(map(self._server.is_spread, databases)) else HOME_KEYS * bool(databases)

    def sources(self, rank: int) -> list[Peer]:
        """Returns the primaries of at least this rank. One that is marked FAIL accepts no writes."""
        return [
            each for each in self._core.members.primaries if _rank(each) >= rank and not each.fail_holds()
        ]

    def _unheard(self) -> list[Peer]:
        links = self.links
        return [
            each
            for each in self.sources(SPREAD_KEYS)
            if each.node_id not in links or not links[each.node_id].is_established
        ]

    def obstacle(self, peer: Peer) -> bytes:
        is_old = peer is not self._core.me and peer.capabilities is not None and not peer.supports(GROWTH)
        return (_NOT_UPGRADED if is_old else _NO_LINK) % peer.client_address.encode()

    def confirm(self, session: Session) -> None:
        self.unconfirmed.pop(session, None)
        self._swept_rank = NO_KEYS

    def disconnect(self, rank: int, *, spares_unconfirmed: bool) -> None:
        """Closes the listeners that may have missed notifications from a node of this rank."""
        if (settings := (self._server.events.wanted, self._server.spread)) != self._ranked_for:
            self._ranked_for, self._swept_rank = settings, NO_KEYS
            self._listened = {name: self.lowest_rank(name) for name in self._listened}
        if not rank or (spares_unconfirmed and rank <= self._swept_rank):
            return
        self._swept_rank = max(rank, self._swept_rank)
        names = [name for name, lowest in self._listened.items() if 0 < lowest <= rank]
        sessions = {
            each: None
            for name in names
            for each in self._pubsub.sessions_of(*name)
            if each.origin.router is not None
            and not (spares_unconfirmed and name in self.unconfirmed.get(each, ()))
        }
        self._server.publications.disconnect(list(sessions))
