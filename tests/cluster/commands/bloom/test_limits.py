"""What the BF commands refuse, and what reaches the replicas then."""

import tracemalloc
from random import Random

import pytest

from starling.cluster.server.memory_accounting import Allocated
from starling.cluster.session.session import Kind
from starling.cluster.store.bloom.layout import HEADER, LAYER, new_layer
from starling.protocol.resp.types import OK, ErrorReply
from tests.support.types.bloom import payload

pytestmark = pytest.mark.both_builds

TOO_LARGE, NO_MEMORY = b"exceeds proto-max-bulk-len", b"OOM command not allowed"


def headers(capacity):
    return HEADER.pack(0, 1, 5, 2) + LAYER.pack(*new_layer(capacity, 0.01, 5))


def dumped(capacity):
    each = new_layer(capacity, 0.01, 5)
    numbers = capacity, 0.01, each.hashes, each.item_bits, each.bits, 0
    return payload(4, [0, 1, 5, 2, *numbers, bytes(each.size), 0])


@pytest.mark.parametrize(
    ("setting", "error"), [("proto-max-bulk-len", TOO_LARGE), ("maxmemory", NO_MEMORY)], ids=str
)
def test_a_large_filter_is_refused_before_it_is_allocated(local, setting, error):
    local.call("CONFIG", "SET", setting, "1mb")
    for request in (
        ("BF.RESERVE", "k", "0.01", 1_000_000),
        ("BF.INSERT", "k", "CAPACITY", 1_000_000, "ITEMS", "a"),
        ("BF.LOADCHUNK", "k", 1, headers(1_000_000)),
        ("RESTORE", "k", 0, dumped(1_000_000)),
    ):
        tracemalloc.start()
        reply, (_, peak_bytes) = local.call(*request), tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert error in reply and peak_bytes < 500_000
    assert local.call("DBSIZE") == 0 and not local.written


@pytest.mark.parametrize("capacity", [10**10, 10**15, (1 << 63) - 1])
def test_the_default_limit(local, capacity):
    assert local.call("BF.RESERVE", "k", "0.01", capacity).startswith(b"ERR Insufficient memory")


@pytest.mark.parametrize(("policy", "fits"), [("noeviction", False), ("allkeys-lru", True)])
def test_a_full_node_that_evicts_makes_room_for_a_filter(local, policy, fits):
    local.host.measure = lambda: Allocated(3_900_000, 0)
    local.call("CONFIG", "SET", "maxmemory", 4_000_000, "maxmemory-policy", policy)
    local.server.memory.recount()
    assert NO_MEMORY in local.call("BF.RESERVE", "k", "0.01", 1_000_000)
    assert (local.call("BF.RESERVE", "k", "0.01", 500_000) == OK) == fits


def test_a_filter_fits_in_memory_that_was_freed_since_the_last_measurement(local):
    local.server.clock.__init__(local.now_ms, lambda: 0)
    local.host.measure = lambda: Allocated(3_500_000, 0, cached_until_ns=1000)
    local.call("CONFIG", "SET", "maxmemory", 4_000_000)
    assert NO_MEMORY in local.call("BF.RESERVE", "k", "0.01", 1_000_000)
    local.host.measure = lambda: Allocated(0, 0, cached_until_ns=1000)
    assert local.call("BF.RESERVE", "k", "0.01", 1_000_000) == OK


def test_a_filter_near_maxmemory_evicts_nothing(local):
    local.call("CONFIG", "SET", "maxmemory", 4_000_000, "maxmemory-policy", "allkeys-lru")
    assert NO_MEMORY in local.call("BF.RESERVE", "k", "0.01", 2_500_000)


def test_a_filter_can_replace_one_of_its_size_on_a_full_node(local):
    local.call("BF.RESERVE", "k", "0.01", 1_000_000)
    local.host.measure = lambda: Allocated(3_900_000, 0)
    local.call("CONFIG", "SET", "maxmemory", 4_000_000)
    local.server.memory.recount()
    assert NO_MEMORY in local.call("RESTORE", "other", 0, dumped(1_000_000))
    assert local.call("RESTORE", "k", 0, dumped(1_000_000), "REPLACE") == OK


def test_a_refused_expansion_ends_the_request_for_the_replicas_too(local):
    local.call("BF.RESERVE", "k", "1e-9", 2, "EXPANSION", 4_000_000_000)
    assert TOO_LARGE in local.call("BF.INSERT", "k", "NOCREATE", "ITEMS", "a", "b", "c", "d")
    assert TOO_LARGE in local.call("BF.ADD", "k", "c") and TOO_LARGE in local.call("BF.MADD", "k", "a", "c")
    assert local.written[-1] == b"BF.INSERT k NOCREATE ITEMS a b".split()
    assert local.call("BF.INFO", "k", "FILTERS") == [1]


