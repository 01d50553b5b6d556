"""The handshake of a bus link without `cluster-secret`. protocol/gossip/envelope.py has the wire format.

Each node has a permanent X25519 key (RFC 7748), and draws another for each handshake. Three Diffie-Hellman
results and all that was sent make up the link's secret. Only the owners of the two permanent keys can compute
it, and a key that leaks later does not decrypt recorded traffic.

Each side then proves the passwords that it knows, with an HMAC of that secret under each password's join key,
and under its hash for release 2.0. A proof is thus useless on another link, reveals no password, and gives an
eavesdropper nothing to test guesses against. The acceptor proves only what the opener has proved, so
connecting to a node reveals nothing to guess against either.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable, Generator, Iterable
from typing import Final, NamedTuple

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.admission import UNPROVEN, Admission, Applicant
from starling.cluster.node.bus.crypto import DerivedKeys, derive_keys
from starling.protocol.gossip.envelope import (
    ADMITTED,
    KEYED_HELLO_BYTES,
    KEYED_LINK,
    NEEDS_PASSWORD,
    NODE_KEY_BYTES,
    NONCE_BYTES,
    PASSWORDS_MAX,
    PREFACE_BYTES,
    REFUSALS,
    TAG_BYTES,
    AuthenticationFailed,
    identity_in,
    make_nonce,
)

_INTRODUCTION_BYTES: Final = NONCE_BYTES + 2 * NODE_KEY_BYTES
_OPENER, _ACCEPTOR = b"starling bus opener ", b"starling bus acceptor "


class Outcome(NamedTuple):
    """`verdict` is a result of Admission.judge(), and `is_ours` says which side gave it."""

    verdict: bytes
    is_ours: bool
    agreed: tuple[Applicant, DerivedKeys] | None = None


_Steps = Generator[int, bytes, Outcome]
"""Yields how many bytes it needs next."""


def public_key_of(private_key: bytes) -> bytes:
    return X25519PrivateKey.from_private_bytes(private_key).public_key().public_bytes_raw()


def _tag(key: bytes, data: bytes) -> bytes:
    return hmac.digest(key, data, "sha256")[:TAG_BYTES]


class KeyExchange:
    """One side of one handshake. Call open() or accept(), and then feed() until it has an outcome."""

    def __init__(
        self,
        admission: Admission,
        identity: bytes,
        random_bytes: Callable[[int], bytes],
        peer_host: str,
        write: Callable[[bytes], None],
    ) -> None:
        self.unread = b""
        self._admission, self._peer_host, self._write = admission, peer_host, write
        self._permanent = X25519PrivateKey.from_private_bytes(admission.private_key)
        self._ephemeral = X25519PrivateKey.from_private_bytes(random_bytes(NODE_KEY_BYTES))
        keys = (each.public_key().public_bytes_raw() for each in (self._permanent, self._ephemeral))
        self._introduction = make_nonce(identity, random_bytes) + b"".join(keys)
        self._secret = b""

    def open(self, bus_port: int, to: Address) -> None:
        self._begin(self._as_opener(bus_port, to))

    def accept(self, hello: bytes) -> None:
        self._begin(self._as_acceptor(hello))

    def _begin(self, steps: _Steps) -> None:
        self._steps, self._needed_bytes = steps, next(steps)

    def feed(self, data: bytes) -> Outcome | None:
        """Raises AuthenticationFailed if the peer does not own its key, or the handshake was altered."""
        self.unread += data
        while len(self.unread) >= self._needed_bytes:
            part, self.unread = self.unread[: self._needed_bytes], self.unread[self._needed_bytes :]
            try:
                self._needed_bytes = self._steps.send(part)
            except StopIteration as end:
                outcome: Outcome = end.value
                return outcome
        return None

    def _as_opener(self, bus_port: int, to: Address) -> _Steps:
        preface = KEYED_LINK + bus_port.to_bytes(2, "big")
        hello = preface + self._introduction + bytes((self._admission.has_old_members,))
        self._write(hello)
        theirs = yield _INTRODUCTION_BYTES
        self._agree(theirs, hello + theirs, is_opener=True)
        provable = self._admission.provable()[:PASSWORDS_MAX]
        self._write(self._proofs(_OPENER, provable))
        verdict = yield len(ADMITTED)
        if verdict in REFUSALS:
            return Outcome(verdict, is_ours=False)
        applicant = yield from self._read_proofs(_ACCEPTOR, theirs, provable)
        applicant = applicant._replace(dialed=to)
        if (verdict := self._admission.judge(applicant)) != ADMITTED:
            return self._refuse(verdict)
        return Outcome(
            ADMITTED, is_ours=True, agreed=(applicant, derive_keys(self._secret, hello, theirs[:NONCE_BYTES]))
        )

    def _as_acceptor(self, hello: bytes) -> _Steps:
        theirs = hello[PREFACE_BYTES : KEYED_HELLO_BYTES - 1]
        self._agree(theirs, hello + self._introduction, is_opener=False)
        self._write(self._introduction)
        applicant = yield from self._read_proofs(_OPENER, theirs, self._admission.provable())
        applicant = applicant._replace(has_old_members=bool(hello[-1]))
        if (verdict := self._admission.judge(applicant)) != ADMITTED:
            return self._refuse(verdict)
        self._write(ADMITTED + self._proofs(_ACCEPTOR, applicant.proven))
        keys = derive_keys(self._secret, hello, self._introduction[:NONCE_BYTES])
        return Outcome(ADMITTED, is_ours=True, agreed=(applicant, keys))

    def _refuse(self, verdict: bytes) -> Outcome:
        self._write(NEEDS_PASSWORD if verdict == UNPROVEN else verdict)
        return Outcome(verdict, is_ours=True)

    def _agree(self, theirs: bytes, transcript: bytes, *, is_opener: bool) -> None:
        permanent = X25519PublicKey.from_public_bytes(theirs[NONCE_BYTES:-NODE_KEY_BYTES])
        ephemeral = X25519PublicKey.from_public_bytes(theirs[-NODE_KEY_BYTES:])
        try:
            mixed = [self._permanent.exchange(ephemeral), self._ephemeral.exchange(permanent)]
            results = [self._ephemeral.exchange(ephemeral), *(mixed if is_opener else reversed(mixed))]
        except ValueError:
            raise AuthenticationFailed("invalid public key") from None
        self._secret = hmac.digest(transcript, b"".join(results), "sha256")

    def _proofs(self, role: bytes, provable: Iterable[bytes]) -> bytes:
        proofs = b"".join([_tag(each, role + self._secret) for each in provable])
        return bytes((len(proofs) // TAG_BYTES,)) + proofs + _tag(self._secret, role + proofs)

    def _read_proofs(
        self, role: bytes, theirs: bytes, provable: list[bytes]
    ) -> Generator[int, bytes, Applicant]:
        (count,) = yield 1
        if count > PASSWORDS_MAX:
            raise AuthenticationFailed("too many passwords in a handshake")
        data = yield (count + 1) * TAG_BYTES
        if not hmac.compare_digest(data[-TAG_BYTES:], _tag(self._secret, role + data[:-TAG_BYTES])):
            raise AuthenticationFailed("handshake was altered, or the peer does not own its key")
        proofs = {data[start : start + TAG_BYTES] for start in range(0, count * TAG_BYTES, TAG_BYTES)}
        proven = tuple(each for each in provable if _tag(each, role + self._secret) in proofs)
        public_key = theirs[NONCE_BYTES:-NODE_KEY_BYTES]
        return Applicant(identity_in(theirs), public_key, self._peer_host, proven, None)
