from __future__ import annotations

import random

import pytest

from starling.cluster.node.bus import keyring
from starling.cluster.node.bus.crypto import DatagramKeys
from starling.cluster.node.bus.keyring import KeyRing
from starling.protocol.gossip.envelope import UNKNOWN_KEY

A, B = ("10.0.0.1", 17000), ("10.0.0.2", 17000)
OLD, NEW = b"old", b"new"


def ring(seed: int, *secrets: bytes) -> KeyRing:
    made = KeyRing(random.Random(seed).randbytes)
    made.set_secrets(secrets)
    return made


def meet(one: KeyRing, other: KeyRing) -> DatagramKeys:
    """A link from A to B, up to its first record; B's keys."""
    call = one.start_handshake(A[1])
    accepted = other.accept(call.hello)
    assert accepted is not None
    agreed = call.finish(accepted.answer)
    assert agreed is not None
    one.install(B, agreed[1])
    assert accepted.records.feed(agreed[0].encrypt(0, b"frame")) == [(0, b"frame")]
    other.install(A, accepted.keys)
    return accepted.keys


def heard(by: KeyRing, datagram: bytes | None) -> bytes | None:
    assert datagram is not None
    keys = by.find(datagram)
    return keys.decrypt(datagram) if keys is not None else None


def test_a_link_brings_keys_for_both_directions() -> None:
    one, other = ring(1, OLD), ring(2, OLD)
    assert one.encrypt(B, b"x") is None
    meet(one, other)
    assert heard(other, one.encrypt(B, b"to b")) == b"to b"
    assert heard(one, other.encrypt(A, b"to a")) == b"to a"


def test_the_first_secret_is_used_and_each_is_believed() -> None:
    assert ring(1, NEW).accept(ring(2, OLD, NEW).start_handshake(1).hello) is None
    assert ring(1, NEW, OLD).accept(ring(2, OLD).start_handshake(1).hello) is not None


@pytest.mark.parametrize("place", [0, 31, 32, 47])
def test_an_answer_must_show_the_secret_as_well(place: int) -> None:
    call = ring(1, OLD).start_handshake(1)
    accepted = ring(2, OLD).accept(call.hello)
    assert accepted is not None
    answer = accepted.answer
    assert call.finish(answer) is not None
    assert call.finish(answer[:place] + bytes([answer[place] ^ 1]) + answer[place + 1 :]) is None
    assert call.finish(answer + b"x") is None


def test_the_last_two_keys_of_a_peer_are_known() -> None:
    one, other = ring(1, OLD), ring(2, OLD)
    datagrams = []
    for _ in range(3):
        meet(one, other)
        datagrams.append(one.encrypt(B, b"x"))
    assert [heard(other, datagram) for datagram in datagrams] == [None, b"x", b"x"]


def test_keys_by_a_secret_that_is_believed_no_more_are_gone() -> None:
    one, other = ring(1, OLD), ring(2, NEW, OLD)
    meet(one, other)
    other.set_secrets((NEW,))
    assert other.encrypt(A, b"x") is None
    assert heard(other, one.encrypt(B, b"x")) is None


def test_a_peer_may_say_that_it_has_forgotten_the_key_in_use() -> None:
    one, other = ring(1, OLD), ring(2, OLD)
    unused = meet(one, other)
    keys = meet(one, other)
    one.encrypt(B, b"last")
    assert one.handle_unknown_key(UNKNOWN_KEY + unused.key_id) is None
    assert one.handle_unknown_key(UNKNOWN_KEY + keys.key_id) == (B, b"last")
    assert one.encrypt(B, b"x") is None
    assert one.handle_unknown_key(UNKNOWN_KEY + keys.key_id) is None


def test_so_many_peers_are_remembered(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(keyring, "PEERS_MAX", 3)
    one = ring(1, OLD)
    for port in range(5):
        one.install(("10.0.0.3", port), DatagramKeys(OLD, b"%08d" % port, bytes(32), bytes(32)))
    sealed = [one.encrypt(("10.0.0.3", port), b"x") is not None for port in range(5)]
    assert sealed == [False, False, True, True, True]
    assert one.find(b"SE%08d" % 1) is None
