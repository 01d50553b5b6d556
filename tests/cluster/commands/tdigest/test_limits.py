"""What the TDIGEST commands and RESTORE refuse, and the keys that TDIGEST.MERGE declares."""

import tracemalloc
from math import inf, isfinite, nan
from random import Random

import pytest

from starling.protocol.resp.types import OK, ErrorReply
from tests.support.local import Local
from tests.support.types.tdigest import fields_of, payload

pytestmark = pytest.mark.both_builds

OVERFLOW = b"ERR T-Digest: overflow detected"


def peak_bytes_of(local, *request):
    tracemalloc.start()
    reply, (_, peak_bytes) = local.call(*request), tracemalloc.get_traced_memory()
    tracemalloc.stop()
    return reply, peak_bytes


@pytest.mark.parametrize(
    ("maxmemory", "compression", "error"),
    [(0, 10**7, b"proto-max-bulk-len"), ("1mb", 10**5, b"OOM "), (0, 2**63 - 1, b"allocation failed")],
)
def test_a_huge_compression_is_refused_before_it_allocates(local, maxmemory, compression, error):
    local.call("CONFIG", "SET", "maxmemory", maxmemory)
    local.call("TDIGEST.CREATE", "a")
    for request in (("TDIGEST.CREATE", "k"), ("TDIGEST.MERGE", "k", 1, "a")):
        reply, peak_bytes = peak_bytes_of(local, *request, "COMPRESSION", compression)
        assert error in reply and peak_bytes < 100_000
    assert local.call("DBSIZE") == 1


def test_a_huge_compression_from_elsewhere_allocates_only_for_its_nodes(replica):
    replica.call("TDIGEST.CREATE", "a")
    for request in (
        ("RESTORE", "k", 0, payload(fields_of(10**8, [(1, 1)]))),
        ("TDIGEST.CREATE", "b", "COMPRESSION", 10**8),
        ("TDIGEST.ADD", "b", 1, 2),
        ("TDIGEST.MERGE", "c", 2, "k", "b"),
    ):
        reply, peak_bytes = peak_bytes_of(replica, *request)
        assert reply == OK and peak_bytes < 100_000


def test_growth_is_refused_as_a_whole(local):
    local.call("TDIGEST.CREATE", "k", "COMPRESSION", 10_000)
    local.call("CONFIG", "SET", "maxmemory", 100_000)
    assert local.call("TDIGEST.ADD", "k", *range(5000)).startswith(b"OOM ")
    assert local.call("TDIGEST.RANK", "k", 1) == [-2] and len(local.written) <= 2


def test_a_read_keeps_no_memory(local):
    local.call("TDIGEST.CREATE", "k")
    local.call("TDIGEST.ADD", "k", *range(1000))
    before = local.call("MEMORY", "USAGE", "k")
    local.call("TDIGEST.QUANTILE", "k", "0.5")
    assert 610 * 16 < local.call("MEMORY", "USAGE", "k") == before < 14_000


@pytest.mark.parametrize(("node", "doublings"), [("local", 51), ("replica", 62)])
def test_a_weight_that_would_overflow_is_refused(request, node, doublings):
    node = request.getfixturevalue(node)
    node.call("TDIGEST.CREATE", "k", "COMPRESSION", 1)
    node.call("TDIGEST.ADD", "k", 1, 2)
    assert [node.call("TDIGEST.MERGE", "k", 1, "k") for _ in range(doublings + 1)] == [OK] * doublings + [
        OVERFLOW
    ]
    assert node.call("RESTORE", "copy", 0, node.call("DUMP", "k")) == OK
    assert node.call("TDIGEST.QUANTILE", "copy", 0, 1) == [1, 2]


def test_an_observation_that_would_not_be_counted_is_refused(local):
    local.call("RESTORE", "k", 0, payload(fields_of(100, [(1, 2**53 - 2)])))
    assert [local.call("TDIGEST.ADD", "k", *values) for values in ((1, 2), (1,), (1,))] == [
        OVERFLOW,
        OK,
        OVERFLOW,
    ]


@pytest.mark.parametrize(
    "node", [(nan, 1), (inf, 1), (2, nan), (2, inf), (2, -1), (2, 1.5), (2, 1e30)], ids=str
)
def test_an_invalid_centroid_is_refused(local, node):
    fields = fields_of(10, [(1, 1), node, (3, 1)])
    fields[7] = 3.0
    assert isinstance(local.call("RESTORE", "k", 0, payload(fields)), ErrorReply)


