"""Proofs, keys and seals that nodes make of a shared secret; layouts are in protocol/gossip/envelope.py.

Keys come from HKDF (RFC 5869), seals from ChaCha20-Poly1305 (RFC 8439). What opens a link and what accepts it
each give random bytes, and HKDF makes of the secret and these all that the two need: the acceptor's proof, a
key for the link, and keys for datagrams. So a recorded link is of no use to anyone: the acceptor's random
bytes are others the next time. Each key seals one direction only, and each number once.

Over a link that is encrypted already, an empty secret will do: its random bytes are then known to the two
alone, and so are the keys.

Whoever has the secret can read what was recorded before: there is no forward secrecy.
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

WINDOW: Final = 256
"""So far may datagrams overtake each other."""

_KEY_BYTES: Final = 32
_LENGTH: Final = struct.Struct(">I")
_RECORD_BYTES_MAX: Final = 1 + FRAME_BYTES_MAX + TAG_BYTES


def greeting(secret: bytes, bus_port: int, nonce: bytes) -> bytes:
    """The first words of a link's opener; `nonce` are random bytes of this link."""
    words = ENCRYPTED_LINK + bus_port.to_bytes(2, "big") + nonce
    return words + _proof(secret, words)


def is_by(secret: bytes, hello: bytes) -> bool:
    """Whether who has said this knows the secret, or has heard it from one that does."""
    return hmac.compare_digest(_proof(secret, hello[:-TAG_BYTES]), hello[-TAG_BYTES:])


def _proof(secret: bytes, words: bytes) -> bytes:
    # Strangers may ask for many of these: an HMAC takes a tenth of what HKDF does.
    return hmac.digest(_greeting_key(secret), words, "sha256")[:TAG_BYTES]


@lru_cache(maxsize=16)
def _greeting_key(secret: bytes) -> bytes:
    return _derive(secret, b"", b"greeting", _KEY_BYTES)


class Agreement(NamedTuple):
    """What both ends of a link make of the secret and of what each has said."""

    proof: bytes
    link_key: bytes
    key_id: bytes
    to_acceptor: bytes
    to_opener: bytes


def agree(secret: bytes, hello: bytes, nonce: bytes) -> Agreement:
    """`nonce` are the acceptor's random bytes."""
    sizes = (TAG_BYTES, _KEY_BYTES, KEY_ID_BYTES, _KEY_BYTES, _KEY_BYTES)
    opener_nonce = hello[PREFACE_BYTES : PREFACE_BYTES + NONCE_BYTES]
    made = _derive(secret, opener_nonce + nonce, b"link" + hello[:PREFACE_BYTES], sum(sizes))
    ends = [sum(sizes[: place + 1]) for place in range(len(sizes))]
    return Agreement(*(made[end - size : end] for size, end in zip(sizes, ends, strict=True)))


def _derive(secret: bytes, salt: bytes, purpose: bytes, size_bytes: int) -> bytes:
    return HKDF(SHA256(), size_bytes, salt, b"starling bus " + purpose).derive(secret)


class RecordSealer:
    """What leaves by a link."""

    def __init__(self, key: bytes) -> None:
        self._cipher = ChaCha20Poly1305(key)
        self._count = 0

    def seal(self, kind: int, frame: bytes) -> bytes:
        """The next record."""
        self._count += 1
        length = _LENGTH.pack(1 + len(frame) + TAG_BYTES)
        return length + self._cipher.encrypt(_nonce(self._count), bytes((kind,)) + frame, length)


class RecordOpener:
    """What arrives by a link."""

    def __init__(self, key: bytes) -> None:
        self._cipher = ChaCha20Poly1305(key)
        self._count = 0
        self._buffer = bytearray()

    def feed(self, data: bytes) -> list[tuple[int, bytes]]:
        """Kind and frame of the records that these bytes complete. Raises Forged where one was
        altered, left out, or is there twice: the link is then of no more use."""
        self._buffer += data
        found: list[tuple[int, bytes]] = []
        while len(self._buffer) >= _LENGTH.size:
            (length,) = _LENGTH.unpack_from(self._buffer)
            if not TAG_BYTES < length <= _RECORD_BYTES_MAX:
                raise AuthenticationFailed("not a sealed record")
            end = _LENGTH.size + length
            if len(self._buffer) < end:
                break
            found.append(self._open(bytes(self._buffer[:end])))
            del self._buffer[:end]
        return found

    def _open(self, record: bytes) -> tuple[int, bytes]:
        self._count += 1
        length, sealed = record[: _LENGTH.size], record[_LENGTH.size :]
        try:
            opened = self._cipher.decrypt(_nonce(self._count), sealed, length)
        except InvalidTag:
            raise AuthenticationFailed("a record that was altered, or is not the next one") from None
        return opened[0], opened[1:]


class DatagramKeys:
    """Those for datagrams to one peer, and from it. Ciphers are made when they are needed: each takes a
    kilobyte, and a large cluster has many peers that are seldom written to."""

    __slots__ = (
        "_from_peer",
        "_highest",
        "_seen",
        "_sent",
        "_to_peer",
        "key_id",
        "last_frame",
        "peer",
        "secret",
    )

    def __init__(self, secret: bytes, key_id: bytes, to_peer: bytes, from_peer: bytes) -> None:
        self.secret = secret
        self.key_id = key_id
        self.peer: tuple[str, int] | None = None
        """Host and bus port, once it is known that they are in use there."""
        self.last_frame = b""
        """What was sealed last: the peer may turn out to have no such key."""
        self._to_peer = to_peer
        self._from_peer = from_peer
        self._sent = 0
        self._highest = 0
        self._seen = 1  # a bit for each number from the highest down; 0 is none

    def seal(self, frame: bytes) -> bytes:
        """The next datagram."""
        self._sent += 1
        self.last_frame = frame
        header = ENCRYPTED_DATAGRAM + self.key_id + self._sent.to_bytes(8, "big")
        return header + ChaCha20Poly1305(self._to_peer).encrypt(_nonce(self._sent), frame, header)

    def open(self, data: bytes) -> bytes | None:
        """The frame in a datagram; None where it was altered, was here before or is very late."""
        number = int.from_bytes(data[KEY_ID_END:DATAGRAM_HEADER_BYTES], "big")
        ahead = number - self._highest
        if ahead <= -WINDOW or (ahead <= 0 and self._seen >> -ahead & 1):
            return None
        header, sealed = data[:DATAGRAM_HEADER_BYTES], data[DATAGRAM_HEADER_BYTES:]
        try:
            frame = ChaCha20Poly1305(self._from_peer).decrypt(_nonce(number), sealed, header)
        except InvalidTag:
            return None
        if ahead > 0:
            self._highest = number
            self._seen = (self._seen << min(ahead, WINDOW) | 1) & ((1 << WINDOW) - 1)
        else:
            self._seen |= 1 << -ahead
        return frame


def _nonce(number: int) -> bytes:
    return number.to_bytes(12, "big")
