"""How frames (encoded cluster bus messages) travel over UDP and TCP.

Numbers are big-endian. A TCP link carries frames in one direction only.

With a secret, the initiator of a link first sends

    8      "STARLNG2"
    2      the initiator's bus port
    32     its nonce
    16     proof that it knows the secret

A peer with a different secret, or none, replies "STARLNG0". Otherwise it replies

    32     its nonce
    16     proof that the peer also knows the secret

Both nonces enter the proofs and the keys. A nonce names the node that sent it:

    4      "SNID"
    12     the node's identity, a hash of its node id
    16     random bytes

Without a secret, the nodes use their own keys (cluster/node/bus/key_exchange.py). The initiator sends

    8      "STARLNG3"
    2      the initiator's bus port
    32     its nonce
    32     its permanent public key
    32     its public key for this handshake
    1      1 if its members may run release 2.0, else 0

The peer replies with its own nonce and two keys. The initiator then sends

    1      the number of proofs
    16     each proof of a password's join key or hash
    16     authentication tag

The peer replies with one of REFUSALS, or with ADMITTED and its own proofs in the same form. If the initiator
refuses the peer, it sends one of REFUSALS too.

Over TLS, release 2.0 knows only the first handshake, with an empty secret. A node that may meet that release
therefore begins with it, and ends its nonce with KEYS_OFFERED. A later release replies "STARLNG3" to that,
and the initiator starts over with the second handshake.

After either handshake, the initiator sends records, encrypted and authenticated with a per-link key and
implicitly numbered:

    4      length of what follows
    1      0, or DATAGRAM_FALLBACK: the frame is sent over TCP because there is no datagram key
           the frame, or nothing if the record only completes the handshake
    16     authentication tag

The handshake also gives both ends a datagram key for each direction. An encrypted datagram is

    2      "SE"
    8      key id, the same for both directions
    8      sequence number under this key, starting at 1
           the frame
    16     authentication tag

A node that does not know a key id replies as follows, and the sender opens a link to agree on a new key:

    2      "SF"
    8      key id
"""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from hashlib import blake2s
from typing import Final

from starling.protocol.gossip.fields import MalformedFrame

PLAIN_LINK: Final = b"STARLNG1"
"""Starts a link of the open bus of release 1.4, which is recognized only to say why it is refused."""
RELAY_LINK: Final = b"STARLNGR"
"""Starts a connection that carries relayed clients instead of frames (cluster/node/standalone/)."""
ENCRYPTED_LINK: Final = b"STARLNG2"
REFUSAL: Final = b"STARLNG0"
PREFACE_BYTES: Final = len(PLAIN_LINK) + 2
NONCE_BYTES: Final = 32
TAG_BYTES: Final = 16
HELLO_BYTES: Final = PREFACE_BYTES + NONCE_BYTES + TAG_BYTES
RESPONSE_BYTES: Final = NONCE_BYTES + TAG_BYTES
DATAGRAM_FALLBACK: Final = 1

KEYED_LINK: Final = b"STARLNG3"
KEYS_OFFERED: Final = b"KEYS"
NODE_KEY_BYTES: Final = 32
KEYED_HELLO_BYTES: Final = PREFACE_BYTES + NONCE_BYTES + 2 * NODE_KEY_BYTES + 1
PASSWORDS_MAX: Final = 64
ADMITTED: Final = b"STARLNGA"
NEEDS_PASSWORD: Final = b"STARLNGP"
NOT_LOCAL: Final = b"STARLNGL"
"""The node is in protected mode."""
NEEDS_TLS: Final = b"STARLNGT"
"""Only client certificates protect the node, and its bus cannot check them."""
NOT_YET: Final = b"STARLNGW"
"""The node cannot tell yet which passwords are valid."""
REFUSALS: Final = (NEEDS_PASSWORD, NOT_LOCAL, NEEDS_TLS, NOT_YET)

ENCRYPTED_DATAGRAM: Final = b"SE"
UNKNOWN_KEY: Final = b"SF"
KEY_ID_BYTES: Final = 8
KEY_ID_END: Final = len(ENCRYPTED_DATAGRAM) + KEY_ID_BYTES
DATAGRAM_HEADER_BYTES: Final = KEY_ID_END + 8

_IDENTIFIED: Final = b"SNID"
_IDENTITY_BYTES: Final = 12


@lru_cache(maxsize=64)
def identity_of(node_id: str) -> bytes:
    """Returns the name of a node in a handshake, or b"" for an empty id."""
    return blake2s(node_id.encode(), digest_size=_IDENTITY_BYTES).digest() if node_id else b""


def make_nonce(identity: bytes, random_bytes: Callable[[int], bytes]) -> bytes:
    start = _IDENTIFIED + identity if identity else b""
    return start + random_bytes(NONCE_BYTES - len(start))


def identity_in(nonce: bytes) -> bytes:
    """Returns the identity at the start of a nonce, or b"" if it has none."""
    return nonce[len(_IDENTIFIED) :][:_IDENTITY_BYTES] if nonce.startswith(_IDENTIFIED) else b""


def may_deliver(receiver: bytes, peer: bytes) -> bool:
    """Returns whether a frame for the identity `receiver` may go to `peer`. Either is b"" if unknown."""
    return not receiver or not peer or receiver == peer


class AuthenticationFailed(MalformedFrame):
    """An encrypted message failed authentication: its sender lacks the key, or it was altered or replayed."""
