from __future__ import annotations

import pytest

from starling.cluster.node.bus.crypto import (
    REPLAY_WINDOW,
    DatagramKeys,
    RecordDecryptor,
    RecordEncryptor,
    derive_keys,
    make_hello,
    verify_hello,
)
from starling.protocol.gossip.envelope import HELLO_BYTES, NONCE_BYTES, RESPONSE_BYTES, AuthenticationFailed

SECRET = b"nobody else's"
KEY, OTHER_KEY = b"k" * 32, b"o" * 32


def test_a_hello_proves_knowledge_of_the_secret() -> None:
    hello = make_hello(SECRET, 17000, bytes(NONCE_BYTES))
    assert len(hello) == HELLO_BYTES
    assert hello.startswith(b"STARLNG2\x42\x68")
    assert verify_hello(SECRET, hello)
    assert not verify_hello(SECRET + b"s", hello)
    for index in range(HELLO_BYTES):
        assert not verify_hello(SECRET, hello[:index] + bytes([hello[index] ^ 1]) + hello[index + 1 :])


def test_each_link_has_its_own_keys() -> None:
    hello = make_hello(SECRET, 17000, bytes(NONCE_BYTES))
    agreed = derive_keys(SECRET, hello, bytes(NONCE_BYTES))
    assert derive_keys(SECRET, hello, bytes(NONCE_BYTES)) == agreed
    assert NONCE_BYTES + len(agreed.proof) == RESPONSE_BYTES
    others = [
        derive_keys(SECRET, hello, b"x" * NONCE_BYTES),
        derive_keys(SECRET, make_hello(SECRET, 17000, b"x" * NONCE_BYTES), bytes(NONCE_BYTES)),
        derive_keys(SECRET, make_hello(SECRET, 17001, bytes(NONCE_BYTES)), bytes(NONCE_BYTES)),
        derive_keys(b"", hello, bytes(NONCE_BYTES)),
    ]
    assert len({part for each in (agreed, *others) for part in each}) == 25


def test_records_are_decrypted_in_order_however_the_stream_is_split() -> None:
    encryptor = RecordEncryptor(KEY)
    stream = encryptor.encrypt(0, b"one") + encryptor.encrypt(1, b"") + encryptor.encrypt(0, b"x" * 70_000)
    for size in (997, len(stream)):
        decryptor = RecordDecryptor(KEY)
        found = [
            each for at in range(0, len(stream), size) for each in decryptor.feed(stream[at : at + size])
        ]
        assert found == [(0, b"one"), (1, b""), (0, b"x" * 70_000)]


def test_altered_repeated_missing_or_foreign_records_are_rejected() -> None:
    encryptor = RecordEncryptor(KEY)
    first, second = encryptor.encrypt(0, b"one"), encryptor.encrypt(0, b"two")
    altered = [
        first[:index] + bytes([first[index] ^ 1]) + first[index + 1 :] for index in range(4, len(first))
    ]
    lengths = [bytes(4) + first, b"\xff" + first, b"\0\0\0\x10" + first[4:]]
    for stream in [*altered, *lengths, first + first, second, RecordEncryptor(OTHER_KEY).encrypt(0, b"one")]:
        with pytest.raises(AuthenticationFailed):
            RecordDecryptor(KEY).feed(stream)


def pair() -> tuple[DatagramKeys, DatagramKeys]:
    return DatagramKeys(SECRET, b"i" * 8, KEY, OTHER_KEY, b"b"), DatagramKeys(
        SECRET, b"i" * 8, OTHER_KEY, KEY, b"a"
    )


def test_reordered_datagrams_are_accepted_once_within_the_replay_window() -> None:
    one, other = pair()
    sent = [one.encrypt(b"%d" % number) for number in range(2 * REPLAY_WINDOW)]
    assert other.decrypt(sent[1]) == b"1"
    assert other.decrypt(sent[0]) == b"0"
    assert other.decrypt(sent[REPLAY_WINDOW]) == b"%d" % REPLAY_WINDOW
    assert [other.decrypt(data) for data in sent[:2]] == [None, None]
    assert other.decrypt(sent[2]) == b"2"
    assert other.decrypt(sent[-1]) == b"%d" % (2 * REPLAY_WINDOW - 1)
    assert [other.decrypt(data) for data in sent[: REPLAY_WINDOW + 1]] == [None] * (REPLAY_WINDOW + 1)
    assert other.decrypt(sent[REPLAY_WINDOW + 1]) is not None


def test_a_datagram_reflected_to_its_sender_is_rejected() -> None:
    one, _ = pair()
    assert one.decrypt(one.encrypt(b"x")) is None
