"""TCP links of the bus, each of which carries frames one way; layouts are in protocol/gossip/envelope.py.

Anyone can open a link. Until its first words are there, and with a secret until the first sealed record is,
the opener is a stranger.
"""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol

from starling.cluster.core.effects import Address
from starling.cluster.node.world import TLS_FAILED, Link
from starling.protocol.gossip.codec import MalformedFrame, StreamDecoder, decode
from starling.protocol.gossip.envelope import (
    ANSWER_BYTES,
    DATAGRAM_FALLBACK,
    ENCRYPTED_LINK,
    HELLO_BYTES,
    PLAIN_LINK,
    PREFACE_BYTES,
    REFUSAL,
)
from starling.protocol.gossip.messages import Message

if TYPE_CHECKING:  # a node without a secret does without cryptography's import, which takes 20 ms
    from starling.cluster.node.bus.crypto import RecordSealer
    from starling.cluster.node.bus.keyring import Acceptance, KeyRing

_TLS_HANDSHAKE = b"\x16\x03"
"""How whoever speaks TLS begins: RFC 8446, 5.1."""


@dataclass(slots=True)
class BusStats:
    """Counters since the start. Bytes are those of frames and all that goes with them, without the headers of
    UDP and TCP; what was dropped is not sent. By kind of message they are those of the bare frames."""

    datagrams_sent: int = 0
    datagrams_received: int = 0
    link_frames_sent: int = 0
    link_frames_received: int = 0
    bytes_sent: int = 0
    bytes_received: int = 0
    frames_dropped: int = 0
    frames_skipped: int = 0
    corrupt: int = 0
    forged: int = 0
    kind_bytes_sent: Counter[str] = field(default_factory=Counter)
    kind_bytes_received: Counter[str] = field(default_factory=Counter)

    def info_fields(self) -> dict[str, str | int]:
        """What CLUSTER INFO tells of it."""
        by_kind: dict[str, str | int] = {}
        for way, counts in (("sent", self.kind_bytes_sent), ("received", self.kind_bytes_received)):
            by_kind |= {f"cluster_stats_bytes_{kind}_{way}": size for kind, size in counts.items()}
        return by_kind | {
            "cluster_stats_bytes_sent": self.bytes_sent,
            "cluster_stats_bytes_received": self.bytes_received,
            "cluster_stats_datagrams_sent": self.datagrams_sent,
            "cluster_stats_datagrams_received": self.datagrams_received,
            "cluster_stats_link_frames_sent": self.link_frames_sent,
            "cluster_stats_link_frames_received": self.link_frames_received,
            "cluster_stats_frames_dropped": self.frames_dropped,
            "cluster_stats_frames_skipped": self.frames_skipped,
            "cluster_stats_frames_malformed": self.corrupt,
            "cluster_stats_frames_unauthenticated": self.forged,
        }


class LinkHost(Protocol):
    """What links need of the bus."""

    stats: BusStats
    port: int
    sendbuf_limit: int
    keyring: KeyRing | None

    def now_ms(self) -> int: ...

    def received(self, source: Address, message: Message) -> None: ...

    def broken(self, source: Address, error: MalformedFrame) -> None: ...

    def untrusted(self, reason: str, to: Address | None = None) -> None:
        """There is no link, from another node or `to` one, as the two did not agree on TLS."""

    def estranged(self, source: Address) -> None:
        """Another node has other secrets than we, or only one of the two has any."""

    def greeted(self, link: IncomingLink) -> None:
        """Its opener is no stranger any more."""

    def ended(self, link: IncomingLink | OutgoingLink) -> None: ...


class OutgoingLink:
    """A link that we opened; frames wait in it until it is connected and, with a secret, answered."""

    def __init__(self, host: LinkHost, to: Address) -> None:
        self.to = to
        self.used_ms = self.opened_ms = host.now_ms()
        self.is_ready = False
        self._host = host
        self._call = host.keyring.call(host.port) if host.keyring is not None else None
        self.secret = self._call.secret if self._call is not None else None
        self._answer = b""
        self._sealer: RecordSealer | None = None
        self._link: Link | None = None
        self._queue: list[tuple[bytes, int]] = []
        self._queued_bytes = 0
        self._ended = False

    def state(self) -> tuple[int, int]:
        """Since when it has been there, and how many bytes wait in it."""
        return self.opened_ms, self._queued_bytes + (self._link.unsent_bytes() if self._link else 0)

    def send(self, frame: bytes, kind: int = 0) -> None:
        """Queues a frame; drops it if the queue already exceeds cluster-link-sendbuf-limit."""
        _, waiting = self.state()
        if 0 < self._host.sendbuf_limit < waiting:
            self._host.stats.frames_dropped += 1
            return
        self.used_ms = self._host.now_ms()
        self._host.stats.link_frames_sent += 1
        if self.is_ready:
            self._write(self._wrapped(frame, kind))
        else:
            self._queue.append((frame, kind))
            self._queued_bytes += len(frame)

    def close(self) -> None:
        """After what was written is sent."""
        self._leave()
        if self._link is not None:
            self._link.close()

    def abort(self) -> None:
        """At once."""
        self._leave()
        if self._link is not None:
            self._link.abort()

    def connected(self, link: Link) -> None:
        self._link = link
        if self._ended:
            link.abort()
        elif self._call is None:
            self._begin(PLAIN_LINK + self._host.port.to_bytes(2, "big"))
        else:
            self._write(self._call.hello)

    def received(self, data: bytes) -> None:
        """The answer to our first words. Nobody says anything else on this link."""
        self._answer += data
        if self._answer[: len(REFUSAL)] == REFUSAL:
            self._host.estranged(self.to)
        elif self._call is not None and not self.is_ready:
            if len(self._answer) < ANSWER_BYTES:
                return
            agreed = self._call.agree(self._answer)
            if agreed is not None and self._host.keyring is not None:
                self._sealer, keys = agreed
                self._host.keyring.take(self.to[:2], keys)
                self._begin(b"")
                return
        self.abort()

    def closed(self, reason: str) -> None:
        # Who does not like our certificate says so when, as we see it, the link stands.
        if not self.is_ready and reason.startswith(TLS_FAILED):
            self._host.untrusted(reason, self.to)
        self._leave()

    def _begin(self, first: bytes) -> None:
        self.is_ready = True
        self._write(first + b"".join(self._wrapped(*each) for each in self._queue))
        self._queue.clear()
        self._queued_bytes = 0

    def _wrapped(self, frame: bytes, kind: int) -> bytes:
        return frame if self._sealer is None else self._sealer.seal(kind, frame)

    def _write(self, data: bytes) -> None:
        if self._link is not None:
            self._host.stats.bytes_sent += len(data)
            self._link.write(data)

    def _leave(self) -> None:
        # A link that has been given up may end after its successor has begun: it must not remove that one.
        if not self._ended:
            self._ended = True
            self._host.ended(self)


