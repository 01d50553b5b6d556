"""Tests propagation and keyspace events of HyperLogLogs. tests/parity checks replies and stored bytes."""

from __future__ import annotations

import random

import pytest

from starling.cluster.commands.strings.hyperloglog_debug import self_test
from starling.cluster.commands.strings.hyperloglogs import CORRUPT
from starling.cluster.store.values.hyperloglog import hash_element
from starling.cluster.store.values.sparse_registers import REGISTERS
from starling.protocol.resp.types import ErrorReply
from tests.cluster.commands.preparing import prepared
from tests.support.local import Local


@pytest.fixture
def local() -> Local:
    return prepared("PFADD k a b", "PFADD other c")


@pytest.mark.parametrize(
    ("request_", "events"),
    [
        (b"PFADD k a", []),
        (b"PFADD k x y", [(b"pfadd", 2)]),
        (b"PFADD new", [(b"pfadd", 1)]),
        (b"PFADD new x", [(b"pfadd", 2)]),
        (b"PFCOUNT k other", []),
        (b"PFMERGE new k other", [(b"pfadd", 1)]),
        (b"PFDEBUG DECODE k", []),
    ],
)
def test_changes_fire_events_and_are_propagated(
    local: Local, request_: bytes, events: list[tuple[bytes, int]]
) -> None:
    local.call(*request_.split())
    assert [(event, count) for _, event, count in local.events] == events
    assert local.written == ([request_.split()] if events else [])


def test_pfcount_caches_the_estimate_and_propagates_it(local: Local) -> None:
    before = local.call("GET", "k")
    assert local.call("PFCOUNT", "k") == 2
    assert local.call("GET", "k") != before
    assert local.written == [[b"PFCOUNT", b"k"]]
    local.call("PFCOUNT", "k")
    assert len(local.written) == 1


def test_conversion_to_dense_is_propagated(local: Local) -> None:
    assert local.call("PFDEBUG", "TODENSE", "k") == 1
    assert local.call("PFDEBUG", "TODENSE", "k") == 0
    assert local.written == [[b"PFDEBUG", b"TODENSE", b"k"]]


def test_a_partial_pfadd_to_a_corrupt_value_is_propagated(local: Local) -> None:
    """A PFADD that changes a register and then fails must still reach replicas. The corrupt sparse value
    covers only the first half of the registers, so the second element fails.
    """
    local.call("SET", "k", b"HYLL\x01" + bytes(11) + b"\x5f\xff")
    local.written.clear()
    elements = sorted((b"%d" % number for number in range(20)), key=hash_element)
    assert hash_element(elements[0])[0] < REGISTERS // 2 < hash_element(elements[-1])[0]
    assert local.call("PFADD", "k", elements[0], elements[-1]) == ErrorReply(CORRUPT.encode())
    assert local.written == [[b"PFADD", b"k", elements[0], elements[-1]]]


def test_the_self_test_passes() -> None:
    assert self_test(random.Random(5), 3000) == ""


@pytest.mark.parametrize("by_bits", [False, True])
def test_a_hyperloglog_modified_as_a_string_is_parsed_again(local: Local, by_bits: bool) -> None:
    """Starling caches where each register lies in a sparse HyperLogLog. Overwriting the string with SETRANGE
    or BITFIELD must invalidate that cache.
    """
    local.call("PFADD", "k", *range(100))
    local.call("PFADD", "other", *range(1000, 1300))
    expected = local.call("GET", "other")
    assert isinstance(expected, bytes)
    if by_bits:
        local.call(
            "BITFIELD",
            "k",
            *(arg for n, byte in enumerate(expected) for arg in ("SET", "u8", f"#{n}", byte)),
        )
    else:
        local.call("SETRANGE", "k", 0, expected)
    for key in ("k", "other"):
        local.call("PFADD", key, *range(2000, 2100))
    assert local.call("GET", "k") == local.call("GET", "other")


def test_a_replica_applies_a_partial_pfadd_without_an_error() -> None:
    local, replica = Local(), Local()
    local.call("SET", "k", b"HYLL\x01" + bytes(11) + b"\x5f\xff")
    elements = sorted((b"%d" % number for number in range(20)), key=hash_element)
    assert local.call("PFADD", "k", *elements) == ErrorReply(CORRUPT.encode())
    for argv in local.written:
        replica.engine.apply(argv)
    assert replica.call("GET", "k") == local.call("GET", "k")
    assert replica.server.statistics.unexpected_errors == 0