def test_a_request_that_needs_a_refused_expansion_fails_whole(local):
    local.call("BF.INSERT", "k", "ERROR", "1e-9", "CAPACITY", 2, "EXPANSION", 4_000_000_000, "ITEMS", "a")
    reply = local.call("BF.MADD", "k", "b", "c")
    assert isinstance(reply, ErrorReply) and TOO_LARGE in reply and len(local.written) == 1
    assert local.call("BF.MADD", "k", "a", "b", "b") == [False, True, False]


def test_a_filter_stops_growing_when_its_error_rate_is_zero(local):
    local.call("BF.RESERVE", "k", "1e-322", 1, "EXPANSION", 1)
    replies = local.call("BF.MADD", "k", *"abcdef")
    assert replies == [True] * 4 + [b"ERR problem inserting into filter"]


def test_an_expansion_is_not_truncated(local):
    assert local.call("BF.RESERVE", "k", "0.1", 1, "EXPANSION", 1 << 32) == b"ERR bad expansion"
    assert local.call("BF.INSERT", "k", "EXPANSION", 1 << 32, "ITEMS", "a") == b"Bad argument received"


@pytest.mark.no_shadow("a primary's stream is not propagated again")
def test_what_a_primary_has_executed_does_not_fail(local):
    local.call("CONFIG", "SET", "proto-max-bulk-len", "1mb")
    local.session.kind = Kind.PRIMARY
    for request in ("RESERVE a 0.01 1000000", "RESERVE b 1e-9 1 EXPANSION 0", "ADD b 1", "ADD b 2"):
        assert not isinstance(local.call(*f"BF.{request}".split()), ErrorReply)
    assert local.call("BF.CARD", "b") == 1


@pytest.mark.parametrize(
    "change",
    [
        {"size": 8}, {"size": 1 << 60}, {"bits": 0}, {"bits": 1 << 20}, {"exponent": 20}, {"exponent": 255},
        {"hashes": 0}, {"hashes": 1 << 31}, {"item_bits": float("nan")}, {"error_rate": 1.0},
        {"capacity": 0}, {"items": 1},
    ],
    ids=str,
)  # fmt: skip
def test_invalid_headers_are_refused(local, change):
    layer = new_layer(100, 0.01, 5)._replace(**change)
    assert local.call("BF.LOADCHUNK", "k", 1, headers(100)[: HEADER.size] + LAYER.pack(*layer)) == (
        b"ERR received bad data"
    )


@pytest.mark.slow
@pytest.mark.no_shadow("the payloads have wrong checksums")
def test_a_damaged_filter_that_is_accepted_stays_usable_and_loadable(local):
    random, accepted = Random(1), 0
    local.call("CONFIG", "SET", "proto-max-bulk-len", "1mb")
    local.server.faults.skips_checksums = True
    local.call("BF.INSERT", "source", "CAPACITY", 2, "ITEMS", *range(5))
    forms = {
        "BF.LOADCHUNK": local.call("BF.SCANDUMP", "source", 0)[1],
        "RESTORE": local.call("DUMP", "source"),
    }
    for name in [*forms] * 300:
        data = bytearray(forms[name])
        data[random.randrange(len(data) - 10)] = random.choice((0, 1, 255, random.randrange(256)))
        if local.call(name, "k", int(name != "RESTORE"), bytes(data)) == OK:
            accepted += 1
            reply = local.call("BF.MADD", "k", *range(30))
            assert isinstance(reply, list) or TOO_LARGE in reply
            assert local.call("RESTORE", "k", 0, local.call("DUMP", "k"), "REPLACE") == OK
            local.call("DEL", "k")
    assert 50 < accepted < 500
    assert not [text for level, text in local.host.lines if level == "warning"]


def test_a_rule_with_a_wildcard_is_not_listed_as_if_it_denied_something(local):
    assert local.call("ACL", "SETUSER", "u", "+@all", "-bf.*") == OK
    assert b"bf." not in b" ".join(local.call("ACL", "LIST"))


@pytest.mark.parametrize(
    "line",
    [
        "BF.RESERVE k 1e-9 2 EXPANSION 0",
        "BF.RESERVE k 1e-9 2 EXPANSION 0 NONSCALING",
        "BF.INSERT k ERROR 1e-9 CAPACITY 2 EXPANSION 0 ITEMS a",
    ],
)
def test_an_expansion_of_zero_means_nonscaling(local, line):
    assert local.call(*line.split()) in (b"OK", [1])
    assert local.call("BF.MADD", "k", "a", "b", "c")[1:] == [1, b"ERR non scaling filter is full"]
    assert local.call("BF.RESERVE", "other", "0.1", 2, "EXPANSION", -1).startswith(b"ERR expansion should")
