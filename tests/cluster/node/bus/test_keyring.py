from __future__ import annotations

import random

import pytest

from starling.cluster.node.bus import keyring
from starling.cluster.node.bus.crypto import DatagramKeys
from starling.cluster.node.bus.keyring import KeyRing
from starling.protocol.gossip.envelope import UNKNOWN_KEY, identity_of

A, B = ("10.0.0.1", 17000), ("10.0.0.2", 17000)
OLD, NEW = b"old", b"new"


def ring(seed: int, *secrets: bytes) -> KeyRing:
    new_ring = KeyRing(random.Random(seed).randbytes)
    new_ring.identity = identity_of(str(seed))
    new_ring.set_secrets(secrets)
    return new_ring


def handshake(one: KeyRing, other: KeyRing) -> DatagramKeys:
    """Performs a complete bus handshake from the key ring `one` to `other`, including the first encrypted
    message, and returns the UDP encryption keys that `other` derived.
    """
    outgoing = one.start_handshake(A[1])
    accepted = other.accept(outgoing.hello)
    assert accepted is not None
    agreed = outgoing.finish(accepted.answer)
    assert agreed is not None
    one.install(agreed[1])
    one.found_at(B, other.identity)
    assert accepted.records.feed(agreed[0].encrypt(0, b"frame")) == [(0, b"frame")]
    other.install(accepted.keys)
    other.found_at(A, one.identity)
    return accepted.keys


def decrypted(receiver: KeyRing, datagram: bytes | None) -> bytes | None:
    assert datagram is not None
    keys = receiver.find(datagram)
    return keys.decrypt(datagram) if keys is not None else None


def test_a_handshake_yields_keys_for_both_directions() -> None:
    one, other = ring(1, OLD), ring(2, OLD)
    assert one.encrypt(B, b"x") is None
    handshake(one, other)
    assert decrypted(other, one.encrypt(B, b"to b")) == b"to b"
    assert decrypted(one, other.encrypt(A, b"to a")) == b"to a"


def test_the_first_secret_is_used_for_sending_and_all_are_accepted() -> None:
    assert ring(1, NEW).accept(ring(2, OLD, NEW).start_handshake(1).hello) is None
    assert ring(1, NEW, OLD).accept(ring(2, OLD).start_handshake(1).hello) is not None


@pytest.mark.parametrize("index", [0, 31, 32, 47])
def test_the_handshake_response_must_prove_the_secret(index: int) -> None:
    outgoing = ring(1, OLD).start_handshake(1)
    accepted = ring(2, OLD).accept(outgoing.hello)
    assert accepted is not None
    answer = accepted.answer
    assert outgoing.finish(answer) is not None
    assert outgoing.finish(answer[:index] + bytes([answer[index] ^ 1]) + answer[index + 1 :]) is None
    assert outgoing.finish(answer + b"x") is None


def test_the_last_two_keys_of_a_peer_are_kept() -> None:
    one, other = ring(1, OLD), ring(2, OLD)
    datagrams = []
    for _ in range(3):
        handshake(one, other)
        datagrams.append(one.encrypt(B, b"x"))
    assert [decrypted(other, datagram) for datagram in datagrams] == [None, b"x", b"x"]


def test_removing_a_secret_discards_its_keys() -> None:
    one, other = ring(1, OLD), ring(2, NEW, OLD)
    handshake(one, other)
    other.set_secrets((NEW,))
    assert other.encrypt(A, b"x") is None
    assert decrypted(other, one.encrypt(B, b"x")) is None


def test_an_unknown_key_notice_discards_only_the_current_key() -> None:
    one, other = ring(1, OLD), ring(2, OLD)
    unused = handshake(one, other)
    keys = handshake(one, other)
    one.encrypt(B, b"last")
    assert one.handle_unknown_key(UNKNOWN_KEY + unused.key_id) is None
    assert one.handle_unknown_key(UNKNOWN_KEY + keys.key_id) == (B, b"last", b"")
    assert one.encrypt(B, b"x") is None
    assert one.handle_unknown_key(UNKNOWN_KEY + keys.key_id) is None


def test_the_number_of_peers_with_keys_is_limited(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyring, "PEERS_MAX", 3)
    one = ring(1, OLD)
    names = [identity_of(f"peer {number}") for number in range(5)]
    for number, name in enumerate(names):
        one.install(DatagramKeys(OLD, b"%08d" % number, bytes(32), bytes(32), name))
    has_key = [one.encrypt(B, b"x", name) is not None for name in names]
    assert has_key == [False, False, True, True, True]
    assert one.find(b"SE%08d" % 1) is None
