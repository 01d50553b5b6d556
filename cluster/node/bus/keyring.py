"""The cluster secrets that a node accepts, and the datagram keys that it has agreed with its peers.

Datagram keys belong to a pair of nodes, and each link handshake between them yields new ones. The last two
are kept per peer, because both nodes may open a link at the same time and then send with different keys.
"""

from __future__ import annotations

from collections.abc import Callable
from hmac import compare_digest
from typing import Final, NamedTuple

from starling.cluster.node.bus.crypto import (
    DatagramKeys,
    RecordDecryptor,
    RecordEncryptor,
    derive_keys,
    make_hello,
    verify_hello,
)
from starling.protocol.gossip.envelope import ENCRYPTED_DATAGRAM, KEY_ID_END, NONCE_BYTES, RESPONSE_BYTES

PEERS_MAX: Final = 1 << 15

Peer = tuple[str, int]
"""A peer's host and bus port."""


class KeyRing:
    """Holds secrets and datagram keys. The first of `secrets` is used for outgoing links, and incoming links
    may use any of them. `random_bytes` must be a cryptographically secure source.
    """

    def __init__(self, random_bytes: Callable[[int], bytes]) -> None:
        self.secrets: tuple[bytes, ...] = ()
        self._random_bytes = random_bytes
        self._by_id: dict[bytes, DatagramKeys] = {}
        self._by_peer: dict[Peer, tuple[DatagramKeys, ...]] = {}

    def set_secrets(self, secrets: tuple[bytes, ...]) -> None:
        """Replaces the accepted secrets and discards the keys derived from any other secret."""
        self.secrets = secrets
        self._by_id = {key_id: keys for key_id, keys in self._by_id.items() if keys.secret in secrets}
        kept = {
            peer: tuple(each for each in peer_keys if each.secret in secrets)
            for peer, peer_keys in self._by_peer.items()
        }
        self._by_peer = {peer: peer_keys for peer, peer_keys in kept.items() if peer_keys}

    def forget_keys(self) -> None:
        """Discards all datagram keys, as a restart would."""
        self._by_id.clear()
        self._by_peer.clear()

    def start_handshake(self, bus_port: int) -> OutgoingHandshake:
        """Starts the handshake of an outgoing link."""
        return OutgoingHandshake(self.secrets[0], bus_port, self._random_bytes(NONCE_BYTES))

    def accept(self, hello: bytes) -> IncomingHandshake | None:
        """Responds to the hello of an incoming link. Returns None if the peer knows none of the secrets.

        The new datagram keys are accepted at once, because datagrams may arrive before the link's first
        record. The hello could be a replay, however: only an authentic record proves that the peer is live.
        The caller must then call install(), or drop() if no such record arrives.
        """
        for secret in self.secrets:
            if verify_hello(secret, hello):
                nonce = self._random_bytes(NONCE_BYTES)
                agreed = derive_keys(secret, hello, nonce)
                keys = DatagramKeys(secret, agreed.key_id, agreed.to_opener, agreed.to_acceptor)
                self._by_id[keys.key_id] = keys
                return IncomingHandshake(nonce + agreed.proof, RecordDecryptor(agreed.link_key), keys)
        return None

    def install(self, peer: Peer, keys: DatagramKeys) -> None:
        """Makes `keys` the current keys for sending to a peer."""
        before = self._by_peer.pop(peer, ())
        self._by_peer[peer] = (*before[-1:], keys)
        self._by_id[keys.key_id] = keys
        keys.peer = peer
        for old in before[:-1]:
            self.drop(old)
        if len(self._by_peer) > PEERS_MAX:
            self._forget(next(iter(self._by_peer)))

    def drop(self, keys: DatagramKeys) -> None:
        """Stops accepting datagrams that use these keys."""
        self._by_id.pop(keys.key_id, None)

    def _forget(self, peer: Peer) -> None:
        for keys in self._by_peer.pop(peer):
            self.drop(keys)

    def encrypt(self, peer: Peer, frame: bytes) -> bytes | None:
        """Encrypts a frame as a datagram. Returns None if there is no key for the peer yet."""
        keys = self._by_peer.get(peer)
        return keys[-1].encrypt(frame) if keys else None

    def find(self, datagram: bytes) -> DatagramKeys | None:
        """Looks up the keys by the key id in a datagram's header."""
        return self._by_id.get(datagram[len(ENCRYPTED_DATAGRAM) : KEY_ID_END])

    def handle_unknown_key(self, notice: bytes) -> tuple[Peer, bytes] | None:
        """Handles a peer's "unknown key" notice by discarding its keys. Returns the peer's address and the
        last frame sent, for retransmission, or None if the notice is not about the current key.
        """
        keys = self.find(notice)
        if keys is None or keys.peer is None or self._by_peer[keys.peer][-1] is not keys:
            return None
        self._forget(keys.peer)
        return keys.peer, keys.last_frame


class IncomingHandshake(NamedTuple):
    """The accepting side of a link handshake: its response, and the keys derived from it."""

    answer: bytes
    records: RecordDecryptor
    keys: DatagramKeys


class OutgoingHandshake:
    """The connecting side of a link handshake."""

    def __init__(self, secret: bytes, bus_port: int, nonce: bytes) -> None:
        self.secret = secret
        self.hello = make_hello(secret, bus_port, nonce)

    def finish(self, answer: bytes) -> tuple[RecordEncryptor, DatagramKeys] | None:
        """Verifies the peer's response and returns the record encryptor and the datagram keys. Returns None
        if the response does not prove knowledge of the secret.
        """
        if len(answer) != RESPONSE_BYTES:
            return None
        agreed = derive_keys(self.secret, self.hello, answer[:NONCE_BYTES])
        if not compare_digest(agreed.proof, answer[NONCE_BYTES:]):
            return None
        keys = DatagramKeys(self.secret, agreed.key_id, agreed.to_acceptor, agreed.to_opener)
        return RecordEncryptor(agreed.link_key), keys
