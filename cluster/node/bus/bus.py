"""The bus: what carries the core's messages to other nodes and back.

A frame of up to 1400 bytes is one datagram. A larger or a reliable one goes over a TCP link, opened when
there is something to send and closed when it has been idle for a while. Links carry one direction only: an
answer goes over a link of its own.

With a `cluster-secret` only who knows it is heard, and all frames are sealed. The key for datagrams to a peer
comes with a link to it, or from it. Where there is none, the frame of a datagram goes by the link that is to
bring one; the receiver takes it as a datagram and answers by one. With `tls-cluster` links are TLS links
between holders of certificates, who need no secret besides; datagrams are sealed in the same way.

Nothing on the bus is trusted to arrive: a frame that a full queue or a broken link drops is one that gossip
repeats. Anyone can send anything to an open port, so that what does not parse is counted, logged at most once
a second, and dropped.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.links import BusStats, IncomingLink, OutgoingLink
from starling.cluster.node.log import Log, Throttle
from starling.cluster.node.world import DatagramPort, Listener, World
from starling.cluster.server.host import BusLink
from starling.protocol.gossip.codec import (
    DATAGRAM_BYTES_MAX,
    MAGIC,
    MalformedFrame,
    decode,
    encode,
    encoded_bytes,
)
from starling.protocol.gossip.envelope import (
    DATAGRAM_FALLBACK,
    ENCRYPTED_DATAGRAM,
    KEY_ID_END,
    UNKNOWN_KEY,
    AuthenticationFailed,
)
from starling.protocol.gossip.messages import Message, UnknownMessage

if TYPE_CHECKING:
    from starling.cluster.node.bus.keyring import KeyRing

LINK_IDLE_MS = 15_000
LINK_STALL_MS = 2000
"""TCP waits ever longer before it sends again what a cut has swallowed; a new link knows of no cut."""

GREETING_MS = 5000
"""A link on which the two have not said what must be said first by then is ended."""

LINKS_MAX = 1024
STRANGERS_MAX = 256
"""Links whose openers have not shown yet who they are. One more ends the oldest: a member needs a moment."""

NOTICES_MAX = 10
"""How many senders are told in a second that their key is not known here. Who is not will try a link."""

ESTRANGED_MAX = 64
ESTRANGED_MS = 300_000
"""Of so many nodes the log says within this time, once each, that they have other secrets."""

Receive = Callable[[Address, Message], None]


class Bus:
    """Opened once the core is there; `receive` gets every message that parses."""

    def __init__(self, world: World, log: Log, receive: Receive) -> None:
        self.stats = BusStats()
        self.port = 0
        self.sendbuf_limit = 0
        """cluster-link-sendbuf-limit; 0 is none."""
        self.keyring: KeyRing | None = None
        """None without a secret."""
        self.now_ms = world.now_ms
        self._world = world
        self._receive = receive
        self._log = log
        self._complain = Throttle(log, world.now_ms)
        self._by_tls = False
        self._listeners: dict[str, Listener] = {}
        self._datagrams: dict[str, DatagramPort] = {}
        self._outgoing: dict[Address, OutgoingLink] = {}
        # A dict for its order: what is closed in another one each time has another history each time.
        self._incoming: dict[IncomingLink, None] = {}
        self._strangers: dict[IncomingLink, None] = {}
        self._estranged: set[tuple[str, int]] = set()
        self._estranged_ms = world.now_ms()
        self._notices = 0

    @property
    def links(self) -> int:
        """TCP links open now, both ways."""
        return len(self._links())

    def describe(self) -> list[BusLink]:
        """The TCP links open now, of which it is known whose they are."""
        found = [BusLink(True, to.host, to.port, *link.state()) for to, link in self._outgoing.items()]
        return found + [
            BusLink(False, link.source.host, link.source.port, *link.state(), link.sender)
            for link in self._incoming
            if link.source is not None
        ]

    def trust(self, words: tuple[str, ...], *, by_tls: bool) -> None:
        """Seals what is sent by the first of these, and hears who knows any of them; with none all are heard
        who have none. `by_tls`: they must come by TLS, and show a certificate. Raises OSError.

        Links by another one than the first end when all is sent, so that nothing goes by one that the others
        are about to give up.
        """
        if by_tls != self._by_tls:
            self._by_tls = by_tls
            for host, listener in list(self._listeners.items()):
                listener.close()
                self._listeners[host] = self._listen(host)
            for each in self._links():
                each.abort()
        secrets = tuple(word.encode(errors="surrogateescape") for word in words)
        if by_tls and not secrets:
            secrets = (b"",)
        if not secrets:
            self.keyring = None
        elif self.keyring is None:
            from starling.cluster.node.bus.keyring import KeyRing

            self.keyring = KeyRing(self._world.secret)
        if self.keyring is not None:
            self.keyring.trust(secrets)
        believed = secrets or (None,)
        for link in [link for link in self._outgoing.values() if link.secret != believed[0]]:
            link.close()
        for heard in [link for link in self._incoming if link.secret not in believed]:
            heard.abort()
        self._estranged.clear()

    def authenticate_anew(self) -> None:
        """Has every peer show its certificate again. Keys for datagrams last for ever otherwise, and so would
        the voice of a node whose authority is trusted no more."""
        for link in self._links():
            link.abort()
        if self.keyring is not None:
            self.keyring.forget_keys()

    def close_links(self, host: str, port: int, *, to: bool, from_: bool) -> None:
        """Ends the TCP links to a node, and from it."""
        ended: list[OutgoingLink | IncomingLink] = []
        if to:
            ended += [link for peer, link in self._outgoing.items() if peer[:2] == (host, port)]
        if from_:
            ended += [link for link in self._incoming if link.source and link.source[:2] == (host, port)]
        for link in ended:
            link.abort()

    def _links(self) -> list[OutgoingLink | IncomingLink]:
        return [*self._outgoing.values(), *self._incoming, *self._strangers]

    def open(self, addresses: tuple[str, ...], port: int) -> None:
        """Listens on every address of `bind`, for datagrams too; one that begins with a minus may be missing.

        Raises OSError, with nothing left open.
        """
        self.port = port
        for address in addresses:
            try:
                self._open_on(address.removeprefix("-"), port)
            except OSError:
                if not address.startswith("-"):
                    self.close()
                    raise

    def _open_on(self, host: str, port: int) -> None:
        self._listeners[host] = self._listen(host)
        self._datagrams[host] = self._world.datagram(host, port, self._datagram)

    def _listen(self, host: str) -> Listener:
        return self._world.listen(host, self.port, self._accept, tls="members" if self._by_tls else None)

    def close(self) -> None:
        """Stops listening and drops every link."""
        for listener in self._listeners.values():
            listener.close()
        for datagrams in self._datagrams.values():
            datagrams.close()
        for link in self._links():
            link.abort()
        self._listeners.clear()
        self._datagrams.clear()

    def send(self, to: Address, message: Message, *, reliable: bool = False) -> None:
        """Sends, or drops where there is no way; never raises."""
        frame = encode(message)
        self.stats.kind_bytes_sent[message.kind] += len(frame)
        datagrams = None
        if len(frame) <= DATAGRAM_BYTES_MAX and not reliable:
            datagrams = self._port_towards(to.host)
        if datagrams is None:
            self._link_to(to).send(frame)
            return
        data = frame if self.keyring is None else self.keyring.seal(to[:2], frame)
        if data is None:
            self._send_for_key(to, frame)
        else:
            self._send_datagram(datagrams, data, to)

    def _send_datagram(self, datagrams: DatagramPort, data: bytes, to: Address) -> None:
        self.stats.datagrams_sent += 1
        self.stats.bytes_sent += len(data)
        datagrams.send(data, to.host, to.port)

    def _send_for_key(self, to: Address, frame: bytes) -> None:
        """By a link that brings a key for datagrams; one that is there already has brought all that it
        will."""
        link = self._outgoing.get(to)
        if link is not None and link.is_ready:
            link.close()
        self._link_to(to).send(frame, DATAGRAM_FALLBACK)

    def _port_towards(self, host: str) -> DatagramPort | None:
        """Where datagrams to a host leave: a socket that is bound to one network's address may not send to
        another, or not be answered."""
        ports = {ours: port for ours, port in self._datagrams.items() if (":" in ours) == (":" in host)}
        if len(ports) > 1:
            return ports.get(self._world.address_towards(host))
        return next(iter(ports.values()), None)

    def tick(self) -> None:
        """Once a second or so: ends links that are idle, or stand still at their beginning."""
        now_ms = self.now_ms()
        for link in self._links():
            if now_ms - link.used_ms > LINK_IDLE_MS:
                link.close()
            elif not link.is_ready and now_ms - link.opened_ms > GREETING_MS:
                link.abort()
        self._notices = 0
        if now_ms - self._estranged_ms > ESTRANGED_MS:
            self._estranged_ms = now_ms
            self._estranged.clear()

    def _link_to(self, to: Address) -> OutgoingLink:
        link = self._outgoing.get(to)
        if link is None:
            link = self._outgoing[to] = OutgoingLink(self, to)
            self._world.connect(
                to.host,
                to.port,
                link,
                timeout_ms=LINK_STALL_MS,
                stall_ms=LINK_STALL_MS,
                by_tls=self._by_tls,
            )
        return link

    def _accept(self) -> IncomingLink:
        link = IncomingLink(self)
        self._strangers[link] = None
        if len(self._strangers) > STRANGERS_MAX:
            oldest = next(iter(self._strangers))
            del self._strangers[oldest]
            oldest.abort()
        return link

    def greeted(self, link: IncomingLink) -> None:
        del self._strangers[link]
        if len(self._incoming) < LINKS_MAX:
            self._incoming[link] = None
        else:
            link.abort()

    def ended(self, link: OutgoingLink | IncomingLink) -> None:
        if isinstance(link, OutgoingLink):
            self._outgoing.pop(link.to, None)
        else:
            self._incoming.pop(link, None)
            self._strangers.pop(link, None)

    def _datagram(self, data: bytes, host: str, port: int) -> None:
        self.stats.datagrams_received += 1
        self.stats.bytes_received += len(data)
        frame = data if self.keyring is None else self._opened(self.keyring, data, host, port)
        if frame is None:
            return
        source = Address(host, port)
        try:
            message = decode(frame)
        except MalformedFrame as error:
            if frame[: len(ENCRYPTED_DATAGRAM)] == ENCRYPTED_DATAGRAM:
                self.estranged(source)
            else:
                self.broken(source, error)
        else:
            self.received(source, message)

    def _opened(self, keyring: KeyRing, data: bytes, host: str, port: int) -> bytes | None:
        """The frame in a sealed datagram; None where it has none that we believe."""
        start = data[: len(ENCRYPTED_DATAGRAM)]
        if start == ENCRYPTED_DATAGRAM:
            keys = keyring.find(data)
            frame = keys.open(data) if keys is not None else None
            if frame is not None:
                return frame
            if keys is None and len(data) > KEY_ID_END:
                self._notify(Address(host, port), data)
        elif start == UNKNOWN_KEY:
            lost = keyring.forgotten(data)
            if lost is not None:
                self._send_for_key(Address(*lost[0]), lost[1])
                return None
        elif start == MAGIC:
            self.estranged(Address(host, port))
            return None
        self.stats.forged += 1
        return None

    def _notify(self, source: Address, data: bytes) -> None:
        """Tells the sender that we do not know its key (any more). Only who has seen its datagram can say so,
        and nobody is sent more than has come from there."""
        if self._notices >= NOTICES_MAX:
            return
        self._notices += 1
        datagrams = self._port_towards(source.host)
        if datagrams is not None:
            self._send_datagram(datagrams, UNKNOWN_KEY + data[len(ENCRYPTED_DATAGRAM) : KEY_ID_END], source)

    def received(self, source: Address, message: Message) -> None:
        self.stats.kind_bytes_received[message.kind] += encoded_bytes(message)
        if isinstance(message, UnknownMessage):
            self.stats.frames_skipped += 1
        else:
            self._receive(source, message)

    def broken(self, source: Address, error: MalformedFrame) -> None:
        if isinstance(error, AuthenticationFailed):
            self.stats.forged += 1
        else:
            self.stats.corrupt += 1
        self._complain("warning", f"Bad frame on the cluster bus from {source.host}:{source.port}: {error}")

    def untrusted(self, reason: str, to: Address | None = None) -> None:
        """A TLS link came to nothing, since one end did not like the other's certificate, say."""
        self.stats.forged += 1
        what = "Error accepting cluster node connection"
        if to is not None:
            what = f"Connection with the node at cluster bus {to.host}:{to.port} failed"
        self._complain("warning", f"{what}: {reason}")

    def estranged(self, source: Address) -> None:
        self.stats.forged += 1
        if source[:2] in self._estranged or len(self._estranged) >= ESTRANGED_MAX:
            return
        self._estranged.add(source[:2])
        what = "a cluster-secret or tls-cluster, and this node has neither"
        if self.keyring is not None:
            what = "another cluster-secret or tls-cluster than this node, or none"
        self._log(
            "warning",
            f"The node at cluster bus {source.host}:{source.port} has {what}: neither hears the other. Give "
            "all nodes of the cluster the same cluster-secret and tls-cluster.",
        )