def damaged(random):
    weights = random.choice(((1,), (1, 2, 50), (1, 2**40), (1, 1, 1, 1, 2**59)))
    nodes = [(random.randint(-5, 5) * 1e3, random.choice(weights)) for _ in range(random.randint(1, 23))]
    fields = fields_of(random.choice((1, 2, 50)), nodes)
    for _ in range(random.randrange(3)):
        wrong = (
            0,
            1,
            16,
            2**63 - 1,
            2**64 - 1,
            0.0,
            1.0,
            -1.0,
            0.5,
            1e19,
            1.7e308,
            -1.7e308,
            5e-324,
            inf,
            nan,
            b"",
            b"12345678",
        )
        at = random.randrange(len(fields))
        fields[at : at + random.choice((0, 1, 1, 1, 1, 99))] = [random.choice(wrong)]
    return payload(fields)


@pytest.mark.parametrize("count", [100, pytest.param(1500, marks=pytest.mark.slow)])
def test_a_damaged_payload_is_refused_or_works(replica, count):
    random, loaded = Random(count), 0
    for _ in range(count):
        if (reply := replica.call("RESTORE", "k", 0, damaged(random), "REPLACE")) != OK:
            assert reply.startswith(b"ERR Bad data format")
            continue
        loaded += 1
        for write in (("INFO",), ("ADD", *range(20)), ("MERGE", 1, "k"), ("RESET",), ("ADD", 1)):
            reply = replica.call(f"TDIGEST.{write[0]}", "k", *write[1:])
            assert reply == OVERFLOW or not isinstance(reply, ErrorReply)
            check_estimates(replica)
            assert replica.call("RESTORE", "copy", 0, saved := replica.call("DUMP", "k"), "REPLACE") == OK
            assert replica.call("DUMP", "copy") == saved
    assert count / 4 < loaded < count * 3 / 4


def check_estimates(node):
    if node.call("TDIGEST.RANK", "k", 0) == [-2]:
        return
    values = node.call("TDIGEST.QUANTILE", "k", 0, "0.3", "0.999999", 1)
    assert values == sorted(values) and all(map(isfinite, values))
    assert (values[0], values[-1]) == (node.call("TDIGEST.MIN", "k"), node.call("TDIGEST.MAX", "k"))
    assert all(0 <= each < 1.0001 for each in node.call("TDIGEST.CDF", "k", "-inf", 0, 7, 4500))
    assert isfinite(node.call("TDIGEST.TRIMMED_MEAN", "k", "0.1", "0.7"))
    for name in ("RANK", "REVRANK", "BYRANK", "BYREVRANK"):
        assert len(node.call(f"TDIGEST.{name}", "k", 1, 2**62)) == 2


@pytest.mark.slow
def test_a_merge_needs_its_keys_in_one_slot():
    node = Local(cluster=True)
    node.call("TDIGEST.CREATE", "{a}1")
    assert node.call("TDIGEST.MERGE", "{a}2", 2, "{a}1", "{b}1").startswith(b"CROSSSLOT")
    assert node.call("TDIGEST.MERGE", "{b}2", 1, "{a}1").startswith(b"CROSSSLOT")
    assert node.call("TDIGEST.MERGE", "{a}2", 1, "{a}1", "COMPRESSION", 5, "OVERRIDE") == OK


def test_a_merge_needs_to_read_its_sources_and_write_its_destination(local):
    for key in ("mine", "public", "secret"):
        local.call("TDIGEST.CREATE", key)
    local.call("SET", "text", "")
    local.call("ACL", "SETUSER", "ann", "on", "nopass", "+@tdigest", "~mine", "%R~public")
    local.call("AUTH", "ann", "")
    assert local.call("TDIGEST.MERGE", "mine", 1, "public") == OK
    assert local.call("TDIGEST.MERGE", "mine", 2, "public", "secret").startswith(b"NOPERM")
    assert local.call("TDIGEST.MERGE", "public", 1, "mine").startswith(b"NOPERM")
    assert b"numkeys" in local.call("TDIGEST.MERGE", "text", 0, "mine")
