"""Tests for the handshake of two nodes without a cluster secret."""

import random

import pytest

from starling.cluster.core.effects import Address
from starling.cluster.node.bus.key_exchange import KeyExchange, public_key_of
from starling.protocol.gossip.envelope import (
    ADMITTED,
    KEYED_HELLO_BYTES,
    NEEDS_PASSWORD,
    PREFACE_BYTES,
    TAG_BYTES,
    AuthenticationFailed,
)

TO = Address("10.0.0.1", 17000)


class Side:
    """One end of a link, which gives every peer the same verdict."""

    has_old_members = False

    def __init__(self, name, hashes=(), verdict=ADMITTED, seed=0):
        self.private_key, self.hashes, self.verdict = name * 32, list(hashes), verdict
        self.sent, self.outcome = [], None
        randbytes = random.Random(name[0] + 256 * seed).randbytes
        self.exchange = KeyExchange(self, name * 12, randbytes, "10.0.0.1", self.sent.append)

    def provable(self):
        return self.hashes

    def judge(self, _applicant):
        return self.verdict

    def receive(self, data):
        for byte in data:
            self.outcome = self.exchange.feed(bytes((byte,)))


def shake(opener, acceptor, change=lambda _number, data: data):
    opener.exchange.open(17000, TO)
    acceptor.exchange.accept(change(0, opener.sent[0]))
    opener.receive(change(1, acceptor.sent[0]))
    acceptor.receive(change(2, opener.sent[1]))
    opener.receive(change(3, acceptor.sent[1]))


def test_both_sides_learn_the_same_keys_and_their_common_passwords():
    opener, acceptor = Side(b"a", [b"one", b"two"]), Side(b"b", [b"two", b"three"])
    shake(opener, acceptor)
    (of_acceptor, keys), (of_opener, other_keys) = opener.outcome.agreed, acceptor.outcome.agreed
    assert keys == other_keys
    assert of_opener == (b"a" * 12, public_key_of(opener.private_key), "10.0.0.1", (b"two",), None, False)
    assert of_acceptor == (b"b" * 12, public_key_of(acceptor.private_key), "10.0.0.1", (b"two",), TO, False)


def test_the_acceptor_proves_no_password_that_the_opener_lacks():
    shake(Side(b"a", [b"guess"]), acceptor := Side(b"b", [b"password"]))
    assert acceptor.sent[1][:-TAG_BYTES] == ADMITTED + b"\0"


def test_a_refused_opener_gets_only_the_reason():
    shake(opener := Side(b"a"), acceptor := Side(b"b", [b"password"], NEEDS_PASSWORD))
    assert acceptor.sent[1] == NEEDS_PASSWORD
    assert opener.outcome == (NEEDS_PASSWORD, False, None)


def test_a_recorded_handshake_fails_on_another_link():
    shake(opener := Side(b"a", [b"password"]), Side(b"b", [b"password"]))
    later = Side(b"b", [b"password"], seed=1)
    later.exchange.accept(opener.sent[0])
    with pytest.raises(AuthenticationFailed):
        later.receive(opener.sent[1])


@pytest.mark.parametrize(
    ("number", "index"),
    [(0, 9), (0, 15), (0, 50), (0, 80), (0, -1), (1, 5), (1, 40), (1, 70), (2, 1), (3, 9)],
)
def test_an_altered_handshake_fails(number, index):
    def flip(current, data):
        changed = bytearray(data)
        changed[index if current == number else 0] ^= current == number
        return bytes(changed)

    with pytest.raises(AuthenticationFailed):
        shake(Side(b"a", [b"password"]), Side(b"b", [b"password"]), flip)


@pytest.mark.parametrize("index", [0, 1], ids=["opener", "acceptor"])
def test_a_public_key_is_useless_without_its_private_key(index):
    sides = Side(b"a"), Side(b"b")
    exchange = sides[index].exchange
    own_key = public_key_of(sides[index].private_key)
    exchange._introduction = exchange._introduction.replace(own_key, public_key_of(b"c" * 32))
    with pytest.raises(AuthenticationFailed):
        shake(*sides)


def test_a_key_of_low_order_is_rejected():
    with pytest.raises(AuthenticationFailed, match="invalid public key"):
        Side(b"b").exchange.accept(b"x" * PREFACE_BYTES + bytes(KEYED_HELLO_BYTES - PREFACE_BYTES))
