"""Encrypts shared entries for one receiver, as release 2.0 expects.

Each message has its own key, from an X25519 exchange. That defeats recording even if cluster-secret leaks,
but authenticates no one. The bus does that.
"""

from __future__ import annotations

__lazy_modules__ = [
    "cryptography.exceptions",
    "cryptography.hazmat.primitives.asymmetric.x25519",
    "cryptography.hazmat.primitives.ciphers.aead",
    "cryptography.hazmat.primitives.hashes",
    "cryptography.hazmat.primitives.kdf.hkdf",
]

from collections.abc import Callable
from functools import cached_property
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from starling.protocol.gossip.fields import MalformedFrame

# cryptography is imported on first use, because it costs a node megabytes and slows its start.

_KEY_BYTES: Final = 32
_NONCE: Final = bytes(12)


class Encryption:
    """Holds this node's key pair. `secret(n)` returns n random bytes. An invalid key or message raises
    MalformedFrame.
    """

    def __init__(self, secret: Callable[[int], bytes]) -> None:
        self.secret = secret

    @cached_property
    def _private_key(self) -> X25519PrivateKey:
        return self._new_key()

    @property
    def public_key(self) -> bytes:
        return self._private_key.public_key().public_bytes_raw()

    def encrypt(self, receiver_key: bytes, data: bytes) -> bytes:
        key = self._new_key()
        return key.public_key().public_bytes_raw() + _cipher(key, receiver_key).encrypt(_NONCE, data, None)

    def decrypt(self, data: bytes) -> bytes:
        try:
            return _cipher(self._private_key, data[:_KEY_BYTES]).decrypt(_NONCE, data[_KEY_BYTES:], None)
        except InvalidTag:
            raise MalformedFrame("encrypted for another key") from None

    def _new_key(self) -> X25519PrivateKey:
        return X25519PrivateKey.from_private_bytes(self.secret(_KEY_BYTES))


def _cipher(own: X25519PrivateKey, other: bytes) -> ChaCha20Poly1305:
    try:
        secret = own.exchange(X25519PublicKey.from_public_bytes(other))
    except ValueError:
        raise MalformedFrame("invalid public key") from None
    return ChaCha20Poly1305(HKDF(SHA256(), _KEY_BYTES, None, b"starling shared state").derive(secret))
