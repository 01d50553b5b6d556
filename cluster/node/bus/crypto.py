"""Authentication and encryption of the cluster bus with a shared secret. See protocol/gossip/envelope.py for
the wire format.

Keys are derived with HKDF (RFC 5869), and frames are encrypted with ChaCha20-Poly1305 (RFC 8439). Both ends
of a link contribute a random nonce. From the secret and the two nonces, HKDF derives the acceptor's proof,
the link key and the datagram keys. A recorded link cannot be replayed, because the acceptor picks a new nonce
each time. Each key is used in one direction only, and never twice with the same sequence number.

Release 2.0 uses an empty secret on a TLS link, where only the two ends know the nonces.

There is no forward secrecy: anyone who learns the secret can decrypt recorded traffic.
"""

from __future__ import annotations

import hmac
import struct
from functools import lru_cache
from typing import Final, NamedTuple

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from starling.protocol.gossip.codec import FRAME_BYTES_MAX
from starling.protocol.gossip.envelope import (
    DATAGRAM_HEADER_BYTES,
    ENCRYPTED_DATAGRAM,
    ENCRYPTED_LINK,
    KEY_ID_BYTES,
    KEY_ID_END,
    NONCE_BYTES,
    PREFACE_BYTES,
    TAG_BYTES,
    AuthenticationFailed,
)

REPLAY_WINDOW: Final = 256
"""The size of the anti-replay window. An encrypted datagram is dropped if its sequence number is this far or
further behind the highest one received.
"""

_KEY_BYTES: Final = 32
_LENGTH: Final = struct.Struct(">I")
_RECORD_BYTES_MAX: Final = 1 + FRAME_BYTES_MAX + TAG_BYTES


def make_hello(secret: bytes, bus_port: int, nonce: bytes) -> bytes:
    """Builds the first handshake message of an encrypted link. `nonce` must be fresh random bytes."""
    body = ENCRYPTED_LINK + bus_port.to_bytes(2, "big") + nonce
    return body + _proof(secret, body)


def verify_hello(secret: bytes, hello: bytes) -> bool:
    """Whether `hello` was created with this secret. A valid one may still be a replay."""
    return hmac.compare_digest(_proof(secret, hello[:-TAG_BYTES]), hello[-TAG_BYTES:])


def _proof(secret: bytes, body: bytes) -> bytes:
    # Unauthenticated peers can trigger this at will, so it uses HMAC, which costs a tenth of HKDF.
    return hmac.digest(_hello_key(secret), body, "sha256")[:TAG_BYTES]


@lru_cache(maxsize=16)
def _hello_key(secret: bytes) -> bytes:
    return _derive(secret, b"", b"greeting", _KEY_BYTES)


class DerivedKeys(NamedTuple):
    """The keys, key id and proof that both ends derive from the secret and their handshake's nonces."""

    proof: bytes
    link_key: bytes
    key_id: bytes
    to_acceptor: bytes
    to_opener: bytes


def derive_keys(secret: bytes, hello: bytes, nonce: bytes) -> DerivedKeys:
    """Derives a connection's keys from the secret, the connecting side's `hello` and the other's `nonce`."""
    sizes = (TAG_BYTES, _KEY_BYTES, KEY_ID_BYTES, _KEY_BYTES, _KEY_BYTES)
    opener_nonce = hello[PREFACE_BYTES : PREFACE_BYTES + NONCE_BYTES]
    material = _derive(secret, opener_nonce + nonce, b"link" + hello[:PREFACE_BYTES], sum(sizes))
    ends = [sum(sizes[: index + 1]) for index in range(len(sizes))]
    return DerivedKeys(*(material[end - size : end] for size, end in zip(sizes, ends, strict=True)))


def _derive(secret: bytes, salt: bytes, purpose: bytes, size_bytes: int) -> bytes:
    return HKDF(SHA256(), size_bytes, salt, b"starling bus " + purpose).derive(secret)


class RecordEncryptor:
    """Encrypts the messages sent over one TCP connection, each as a length-prefixed record."""

    def __init__(self, key: bytes) -> None:
        self._cipher = ChaCha20Poly1305(key)
        self._count = 0

    def encrypt(self, kind: int, frame: bytes) -> bytes:
        """Returns an encoded message and its one-byte `kind` as the stream's next encrypted record."""
        self._count += 1
        length = _LENGTH.pack(1 + len(frame) + TAG_BYTES)
        return length + self._cipher.encrypt(_nonce(self._count), bytes((kind,)) + frame, length)


