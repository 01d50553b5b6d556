"""The `cluster-secret` values that a node accepts, and the keys that encrypt its UDP datagrams to each peer.

Each TCP handshake between two nodes yields new UDP keys for that pair. The last two sets are kept per peer,
because both nodes may connect at the same time and then send with different keys.

Keys are filed by the peer's identity (envelope.py), because many peers can share a source address behind NAT
or a proxy.

A restarted node has lost its keys. It answers a datagram that it cannot decrypt with a shorter notice, and
the sender repeats the message over TCP.

If a different node answers at a member's address, it is sent only probes and rumors, which let it find the
sender. All other messages are dropped, and counted in `cluster_stats_frames_misdirected`.
"""

from __future__ import annotations

from collections.abc import Callable
from hmac import compare_digest
from typing import Final, NamedTuple

from starling.cluster.node.bus.admission import Admission
from starling.cluster.node.bus.crypto import (
    DatagramKeys,
    DerivedKeys,
    RecordDecryptor,
    RecordEncryptor,
    Sent,
    derive_keys,
    make_hello,
    verify_hello,
)
from starling.cluster.node.bus.key_exchange import KeyExchange
from starling.protocol.gossip.envelope import (
    ENCRYPTED_DATAGRAM,
    KEY_ID_END,
    KEYS_OFFERED,
    NONCE_BYTES,
    PREFACE_BYTES,
    RESPONSE_BYTES,
    identity_in,
    make_nonce,
    may_deliver,
)

PEERS_MAX: Final = 1 << 15

Peer = tuple[str, int]
"""A peer's host and bus port."""


