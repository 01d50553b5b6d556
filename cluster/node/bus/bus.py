"""The cluster bus transport, which carries gossip and other cluster messages between nodes.

A frame of up to 1400 bytes is sent as one UDP datagram. A larger frame, or one marked reliable, goes over a
TCP link. Links are opened on demand and closed when idle. Each link carries frames in one direction, so a
response uses a separate link.

With `cluster-secret`, all frames are encrypted and authenticated, and only nodes that know the secret are
accepted. Two nodes agree on their datagram keys during the handshake of a link in either direction. If there
is no key yet, the frame is sent over the link that negotiates one; the receiver treats it as a datagram and
responds with a datagram. Without a secret, the nodes authenticate with their own keys, and `Admission`
decides whom to accept. With `tls-cluster`, either handshake runs inside mutual TLS.

The handshake also names both nodes, and a message for a member is encrypted for that member alone. Otherwise
whoever controls the network could redirect a vote, or any other answer, to a node for which it was not meant.

Delivery is never guaranteed: gossip repeats any frame that a full queue or a broken link drops. Anyone can
send data to an open port, so input that does not parse is counted, logged at most once a second, and dropped.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.node.bus.keyring"]

from collections.abc import Callable, Container

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.admission import Admission
from starling.cluster.node.bus.keyring import KeyRing
from starling.cluster.node.bus.links import BusStats, IncomingLink, OutgoingLink
from starling.cluster.node.runtime.log import Log, Throttle
from starling.cluster.node.world import DatagramPort, Endpoint, Link, Listener, World
from starling.cluster.server.host import BusLink
from starling.protocol.gossip.codec import (
    DATAGRAM_BYTES_MAX,
    FRAME_BYTES_MAX,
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
    PLAIN_LINK,
    UNKNOWN_KEY,
    AuthenticationFailed,
    identity_of,
    may_deliver,
)
from starling.protocol.gossip.messages import Message, Probe, Rumors, UnknownMessage

LINK_IDLE_MS = 15_000
LINK_STALL_MS = 2000
"""A TCP connection of the cluster bus is closed if sent data stays unacknowledged for this long. TCP backs
off exponentially during a partition, so a new connection recovers faster than the old one.
"""

HANDSHAKE_TIMEOUT_MS = 5000
"""A link is closed if its handshake has not completed within this time."""

REDIAL_MS = 1000
"""A link that has reached another node than a message's receiver is replaced once it is this old."""

LINKS_MAX = 1024
HANDSHAKING_LINKS_MAX = 256
"""The limit on incoming links that have not completed the handshake. Beyond it the oldest is closed, because
a real member completes the handshake quickly.
"""

HANDSHAKING_BYTES_MAX = 2 * FRAME_BYTES_MAX
"""While those links together hold more input than this, each is limited to HANDSHAKE_ALLOWANCE_BYTES."""
HANDSHAKE_ALLOWANCE_BYTES = 1 << 16

NOTICES_MAX = 10
"""The most "unknown key" notices sent per second. Such a notice answers a UDP datagram encrypted with a key
that this node does not have, for example after a restart, and makes the sender negotiate a new key. A sender
that gets no notice falls back to TCP.
"""

MISMATCHES_MAX = 64
MISMATCH_LOG_PERIOD_MS = 300_000
"""A warning that a peer has a different `cluster-secret` is logged once per peer within this period, for at
most MISMATCHES_MAX peers.
"""

_FOR_ANY_NODE = (Probe, Rumors)
"""The messages that may go to whichever node has a member's address now. They mean the same to every node,
and let a wiped or moved node find the sender.
"""

Receive = Callable[[Address, Message], None]


