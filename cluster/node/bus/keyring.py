"""Which secrets a node believes, and the keys for datagrams that it has agreed on with its peers.

Keys belong to a pair of nodes and come with each link between them. Two of a peer are kept: both ends may
open a link at the same time, and each then sends by another one.
"""

from __future__ import annotations

from collections.abc import Callable
from hmac import compare_digest
from typing import Final, NamedTuple

from starling.cluster.node.bus.crypto import (
    DatagramKeys,
    RecordOpener,
    RecordSealer,
    agree,
    greeting,
    is_by,
)
from starling.protocol.gossip.envelope import ANSWER_BYTES, ENCRYPTED_DATAGRAM, KEY_ID_END, NONCE_BYTES

PEERS_MAX: Final = 1 << 15

Peer = tuple[str, int]
"""Host and bus port."""


class KeyRing:
    """`secrets`: the first is used for what this node begins, and each of them is believed.
    `random_bytes` gives so many that nobody can guess."""

    def __init__(self, random_bytes: Callable[[int], bytes]) -> None:
        self.secrets: tuple[bytes, ...] = ()
        self._random_bytes = random_bytes
        self._by_id: dict[bytes, DatagramKeys] = {}
        self._of: dict[Peer, tuple[DatagramKeys, ...]] = {}

    def trust(self, secrets: tuple[bytes, ...]) -> None:
        """Believes these from now on; what was agreed on with others is forgotten."""
        self.secrets = secrets
        self._by_id = {key_id: keys for key_id, keys in self._by_id.items() if keys.secret in secrets}
        kept = {peer: tuple(each for each in of if each.secret in secrets) for peer, of in self._of.items()}
        self._of = {peer: of for peer, of in kept.items() if of}

    def forget_keys(self) -> None:
        """All that were agreed on, as a restart does."""
        self._by_id.clear()
        self._of.clear()

    def call(self, bus_port: int) -> Call:
        """Begins a link to another node."""
        return Call(self.secrets[0], bus_port, self._random_bytes(NONCE_BYTES))

    def accept(self, hello: bytes) -> Acceptance | None:
        """Answers the opener of a link; None where it knows none of the secrets.

        Its keys for datagrams are known from now on, since these may be here before the first record. But
        what it has said may be a recording: only what is sealed shows that it is there, and then take()
        is to be called, or else drop().
        """
        for secret in self.secrets:
            if is_by(secret, hello):
                nonce = self._random_bytes(NONCE_BYTES)
                agreed = agree(secret, hello, nonce)
                keys = DatagramKeys(secret, agreed.key_id, agreed.to_opener, agreed.to_acceptor)
                self._by_id[keys.key_id] = keys
                return Acceptance(nonce + agreed.proof, RecordOpener(agreed.link_key), keys)
        return None

    def take(self, peer: Peer, keys: DatagramKeys) -> None:
        """Uses these for what is sent to a peer."""
        before = self._of.pop(peer, ())
        self._of[peer] = (*before[-1:], keys)
        self._by_id[keys.key_id] = keys
        keys.peer = peer
        for old in before[:-1]:
            self.drop(old)
        if len(self._of) > PEERS_MAX:
            self._forget(next(iter(self._of)))

    def drop(self, keys: DatagramKeys) -> None:
        """They are used no more."""
        self._by_id.pop(keys.key_id, None)

    def _forget(self, peer: Peer) -> None:
        for keys in self._of.pop(peer):
            self.drop(keys)

    def seal(self, peer: Peer, frame: bytes) -> bytes | None:
        """A datagram with this frame; None where a link has to bring a key first."""
        keys = self._of.get(peer)
        return keys[-1].seal(frame) if keys else None

    def find(self, datagram: bytes) -> DatagramKeys | None:
        """The keys that a datagram names."""
        return self._by_id.get(datagram[len(ENCRYPTED_DATAGRAM) : KEY_ID_END])

    def forgotten(self, notice: bytes) -> tuple[Peer, bytes] | None:
        """A peer says that it does not know a key: it is used no more. The peer's address and the frame that
        was sealed last; None where the key is not in use."""
        keys = self.find(notice)
        if keys is None or keys.peer is None or self._of[keys.peer][-1] is not keys:
            return None
        self._forget(keys.peer)
        return keys.peer, keys.last_frame


class Acceptance(NamedTuple):
    """The acceptor's side: what it answers, and what it needs for the rest."""

    answer: bytes
    records: RecordOpener
    keys: DatagramKeys


class Call:
    """The opener's side of a link's first words."""

    def __init__(self, secret: bytes, bus_port: int, nonce: bytes) -> None:
        self.secret = secret
        self.hello = greeting(secret, bus_port, nonce)

    def agree(self, answer: bytes) -> tuple[RecordSealer, DatagramKeys] | None:
        """What seals this link's records, and the keys for datagrams; None where the answer is not by one who
        knows the secret."""
        if len(answer) != ANSWER_BYTES:
            return None
        agreed = agree(self.secret, self.hello, answer[:NONCE_BYTES])
        if not compare_digest(agreed.proof, answer[NONCE_BYTES:]):
            return None
        keys = DatagramKeys(self.secret, agreed.key_id, agreed.to_acceptor, agreed.to_opener)
        return RecordSealer(agreed.link_key), keys
