"""Tests for DEBUG DIGEST checksums."""

from __future__ import annotations

import pytest

from starling.cluster.store.digest import dataset_digest, value_digest
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local

LINES = [
    "SET s text",
    "SET n 12",
    "RPUSH l a b a",
    "SADD set b a c",
    "ZADD z 1.5 a 2 b -inf c",
    "HSET h f 1 g 2",
    "SET volatile x PXAT 4000000000000",
]


def test_insertion_order_does_not_affect_the_digest() -> None:
    one, other = prepared(*LINES), prepared(*LINES[::-1])
    assert dataset_digest(one.server.databases) == dataset_digest(other.server.databases)
    for first, second in (("SADD k 1 2 x", "SADD k x 2 1"), ("HSET k a 1 b 2", "HSET k b 2 a 1")):
        digests = {value_digest(prepared(line).server.databases[0].peek(b"k")) for line in (first, second)}
        assert len(digests) == 1


@pytest.mark.parametrize(
    "change",
    [
        "SET s Text",
        "RENAME s t",
        "PEXPIREAT s 4000000000000",
        "PERSIST volatile",
        "LSET l 0 b",
        "RPUSH l c",
        "SREM set a",
        "ZADD z 1.25 a",
        "HSET h f 2",
        "MOVE s 1",
    ],
)
def test_every_change_alters_the_digest(change: str) -> None:
    local = prepared(*LINES)
    before = dataset_digest(local.server.databases)
    local.call(*change.split())
    assert dataset_digest(local.server.databases) != before


def test_the_digest_of_no_data_is_all_zeros() -> None:
    assert dataset_digest(Local().server.databases) == value_digest(None) == b"0" * 40