class Bus:
    """Sends and receives bus messages over UDP and TCP. `receive` gets each valid one and its source."""

    def __init__(
        self,
        world: World,
        log: Log,
        receive: Receive,
        on_refused: Callable[[Address], None] = lambda _: None,
        accept_relay: Callable[[], Endpoint | None] = lambda: None,
    ) -> None:
        self.stats = BusStats()
        self.port = 0
        self.sendbuf_limit = 0
        """The value of cluster-link-sendbuf-limit; 0 means no limit."""
        self.keyring = KeyRing(world.secret)
        self.admission: Admission | None = None
        """Without it, a bus that has no secret accepts no peer."""
        self.on_refused = on_refused
        """Called when nothing listens at the address to which a link was opened."""
        self._accept_relay = accept_relay
        """Returns the handler for a connection that will carry relayed clients, or None to refuse it."""
        self.now_ms = world.now_ms
        self._world = world
        self._receive = receive
        self._log = log
        self._log_throttled = Throttle(log, world.now_ms)
        self.by_tls = False
        self._node_id = ""
        self._listeners: dict[str, Listener] = {}
        self._datagrams: dict[str, DatagramPort] = {}
        self._outgoing: dict[Address, OutgoingLink] = {}
        # These dicts are ordered sets: closing links in varying order would make simulations irreproducible.
        self._incoming: dict[IncomingLink, None] = {}
        self._handshaking: dict[IncomingLink, None] = {}
        world.expendable.append(self._handshaking)
        self._mismatched: set[tuple[str, int]] = set()
        self._mismatched_since_ms = world.now_ms()
        self._notices = 0

    def describe(self) -> list[BusLink]:
        """Lists the open TCP links whose peer is known, for CLUSTER LINKS."""
        found = [_describe(link, to, is_ours=True) for to, link in self._outgoing.items()]
        return found + [
            _describe(link, link.source, is_ours=False, node_id=link.sender)
            for link in self._incoming
            if link.source is not None
        ]

    def link_count(self) -> int:
        """Returns the number of links that describe() lists."""
        count = len(self._outgoing)
        for link in self._incoming:
            count += link.source is not None
        return count

    def unsent_bytes(self) -> int:
        """Returns the size of all links' send buffers."""
        total = 0
        for link in self._outgoing.values():
            total += link.state()[1]
        return total

    def identify(self, node_id: str) -> None:
        """Sets the id that this node gives in handshakes. Links and keys of a former id are discarded."""
        if node_id != self._node_id:
            self._node_id = node_id
            self.keyring.identity = identity_of(node_id)
            self.reauthenticate()

    def set_admission(self, admission: Admission) -> None:
        self.admission = admission

    def set_sendbuf_limit(self, limit_bytes: int) -> None:
        self.sendbuf_limit = limit_bytes

    def set_secrets(self, secret_texts: tuple[str, ...], *, by_tls: bool) -> None:
        """Sets the cluster secrets. The first is used for sending, and peers may use any of them. With no
        secrets, `admission` decides. With `by_tls`, peers must connect over TLS and
        present a certificate. Raises OSError.

        Outgoing links that use another secret than the first are flushed and closed, so that nothing is sent
        under a secret that the other nodes are about to drop.
        """
        if by_tls != self.by_tls:
            self.by_tls = by_tls
            for host, listener in list(self._listeners.items()):
                listener.close()
                self._listeners[host] = self._listen(host)
            self.reauthenticate()
        secrets = tuple(text.encode(errors="surrogateescape") for text in secret_texts)
        if secrets == self.keyring.secrets:
            return
        self.keyring.set_secrets(secrets)
        for link in [link for link in self._outgoing.values() if link.secret not in secrets[:1]]:
            link.close()
        for incoming in (*self._incoming, *self._handshaking):
            if incoming.secret not in secrets:
                incoming.abort()
        self._mismatched.clear()

    def revoke(self, credentials: Container[bytes]) -> None:
        """Makes the peers with these credentials repeat their key exchange."""
        self.keyring.keep_keys(lambda each: each not in credentials)
        for link in self._links():
            if link.secret is not None and link.secret in credentials:
                link.abort()

    def refused(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        self.stats.unauthenticated += is_ours
        if self.admission is not None:
            self.admission.refused(peer, verdict, is_ours=is_ours)

    def reauthenticate(self) -> None:
        """Closes all bus connections and discards the UDP encryption keys, so that every peer must present
        its TLS certificate again. Those keys never expire, so a node whose CA is no longer trusted would
        otherwise stay accepted.
        """
        for link in self._links():
            link.abort()
        self.keyring.forget_keys()

    def close_links(self, host: str, port: int, *, to: bool, from_: bool) -> None:
        """Closes the TCP connections to the peer if `to` is set, and those from it if `from_` is set."""
        ended: list[OutgoingLink | IncomingLink] = []
        if to:
            ended += [link for peer, link in self._outgoing.items() if peer[:2] == (host, port)]
        if from_:
            ended += [link for link in self._incoming if link.source and link.source[:2] == (host, port)]
        for link in ended:
            link.abort()

    def _links(self) -> list[OutgoingLink | IncomingLink]:
        return [*self._outgoing.values(), *self._incoming, *self._handshaking]

    def open(self, addresses: tuple[str, ...], port: int) -> None:
        """Opens the TCP and UDP ports on every `bind` address. An address that starts with "-" is optional.
        Raises OSError after closing everything that it opened.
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
        return self._world.listen(host, self.port, self._accept, tls="members" if self.by_tls else None)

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

    def send(self, to: Address, message: Message, *, reliable: bool = False, receiver: str = "") -> None:
        """Sends a message or drops it, but never raises. `receiver` is the intended member's id, if any."""
        frame = encode(message)
        self.stats.kind_bytes_sent[message.kind] += len(frame)
        expected = identity_of(receiver)
        only = b"" if not expected or isinstance(message, _FOR_ANY_NODE) else expected
        datagrams = None
        if len(frame) <= DATAGRAM_BYTES_MAX and not reliable:
            datagrams = self._port_towards(to.host)
        if datagrams is None:
            self._link_to(to, only).send(frame, 0, only)
            return
        data = self.keyring.encrypt(to[:2], frame, expected, only=bool(only))
        if data is None:
            self._send_for_key(to, frame, only)
        else:
            self._send_datagram(datagrams, data, to)

    def _send_datagram(self, datagrams: DatagramPort, data: bytes, to: Address) -> None:
        self.stats.datagrams_sent += 1
        self.stats.bytes_sent += len(data)
        datagrams.send(data, to.host, to.port)

    def _send_for_key(self, to: Address, frame: bytes, receiver: bytes) -> None:
        """Sends a message over TCP because there is no key yet to encrypt it for UDP.

        Only the handshake of a new TCP connection negotiates a UDP key. Any established connection to the
        peer is therefore closed and replaced. A node has no UDP key for itself, and keeps that connection.
        """
        link = self._link_to(to, receiver)
        if link.is_ready and may_deliver(receiver, link.identity) and not self.keyring.is_me(link.identity):
            link.close()
        self._link_to(to, receiver).send(frame, DATAGRAM_FALLBACK, receiver)

    def _port_towards(self, host: str) -> DatagramPort | None:
        """Chooses the UDP socket for sending to a host. A socket bound to an address in one network may be
        unable to reach another network, or to receive responses from it.
        """
        found = None
        for local, port in self._datagrams.items():
            if (":" in local) == (":" in host):
                if found is not None:
                    return self._datagrams.get(self._world.address_towards(host))
                found = port
        return found

    def tick(self) -> None:
        """Closes idle links and stalled handshakes. Called about once a second."""
        now_ms = self.now_ms()
        for link in self._links():
            if now_ms - link.used_ms > LINK_IDLE_MS:
                link.close()
            elif not link.is_ready and now_ms - link.opened_ms > HANDSHAKE_TIMEOUT_MS:
                link.abort()
        self._notices = 0
        if now_ms - self._mismatched_since_ms > MISMATCH_LOG_PERIOD_MS:
            self._mismatched_since_ms = now_ms
            self._mismatched.clear()

    def _link_to(self, to: Address, receiver: bytes) -> OutgoingLink:
        link = self._outgoing.get(to)
        if link and not may_deliver(receiver, link.identity) and self.now_ms() - link.opened_ms > REDIAL_MS:
            link.close()
            link = None
        if link is None:
            link = self._outgoing[to] = OutgoingLink(self, to)
            self._world.connect(
                to.host,
                to.port,
                link,
                timeout_ms=LINK_STALL_MS,
                stall_ms=LINK_STALL_MS,
                by_tls=self.by_tls,
            )
        return link

    def _accept(self) -> IncomingLink:
        link = IncomingLink(self)
        self._handshaking[link] = None
        if len(self._handshaking) > HANDSHAKING_LINKS_MAX:
            oldest = next(iter(self._handshaking))
            del self._handshaking[oldest]
            oldest.abort()
        return link

    def limit_handshake(self, link: IncomingLink) -> None:
        sizes = (each.received_bytes for each in self._handshaking if not each.refused)
        if link.received_bytes > HANDSHAKE_ALLOWANCE_BYTES and sum(sizes) > HANDSHAKING_BYTES_MAX:
            link.abort()

    def handshake_done(self, link: IncomingLink) -> None:
        del self._handshaking[link]
        if len(self._incoming) < LINKS_MAX:
            self._incoming[link] = None
        else:
            link.abort()

    def ended(self, link: OutgoingLink | IncomingLink) -> None:
        if isinstance(link, OutgoingLink):
            self._outgoing.pop(link.to, None)
        else:
            self._incoming.pop(link, None)
            self._handshaking.pop(link, None)

    def _datagram(self, data: bytes, host: str, port: int) -> None:
        self.stats.datagrams_received += 1
        self.stats.bytes_received += len(data)
        frame = self._decrypt(data, host, port)
        if frame is None:
            return
        source = Address(host, port)
        try:
            message = decode(frame)
        except MalformedFrame as error:
            self.malformed(source, error)
        else:
            self.received(source, message, len(frame))

    def _decrypt(self, data: bytes, host: str, port: int) -> bytes | None:
        """Decrypts a received UDP datagram and returns the encoded message in it. Returns None if it fails
        authentication, or is a peer's request to negotiate a new encryption key.
        """
        keyring, start = self.keyring, data[: len(ENCRYPTED_DATAGRAM)]
        if start == ENCRYPTED_DATAGRAM:
            keys = keyring.find(data)
            if keys is not None and (frame := keys.decrypt(data)) is not None:
                keyring.found_at((host, port), keys.identity)
                return frame
            if keys is None and len(data) > KEY_ID_END:
                self._send_unknown_key_notice(Address(host, port), data)
        elif start == UNKNOWN_KEY:
            lost = keyring.handle_unknown_key(data)
            if lost is not None:
                self._send_for_key(Address(*lost.to), lost.frame, lost.receiver)
                return None
        elif start == MAGIC:
            self.refused(Address(host, port), PLAIN_LINK, is_ours=True)
            return None
        self.stats.unauthenticated += 1
        return None

    def _send_unknown_key_notice(self, source: Address, data: bytes) -> None:
        """Notifies a datagram's sender that this node lacks the key to decrypt the datagram. The sender then
        negotiates a new key.

        The notice quotes the datagram's key id, so nobody can forge a notice without seeing the traffic. The
        notice is shorter than the datagram, which rules out traffic amplification.
        """
        if self._notices >= NOTICES_MAX:
            return
        self._notices += 1
        datagrams = self._port_towards(source.host)
        if datagrams is not None:
            self._send_datagram(datagrams, UNKNOWN_KEY + data[len(ENCRYPTED_DATAGRAM) : KEY_ID_END], source)

    def received(self, source: Address, message: Message, size_bytes: int = 0) -> None:
        self.stats.kind_bytes_received[message.kind] += size_bytes or encoded_bytes(message)
        if isinstance(message, UnknownMessage):
            self.stats.frames_skipped += 1
        else:
            self._receive(source, message)
            if self.admission is not None:
                self.admission.message_handled()

    def hand_to_relay(self, link: Link) -> bool:
        endpoint = self._accept_relay()
        if endpoint is not None:
            self._world.transfer(link, endpoint)
        return endpoint is not None

    def malformed(self, source: Address, error: MalformedFrame) -> None:
        if isinstance(error, AuthenticationFailed):
            self.stats.unauthenticated += 1
        else:
            self.stats.corrupt += 1
        self._log_throttled(
            "warning", f"Bad frame on the cluster bus from {source.host}:{source.port}: {error}"
        )

    def tls_failed(self, reason: str, to: Address | None = None) -> None:
        """Counts and logs a failed TLS handshake, such as a rejected certificate."""
        self.stats.unauthenticated += 1
        what = "Error accepting cluster node connection"
        if to is not None:
            what = f"Connection with the node at cluster bus {to.host}:{to.port} failed"
        self._log_throttled("warning", f"{what}: {reason}")

    def secret_mismatch(self, source: Address) -> None:
        self.stats.unauthenticated += 1
        if source[:2] in self._mismatched or len(self._mismatched) >= MISMATCHES_MAX:
            return
        self._mismatched.add(source[:2])
        what = "a cluster-secret or tls-cluster, and this node has neither"
        if self.keyring.secrets or self.by_tls:
            what = "a different or missing cluster-secret or tls-cluster setting"
        self._log(
            "warning",
            f"The node at cluster bus {source.host}:{source.port} has {what}, so the two cannot communicate. "
            "Give all nodes of the cluster the same cluster-secret and tls-cluster.",
        )


def _describe(link: IncomingLink | OutgoingLink, peer: Address, is_ours: bool, node_id: str = "") -> BusLink:
    return BusLink(is_ours, peer.host, peer.port, *link.state(), node_id)