class RecordDecryptor:
    """Splits the input of one TCP connection into length-prefixed records, and decrypts them."""

    def __init__(self, key: bytes) -> None:
        self._cipher = ChaCha20Poly1305(key)
        self._count = 0
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[tuple[int, bytes]]:
        """Buffers bytes received over TCP, and returns (kind byte, encoded message) for each encrypted record
        that is now complete. Raises AuthenticationFailed if a record was altered, omitted or repeated, after
        which the connection is unusable.
        """
        self._buffer += data
        found: list[tuple[int, bytes]] = []
        while len(self._buffer) >= _LENGTH.size:
            (length,) = _LENGTH.unpack_from(self._buffer)
            if not TAG_BYTES < length <= _RECORD_BYTES_MAX:
                raise AuthenticationFailed("invalid length of an encrypted record")
            end = _LENGTH.size + length
            if len(self._buffer) < end:
                break
            found.append(self._decrypt(bytes(self._buffer[:end])))
            del self._buffer[:end]
        return found

    def _decrypt(self, record: bytes) -> tuple[int, bytes]:
        self._count += 1
        length, ciphertext = record[: _LENGTH.size], record[_LENGTH.size :]
        try:
            plaintext = self._cipher.decrypt(_nonce(self._count), ciphertext, length)
        except InvalidTag:
            raise AuthenticationFailed("record was altered or is out of sequence") from None
        return plaintext[0], plaintext[1:]


class Sent(NamedTuple):
    """A frame, its destination, and the identity of the only node that may get it, or b"" for any."""

    to: tuple[str, int]
    frame: bytes
    receiver: bytes


class DatagramKeys:
    """The encryption keys and sequence numbers for UDP datagrams to and from one peer.

    Cipher objects are created per datagram: each takes a kilobyte, and a large cluster has many peers that
    are rarely contacted.
    """

    __slots__ = (
        "_from_peer",
        "_highest",
        "_seen",
        "_sent",
        "_to_peer",
        "identity",
        "is_lost",
        "key_id",
        "last_sent",
        "secret",
    )

    def __init__(
        self, secret: bytes, key_id: bytes, to_peer: bytes, from_peer: bytes, identity: bytes
    ) -> None:
        self.secret = secret
        self.key_id = key_id
        self.identity = identity
        """The node that shares these keys."""
        self.is_lost = False
        """Set once a datagram has reached a node that lacks these keys. They then serve only to receive."""
        self.last_sent: Sent | None = None
        """The last frame encrypted with these keys, which is sent again if they turn out to be lost."""
        self._to_peer = to_peer
        self._from_peer = from_peer
        self._sent = 0
        self._highest = 0
        self._seen = 1  # Bit n is set if number `_highest - n` has arrived. Number 0 is never valid.

    def encrypt(self, frame: bytes) -> bytes:
        """Returns an encoded message as a datagram, encrypted under the next sequence number."""
        self._sent += 1
        header = ENCRYPTED_DATAGRAM + self.key_id + self._sent.to_bytes(8, "big")
        return header + ChaCha20Poly1305(self._to_peer).encrypt(_nonce(self._sent), frame, header)

    def decrypt(self, data: bytes) -> bytes | None:
        """Decrypts a datagram. Returns None if it is altered, a replay or older than REPLAY_WINDOW."""
        number = int.from_bytes(data[KEY_ID_END:DATAGRAM_HEADER_BYTES], "big")
        ahead = number - self._highest
        if ahead <= -REPLAY_WINDOW or (ahead <= 0 and self._seen >> -ahead & 1):
            return None
        header, ciphertext = data[:DATAGRAM_HEADER_BYTES], data[DATAGRAM_HEADER_BYTES:]
        try:
            frame = ChaCha20Poly1305(self._from_peer).decrypt(_nonce(number), ciphertext, header)
        except InvalidTag:
            return None
        if ahead > 0:
            self._highest = number
            self._seen = (self._seen << min(ahead, REPLAY_WINDOW) | 1) & ((1 << REPLAY_WINDOW) - 1)
        else:
            self._seen |= 1 << -ahead
        return frame


def _nonce(number: int) -> bytes:
    return number.to_bytes(12, "big")
