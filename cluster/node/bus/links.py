"""The TCP connections (links) of the cluster bus. Each carries messages one way; see
protocol/gossip/envelope.py for the wire format.

Anyone can connect. The peer counts as unauthenticated until its first message has been decrypted.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from dataclasses import field
from functools import partial
from typing import TYPE_CHECKING, Protocol

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.admission import Admission, Applicant
from starling.cluster.node.world import REFUSED, TLS_FAILED, Link
from starling.protocol.gossip.codec import MalformedFrame, decode
from starling.protocol.gossip.envelope import (
    ADMITTED,
    DATAGRAM_FALLBACK,
    ENCRYPTED_LINK,
    HELLO_BYTES,
    KEYED_HELLO_BYTES,
    KEYED_LINK,
    KEYS_OFFERED,
    PLAIN_LINK,
    PREFACE_BYTES,
    REFUSAL,
    REFUSALS,
    RELAY_LINK,
    RESPONSE_BYTES,
    TAG_BYTES,
    may_deliver,
)
from starling.protocol.gossip.messages import Message
from starling.protocol.values import mutable

if TYPE_CHECKING:  # Importing `cryptography` takes 20 ms, which a node without a cluster avoids.
    from starling.cluster.node.bus.crypto import DatagramKeys, RecordEncryptor
    from starling.cluster.node.bus.key_exchange import KeyExchange
    from starling.cluster.node.bus.keyring import IncomingHandshake, KeyRing

_TLS_HANDSHAKE = b"\x16\x03"
"""The first bytes of a TLS ClientHello record (RFC 8446, section 5.1)."""


@mutable
class BusStats:
    """Bus traffic counters since startup.

    Byte totals include handshakes and encryption overhead, but not UDP or TCP headers or dropped frames. The
    byte counts per message kind cover only the frames themselves.
    """

    datagrams_sent: int = 0
    datagrams_received: int = 0
    link_frames_sent: int = 0
    link_frames_received: int = 0
    bytes_sent: int = 0
    bytes_received: int = 0
    frames_dropped: int = 0
    frames_skipped: int = 0
    frames_misdirected: int = 0
    corrupt: int = 0
    unauthenticated: int = 0
    kind_bytes_sent: Counter[str] = field(default_factory=Counter)
    kind_bytes_received: Counter[str] = field(default_factory=Counter)

    def info_fields(self) -> dict[str, str | int]:
        """Returns the counters as CLUSTER INFO fields."""
        by_kind: dict[str, str | int] = {}
        for direction, counts in (("sent", self.kind_bytes_sent), ("received", self.kind_bytes_received)):
            by_kind |= {f"cluster_stats_bytes_{kind}_{direction}": size for kind, size in counts.items()}
        return by_kind | {
            "cluster_stats_bytes_sent": self.bytes_sent,
            "cluster_stats_bytes_received": self.bytes_received,
            "cluster_stats_datagrams_sent": self.datagrams_sent,
            "cluster_stats_datagrams_received": self.datagrams_received,
            "cluster_stats_link_frames_sent": self.link_frames_sent,
            "cluster_stats_link_frames_received": self.link_frames_received,
            "cluster_stats_frames_dropped": self.frames_dropped,
            "cluster_stats_frames_skipped": self.frames_skipped,
            "cluster_stats_frames_misdirected": self.frames_misdirected,
            "cluster_stats_frames_malformed": self.corrupt,
            "cluster_stats_frames_unauthenticated": self.unauthenticated,
        }


class LinkHost(Protocol):
    """The callbacks and settings that a TCP link needs from the cluster bus."""

    stats: BusStats
    port: int
    sendbuf_limit: int
    by_tls: bool
    keyring: KeyRing
    admission: Admission | None
    on_refused: Callable[[Address], None]

    def now_ms(self) -> int: ...

    def received(self, source: Address, message: Message) -> None: ...

    def refused(self, peer: Address, verdict: bytes, *, is_ours: bool) -> None:
        """Reports a key exchange that has ended with a refusal, or plaintext as PLAIN_LINK."""

    def malformed(self, source: Address, error: MalformedFrame) -> None: ...

    def tls_failed(self, reason: str, to: Address | None = None) -> None:
        """Reports a failed TLS handshake on an incoming link, or on the outgoing link `to` a node."""

    def secret_mismatch(self, source: Address) -> None:
        """Reports that a peer uses a different secret, or that only one of the two nodes has a secret."""

    def limit_handshake(self, link: IncomingLink) -> None:
        """Closes a link that has sent part of its first message, if such links hold too much memory."""

    def handshake_done(self, link: IncomingLink) -> None:
        """Reports that an incoming link has completed its handshake."""

    def hand_to_relay(self, link: Link) -> bool:
        """Passes on a connection that will carry relayed clients. Returns False if that is refused."""

    def ended(self, link: IncomingLink | OutgoingLink) -> None: ...


def _admits_keyless(host: LinkHost, keys: DatagramKeys, peer: Address, *, is_dialed: bool) -> bool:
    """Judges a peer that has used release 2.0's handshake over TLS, and so has shown only a certificate."""
    assert host.admission is not None
    applicant = Applicant(
        keys.identity, b"", peer.host, (), peer if is_dialed else None, has_old_members=True
    )
    keys.secret = applicant.credential
    if (verdict := host.admission.judge(applicant)) != ADMITTED:
        host.refused(peer, verdict, is_ours=True)
    return verdict == ADMITTED