class IncomingLink:
    """A link that another node, or anyone, opened to us."""

    def __init__(self, host: LinkHost) -> None:
        self.used_ms = self.opened_ms = host.now_ms()
        self.refused = False
        self.source: Address | None = None
        self.sender = ""
        self._host = host
        self._link: Link | None = None
        self._opener = Address("", 0)
        self._first_words = b""
        self._frames: StreamDecoder | None = None
        self._accepted: Acceptance | None = None

    @property
    def is_ready(self) -> bool:
        """Whether its opener is no stranger any more."""
        return self.source is not None

    @property
    def secret(self) -> bytes | None:
        """By which it was accepted."""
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
        try:
            if self._frames is None and self._accepted is None:
                self._first_words += data
                data = self._take_first_words(self._link)
            messages = self._messages(data) if data else []
        except MalformedFrame as error:
            self._host.broken(self.source or Address(*self._link.peer_address), error)
            self.abort()
            return
        for source, message in messages:
            if not self.refused:
                self.sender = message.sender
                self._host.stats.link_frames_received += 1
                self._host.received(source, message)

    def state(self) -> tuple[int, int]:
        """Since when it has been there, and how many bytes wait in it."""
        return self.opened_ms, self._link.unsent_bytes() if self._link is not None else 0

    def closed(self, reason: str) -> None:
        if self._link is None and reason:
            self._host.untrusted(reason)
        self.refused = True
        if self._accepted is not None and self.source is None and self._host.keyring is not None:
            self._host.keyring.drop(self._accepted.keys)
        self._host.ended(self)

    def close(self) -> None:
        self.abort()

    def abort(self) -> None:
        """Ends it; nothing more is taken from it."""
        self.refused = True
        if self._link is not None:
            self._link.abort()

    def _take_first_words(self, link: Link) -> bytes:
        """What has come behind them, once they are whole. Raises MalformedFrame."""
        words = self._first_words
        magic = words[: len(PLAIN_LINK)]
        if not PLAIN_LINK.startswith(magic) and not ENCRYPTED_LINK.startswith(magic):
            speaks_tls = words.startswith(_TLS_HANDSHAKE)
            raise MalformedFrame("it has tls-cluster, or is no node" if speaks_tls else "not a Starling node")
        if len(words) < PREFACE_BYTES:
            return b""
        port = int.from_bytes(words[len(PLAIN_LINK) : PREFACE_BYTES], "big")
        self._opener = Address(link.peer_address[0], port, by_link=True)
        keyring = self._host.keyring
        if (magic == PLAIN_LINK) != (keyring is None):
            self._refuse(link)
        elif keyring is None:
            self._frames = StreamDecoder()
            self._greeted()
            return words[PREFACE_BYTES:]
        elif len(words) >= HELLO_BYTES:
            self._accepted = keyring.accept(words[:HELLO_BYTES])
            if self._accepted is None:
                self._refuse(link)
            else:
                self._host.stats.bytes_sent += len(self._accepted.answer)
                link.write(self._accepted.answer)
                return words[HELLO_BYTES:]
        return b""

    def _refuse(self, link: Link) -> None:
        self._host.estranged(self._opener)
        self.refused = True
        self._host.stats.bytes_sent += len(REFUSAL)
        link.write(REFUSAL)
        link.close()

    def _greeted(self) -> None:
        self.source = self._opener
        self._host.greeted(self)

    def _messages(self, data: bytes) -> list[tuple[Address, Message]]:
        if self._accepted is None:
            return [(self._opener, message) for message in self._frames.feed(data)] if self._frames else []
        records = self._accepted.records.feed(data)
        if records and self.source is None and self._host.keyring is not None:
            self._host.keyring.take(self._opener[:2], self._accepted.keys)
            self._greeted()
        return [
            (self._opener._replace(by_link=kind != DATAGRAM_FALLBACK), decode(frame))
            for kind, frame in records
        ]