class KeyRing:
    """Holds the `cluster-secret` values and each peer's encryption keys for UDP. Outgoing connections use the
    first secret, and incoming ones may use any. The `random_bytes` callback must be cryptographically secure.
    """

    def __init__(self, random_bytes: Callable[[int], bytes]) -> None:
        self.secrets: tuple[bytes, ...] = ()
        self.identity = b""
        """This node's name in handshakes."""
        self._random_bytes = random_bytes
        self._by_id: dict[bytes, DatagramKeys] = {}
        self._by_peer: dict[bytes, tuple[DatagramKeys, ...]] = {}
        self._identities: dict[Peer, bytes] = {}
        """The node that was last found at each address."""

    def set_secrets(self, secrets: tuple[bytes, ...]) -> None:
        """Replaces the accepted secrets and discards the keys derived from any other secret."""
        self.secrets = secrets
        self.keep_keys(secrets.__contains__)

    def keep_keys(self, is_valid: Callable[[bytes], bool]) -> None:
        """Discards the keys whose secret, or whose peer's credential, is no longer valid."""
        self._by_id = {key_id: keys for key_id, keys in self._by_id.items() if is_valid(keys.secret)}
        kept = {
            peer: tuple(each for each in peer_keys if is_valid(each.secret))
            for peer, peer_keys in self._by_peer.items()
        }
        self._by_peer = {peer: peer_keys for peer, peer_keys in kept.items() if peer_keys}

    def forget_keys(self) -> None:
        """Discards the UDP encryption keys of all peers, as a restart would."""
        self._by_id.clear()
        self._by_peer.clear()
        self._identities.clear()

    def start_handshake(self, bus_port: int) -> OutgoingHandshake:
        """Starts an outgoing handshake with the first secret, or else release 2.0's handshake over TLS. The
        caller sends the result's `hello`.
        """
        nonce = make_nonce(self.identity, self._random_bytes)
        if self.secrets:
            return OutgoingHandshake(self.secrets[0], bus_port, nonce)
        return OutgoingHandshake(b"", bus_port, nonce[: -len(KEYS_OFFERED)] + KEYS_OFFERED)

    def accept(self, hello: bytes) -> IncomingHandshake | None:
        """Verifies the first handshake message (`hello`) of an incoming bus connection, and returns the
        response and the new encryption keys. Returns None if the peer knows none of the secrets. Without a
        secret, anyone passes, so call it only over TLS.

        The new UDP keys are valid for receiving at once, because datagrams may arrive before the first
        encrypted TCP message. They are not used for sending yet, because `hello` could be a replay. The first
        encrypted TCP message rules that out. The caller must call install() when that message arrives, or
        drop() if it never does.
        """
        for secret in self.secrets or (b"",):
            if verify_hello(secret, hello):
                nonce = make_nonce(self.identity, self._random_bytes)
                agreed = derive_keys(secret, hello, nonce)
                return self.accepted(secret, identity_in(hello[PREFACE_BYTES:]), agreed, nonce + agreed.proof)
        return None

    def accepted(
        self, secret: bytes, identity: bytes, agreed: DerivedKeys, answer: bytes = b""
    ) -> IncomingHandshake:
        """Makes the UDP keys of an incoming handshake valid for receiving, as accept() describes."""
        keys = DatagramKeys(secret, agreed.key_id, agreed.to_opener, agreed.to_acceptor, identity)
        self._by_id[keys.key_id] = keys
        return IncomingHandshake(answer, RecordDecryptor(agreed.link_key), keys)

    def exchange(self, admission: Admission, peer_host: str, write: Callable[[bytes], None]) -> KeyExchange:
        """Returns this node's side of a handshake without a secret."""
        return KeyExchange(admission, self.identity, self._random_bytes, peer_host, write)

    @staticmethod
    def opened(secret: bytes, identity: bytes, agreed: DerivedKeys) -> tuple[RecordEncryptor, DatagramKeys]:
        """Returns the encryptor for TCP and the keys for UDP of a completed outgoing handshake."""
        keys = DatagramKeys(secret, agreed.key_id, agreed.to_acceptor, agreed.to_opener, identity)
        return RecordEncryptor(agreed.link_key), keys

    def install(self, keys: DatagramKeys) -> None:
        """Makes `keys` the encryption keys for UDP datagrams to the node that shares them. The previous
        keys stay valid for receiving.
        """
        if self.is_me(keys.identity):
            self.drop(keys)  # The keys of both ends would have the same id.
            return
        before = self._by_peer.pop(keys.identity, ())
        self._by_peer[keys.identity] = (*before[-1:], keys)
        self._by_id[keys.key_id] = keys
        for old in before[:-1]:
            self.drop(old)
        if len(self._by_peer) > PEERS_MAX:
            for old in self._by_peer.pop(next(iter(self._by_peer))):
                self.drop(old)

    def is_me(self, identity: bytes) -> bool:
        return bool(identity) and identity == self.identity

    def found_at(self, peer: Peer, identity: bytes) -> None:
        """Notes which node has accepted a connection at an address, or has sent a datagram from it."""
        self._identities[peer] = identity
        if len(self._identities) > PEERS_MAX:
            del self._identities[next(iter(self._identities))]

    def drop(self, keys: DatagramKeys) -> None:
        """Stops accepting datagrams that use these keys."""
        self._by_id.pop(keys.key_id, None)

    def encrypt(self, peer: Peer, frame: bytes, expected: bytes = b"", *, only: bool = False) -> bytes | None:
        """Encrypts an encoded message as a UDP datagram for the node with the identity `expected`. Without
        keys for that node, it encrypts for the node at `peer`, unless `only` is set and that is another one.
        Returns None if there are no suitable keys.
        """
        receiver = expected if only else b""
        for name in filter(None, (expected, self._identities.get(peer))):
            keys = self._by_peer.get(name)
            if keys and not keys[-1].is_lost and may_deliver(receiver, keys[-1].identity):
                keys[-1].last_sent = Sent(peer, frame, receiver)
                return keys[-1].encrypt(frame)
        return None

    def find(self, datagram: bytes) -> DatagramKeys | None:
        """Returns the keys for the key id in a datagram's header, or None if the id is unknown."""
        return self._by_id.get(datagram[len(ENCRYPTED_DATAGRAM) : KEY_ID_END])

    def handle_unknown_key(self, notice: bytes) -> Sent | None:
        """Handles a peer's notice that it lacks the UDP encryption keys that this node uses, for example
        after a restart.

        Stops sending with those keys, and returns the last frame for the caller to resend. Returns None if
        the notice is not about the current keys.
        """
        keys = self.find(notice)
        if keys is None or keys.last_sent is None or keys.is_lost:
            return None
        if self._by_peer[keys.identity][-1] is not keys:
            return None
        keys.is_lost = True
        return keys.last_sent


class IncomingHandshake(NamedTuple):
    """An accepted handshake: the response to send, the decryptor for TCP and the keys for UDP."""

    answer: bytes
    records: RecordDecryptor
    keys: DatagramKeys


class OutgoingHandshake:
    """The connecting side of the handshake in which two nodes prove the secret and derive their keys."""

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
        return KeyRing.opened(self.secret, identity_in(answer), agreed)