class OutgoingLink:
    """A link that this node opened. Frames are queued until it is connected and its handshake is complete."""

    def __init__(self, host: LinkHost, to: Address) -> None:
        self.to = to
        self.used_ms = self.opened_ms = host.now_ms()
        self.is_ready = False
        self.identity = b""
        """The node that has accepted the link, if the handshake names it."""
        self._host = host
        self._keyring = keyring = host.keyring
        admission = host.admission
        may_meet_old = host.by_tls and admission and (admission.has_old_members or not admission.has_members)
        self._handshake = keyring.start_handshake(host.port) if keyring.secrets or may_meet_old else None
        self._exchange: KeyExchange | None = None
        self.secret = self._handshake.secret if self._handshake is not None else None
        """The `cluster-secret` value in use, or the peer's credential after a key exchange."""
        self._response = b""
        self._encryptor: RecordEncryptor | None = None
        self._link: Link | None = None
        self._queue: list[tuple[bytes, int, bytes]] = []
        self._queued_bytes = 0
        self._ended = False

    def state(self) -> tuple[int, int]:
        """Returns the link's creation time and its number of unsent bytes."""
        return self.opened_ms, self._queued_bytes + (self._link.unsent_bytes() if self._link else 0)

    def send(self, frame: bytes, kind: int = 0, receiver: bytes = b"") -> None:
        """Queues a frame. Drops it if the queue already exceeds cluster-link-sendbuf-limit, or if the link
        leads to another identity than `receiver`.
        """
        _, waiting = self.state()
        if 0 < self._host.sendbuf_limit < waiting:
            self._host.stats.frames_dropped += 1
            return
        self.used_ms = self._host.now_ms()
        self._host.stats.link_frames_sent += 1
        if self.is_ready:
            self._write(self._wrapped(frame, kind, receiver))
        else:
            self._queue.append((frame, kind, receiver))
            self._queued_bytes += len(frame)

    def close(self) -> None:
        """Closes the link after sending the data already written."""
        self._unregister()
        if self._link is not None:
            self._link.close()

    def abort(self) -> None:
        """Closes the link immediately."""
        self._unregister()
        if self._link is not None:
            self._link.abort()

    def connected(self, link: Link) -> None:
        self._link = link
        if self._ended:
            link.abort()
        elif self._handshake is not None:
            self._write(self._handshake.hello)
        else:
            self._open_exchange()

    def _open_exchange(self) -> None:
        self._handshake = None
        if self._host.admission is not None and self._link is not None:
            peer_host = self._link.peer_address[0]
            self._exchange = self._keyring.exchange(self._host.admission, peer_host, self._write)
            self._exchange.open(self._host.port, self.to)

    def received(self, data: bytes) -> None:
        """Verifies the peer's handshake response and then sends the queued messages. Any other input closes
        the connection, because it carries messages in one direction only.
        """
        if self._ended:
            return
        self._response += data
        if self._response[: len(REFUSAL)] == REFUSAL:
            self._host.secret_mismatch(self.to)
        elif self._handshake is not None and not self.is_ready:
            if self._response == KEYED_LINK and not self.secret:
                self._response = b""
                self._open_exchange()
                return
            if len(self._response) < RESPONSE_BYTES:
                return
            agreed = self._handshake.finish(self._response)
            if agreed and (self.secret or _admits_keyless(self._host, agreed[1], self.to, is_dialed=True)):
                self._begin_encrypted(*agreed)
                return
        elif self._exchange is not None and not self.is_ready:
            self._continue_exchange(self._exchange, data)
            return
        self.abort()

    def _continue_exchange(self, exchange: KeyExchange, data: bytes) -> None:
        try:
            outcome = exchange.feed(data)
        except MalformedFrame as error:
            self._host.malformed(self.to, error)
            self.abort()
            return
        if outcome is None:
            return
        if outcome.agreed is None:
            self._host.refused(self.to, outcome.verdict, is_ours=outcome.is_ours)
            self.close()
        else:
            peer, keys = outcome.agreed
            self._begin_encrypted(*self._keyring.opened(peer.credential, peer.identity, keys))

    def _begin_encrypted(self, encryptor: RecordEncryptor, keys: DatagramKeys) -> None:
        self._encryptor, self.identity, self.secret = encryptor, keys.identity, keys.secret
        self._keyring.install(keys)
        self._keyring.found_at(self.to[:2], keys.identity)
        self.is_ready = True
        records = b"".join(self._wrapped(*each) for each in self._queue)
        # The peer keeps the new datagram keys only if it gets a record.
        self._write(records or self._wrapped(b"", 0, b""))
        self._queue.clear()
        self._queued_bytes = 0

    def closed(self, reason: str) -> None:
        # A peer that rejects our certificate may do so after the link already looks connected here.
        if not self.is_ready and reason.startswith(TLS_FAILED):
            self._host.tls_failed(reason, self.to)
        self._unregister()
        if reason == REFUSED:
            self._host.on_refused(self.to)

    def _wrapped(self, frame: bytes, kind: int, receiver: bytes) -> bytes:
        if not may_deliver(receiver, self.identity):
            self._host.stats.frames_misdirected += 1
            return b""
        assert self._encryptor is not None
        return self._encryptor.encrypt(kind, frame)

    def _write(self, data: bytes) -> None:
        if self._link is not None and data:
            self._host.stats.bytes_sent += len(data)
            self._link.write(data)

    def _unregister(self) -> None:
        # Report only once: a late close event must not unregister the link that replaced this one.
        if not self._ended:
            self._ended = True
            self._host.ended(self)


