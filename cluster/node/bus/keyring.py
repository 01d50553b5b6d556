"""The `cluster-secret` values that a node accepts, and the keys that encrypt its UDP datagrams to each peer.

Each TCP handshake between two nodes yields new UDP keys for that pair. The last two sets are kept per peer,
because both nodes may connect at the same time and then send with different keys.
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
    """Holds the `cluster-secret` values and each peer's encryption keys for UDP. Outgoing connections use the
    first secret, and incoming ones may use any. The `random_bytes` callback must be cryptographically secure.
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
        """Discards the UDP encryption keys of all peers, as a restart would."""
        self._by_id.clear()
        self._by_peer.clear()

    def start_handshake(self, bus_port: int) -> OutgoingHandshake:
        """Starts the authentication handshake of an outgoing bus connection, using the first secret. The
        caller sends the result's `hello` bytes.
        """
        return OutgoingHandshake(self.secrets[0], bus_port, self._random_bytes(NONCE_BYTES))

    def accept(self, hello: bytes) -> IncomingHandshake | None:
        """Verifies the first handshake message (`hello`) of an incoming bus connection, and returns the
        response and the new encryption keys. Returns None if the peer knows none of the secrets.

        The new UDP keys are valid for receiving at once, because datagrams may arrive before the first
        encrypted TCP message. They are not used for sending yet, because `hello` could be a replay. The first
        encrypted TCP message rules that out. The caller must call install() when that message arrives, or
        drop() if it never does.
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
        """Makes `keys` the encryption keys for UDP datagrams to `peer`. The previous keys stay valid for
        receiving.
        """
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
        """Encrypts an encoded message as a UDP datagram for `peer`. Returns None if no key has been
        negotiated with that peer yet.
        """
        keys = self._by_peer.get(peer)
        return keys[-1].encrypt(frame) if keys else None

    def find(self, datagram: bytes) -> DatagramKeys | None:
        """Returns the encryption keys named by the key id in a datagram's header, or None if the id is
        unknown.
        """
        return self._by_id.get(datagram[len(ENCRYPTED_DATAGRAM) : KEY_ID_END])

    def handle_unknown_key(self, notice: bytes) -> tuple[Peer, bytes] | None:
        """Handles a peer's notice that it has lost the UDP encryption keys that this node uses, for example
        in a restart.

        Discards those keys. Returns the peer's address and the last message sent to the peer, so that the
        caller can resend the message. Returns None if the notice is not about the current keys.
        """
        keys = self.find(notice)
        if keys is None or keys.peer is None or self._by_peer[keys.peer][-1] is not keys:
            return None
        self._forget(keys.peer)
        return keys.peer, keys.last_frame


class IncomingHandshake(NamedTuple):
    """The result of accepting a bus connection's authentication handshake: the response to send, the
    decryptor for the TCP stream, and the encryption keys for UDP.
    """

    answer: bytes
    records: RecordDecryptor
    keys: DatagramKeys


class OutgoingHandshake:
    """The connecting side of the handshake in which two nodes prove that they know the cluster secret and
    derive encryption keys.
    """

    def __init__(self, secret: bytes, bus_port: int, nonce: bytes) -> None:
        self.secret = secret
        self.hello = make_hello(secret, bus_port, nonce)

    def finish(self, answer: bytes) -> tuple[RecordEncryptor, DatagramKeys] | None:
        """Verifies the peer's handshake response, and returns the encryptor for the TCP stream and the
        encryption keys for UDP. Returns None if the response does not prove knowledge of the cluster secret.
        """
        if len(answer) != RESPONSE_BYTES:
            return None
        agreed = derive_keys(self.secret, self.hello, answer[:NONCE_BYTES])
        if not compare_digest(agreed.proof, answer[NONCE_BYTES:]):
            return None
        keys = DatagramKeys(self.secret, agreed.key_id, agreed.to_acceptor, agreed.to_opener)
        return RecordEncryptor(agreed.link_key), keys