class IncomingLink:
    """A link that a peer opened to this node. The peer may be unauthenticated."""

    def __init__(self, host: LinkHost) -> None:
        self.used_ms = self.opened_ms = host.now_ms()
        self.refused = False
        self.source: Address | None = None
        self.sender = ""
        self.received_bytes = 0
        self._host = host
        self._link: Link | None = None
        self._peer = Address("", 0)
        self._hello = b""
        self._exchange: KeyExchange | None = None
        self._accepted: IncomingHandshake | None = None

    @property
    def is_ready(self) -> bool:
        """Whether the handshake is complete."""
        return self.source is not None

    @property
    def secret(self) -> bytes | None:
        """The `cluster-secret` value or the credential that the peer authenticated with, or None."""
        return self._accepted.keys.secret if self._accepted is not None else None

    def connected(self, link: Link) -> None:
        self._link = link
        if self.refused:
            link.abort()

    def received(self, data: bytes) -> None:
        if self._link is None or self.refused:
            return
        self.used_ms = self._host.now_ms()
        self._host.stats.bytes_received += len(data)
        self.received_bytes += len(data)
        try:
            if self._exchange is not None and self.source is None:
                data = self._continue_exchange(self._exchange, self._link, data)
            elif self._accepted is None:
                self._hello += data
                data = self._parse_hello(self._link)
            messages = self._messages(data) if data else []
        except MalformedFrame as error:
            self._host.malformed(self.source or Address(*self._link.peer_address), error)
            self.abort()
            return
        if self.source is None:
            self._host.limit_handshake(self)
        for source, message in messages:
            if not self.refused:
                self.sender = message.sender
                self._host.stats.link_frames_received += 1
                self._host.received(source, message)

    def state(self) -> tuple[int, int]:
        """Returns the link's creation time and its number of unsent bytes."""
        return self.opened_ms, self._link.unsent_bytes() if self._link is not None else 0

    def closed(self, reason: str) -> None:
        if self._link is None and reason:
            self._host.tls_failed(reason)
        self.refused = True
        if self._accepted is not None and self.source is None:
            self._host.keyring.drop(self._accepted.keys)
        self._host.ended(self)

    def close(self) -> None:
        self.abort()

    def abort(self) -> None:
        """Closes the link immediately and ignores any further input."""
        self.refused = True
        if self._link is not None:
            self._link.abort()

    def _parse_hello(self, link: Link) -> bytes:
        """Parses the peer's first handshake message once it is complete, and accepts or refuses the peer.
        Returns the bytes received after that message. Raises MalformedFrame if the peer does not speak the
        bus protocol.
        """
        hello = self._hello
        if hello == RELAY_LINK:
            if self._host.hand_to_relay(link):
                self._host.ended(self)
            else:
                self.abort()
            return b""
        magic = hello[: len(PLAIN_LINK)]
        if not any(each.startswith(magic) for each in (PLAIN_LINK, ENCRYPTED_LINK, KEYED_LINK)):
            speaks_tls = hello.startswith(_TLS_HANDSHAKE)
            raise MalformedFrame("unexpected TLS; check tls-cluster" if speaks_tls else "not a Starling node")
        if len(hello) < PREFACE_BYTES:
            return b""
        port = int.from_bytes(hello[len(PLAIN_LINK) : PREFACE_BYTES], "big")
        self._peer = Address(link.peer_address[0], port, by_link=True)
        keyring = self._host.keyring
        if magic == KEYED_LINK and self._host.admission is not None and not keyring.secrets:
            if len(hello) >= KEYED_HELLO_BYTES:
                self._begin_exchange(self._host.admission, link)
        elif magic != ENCRYPTED_LINK or not (keyring.secrets or self._host.by_tls):
            self._mismatched(link)
        elif len(hello) >= HELLO_BYTES:
            return self._accept_hello(link)
        return b""

    def _accept_hello(self, link: Link) -> bytes:
        keyring, hello = self._host.keyring, self._hello[:HELLO_BYTES]
        accepted = keyring.accept(hello)
        if accepted is None:
            self._mismatched(link)
        elif not keyring.secrets and hello[:-TAG_BYTES].endswith(KEYS_OFFERED):
            keyring.drop(accepted.keys)
            self._hello = b""
            self._write(link, KEYED_LINK)
        elif keyring.secrets or _admits_keyless(self._host, accepted.keys, self._peer, is_dialed=False):
            self._accepted = accepted
            self._write(link, accepted.answer)
            return self._hello[HELLO_BYTES:]
        else:
            keyring.drop(accepted.keys)
            self._refuse(link)
        return b""

    def _write(self, link: Link, data: bytes) -> None:
        self._host.stats.bytes_sent += len(data)
        link.write(data)

    def _begin_exchange(self, admission: Admission, link: Link) -> None:
        if len(self._hello) > KEYED_HELLO_BYTES:
            raise MalformedFrame("data before the end of the handshake")
        self._exchange = self._host.keyring.exchange(admission, self._peer.host, partial(self._write, link))
        self._exchange.accept(self._hello)

    def _continue_exchange(self, exchange: KeyExchange, link: Link, data: bytes) -> bytes:
        """Returns the bytes that follow the handshake."""
        if self._accepted is not None:
            if data not in REFUSALS:
                return data
            self._host.refused(self._peer, data, is_ours=False)
            self.abort()
        elif (outcome := exchange.feed(data)) is not None:
            if outcome.agreed is not None:
                peer, keys = outcome.agreed
                self._accepted = self._host.keyring.accepted(peer.credential, peer.identity, keys)
                return exchange.unread
            self._host.refused(self._peer, outcome.verdict, is_ours=True)
            self.refused = True
            link.close()
        return b""

    def _mismatched(self, link: Link) -> None:
        if self._hello.startswith(PLAIN_LINK):
            self._host.refused(self._peer, PLAIN_LINK, is_ours=True)
        else:
            self._host.secret_mismatch(self._peer)
        self._refuse(link)

    def _refuse(self, link: Link) -> None:
        self.refused = True
        self._write(link, REFUSAL)
        link.close()

    def _messages(self, data: bytes) -> list[tuple[Address, Message]]:
        assert self._accepted is not None
        records = self._accepted.records.feed(data)
        if records and self.source is None:
            self._host.keyring.install(self._accepted.keys)
            self.source = self._peer
            self._host.handshake_done(self)
        return [
            (self._peer._replace(by_link=kind != DATAGRAM_FALLBACK), decode(frame))
            for kind, frame in records
            if frame
        ]
