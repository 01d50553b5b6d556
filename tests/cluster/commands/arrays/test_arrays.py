"""Tests for the AR commands, where they differ from Redis or where no comparison with it reaches."""

from random import Random

import pytest

from starling.cluster.store.arrays.elements import INDEX_MAX, Elements
from starling.protocol.resp.types import ErrorReply
from tests.support.local import Local

pytestmark = pytest.mark.both_builds


@pytest.mark.parametrize("stride", [1, 3, 1000, 1 << 54])
def test_elements_behave_like_a_dict(stride):
    rng, elements, model = Random(stride), Elements(), {}
    for step in range(1500):
        index = rng.choice((rng.randrange(500), step % 500, 499 - step % 500)) * stride
        if rng.random() < 0.04:
            high = index + rng.choice((0, 2, 150)) * stride
            gone = [each for each in model if index <= each <= high]
            assert elements.delete(index, high) == len([*map(model.pop, gone)])
        else:
            number = b"%d" % rng.randint(-(1 << (bits := rng.randrange(65))), 1 << bits)
            text = rng.choice((number, rng.randbytes(rng.choice((0, 3, 20, 20, 90, 900)))))
            text = b"x" * 40_000 if rng.random() < 0.005 else text
            assert elements.put(index, text) == (index not in model)
            model[index] = text
        if step % 100 == 99:
            assert [*elements.items()] == sorted(model.items())
            assert (elements.count, elements.length()) == (len(model), max(model) + 1)
            assert all(elements.get(each * stride) == model.get(each * stride) for each in range(0, 500, 7))


def test_vast_ranges_and_far_indexes_cost_only_their_elements():
    local = Local()
    local.call("ARMSET", "a", 0, "x", 1 << 40, 2, INDEX_MAX, 3)
    assert local.call("MEMORY", "USAGE", "a") < 1000
    assert local.raw("ARGETRANGE", "a", 0, INDEX_MAX) == b"-ERR range exceeds maximum of 1000000 items\r\n"
    assert len(local.call("ARSCAN", "a", INDEX_MAX, 0)) == 3
    assert local.call("ARLASTITEMS", "a", 1 << 62) == [None, None, b"3"]
    assert local.call("AROP", "a", 0, INDEX_MAX, "SUM") == b"5"
    assert local.call("ARRING", "a", 1 << 62, "y") == 1
    assert local.call("ARDELRANGE", "a", 0, INDEX_MAX) == 2
    assert local.call("EXISTS", "a") == 0


@pytest.mark.parametrize(
    ("values", "total", "least", "bits"),
    [
        ("0.1 0.2 -0.3", "0", "-0.3", 0),
        ("0.3 x", "0.3", "0.3", 0),
        ("1e30 1 -1e30", "1", "-1e+30", 1),
        ("2305843009213693951 " * 9, "2.0752587082923246e+19", "2.305843009213694e+18", (1 << 61) - 1),
        ("0.999999999999999999 " * 20, "20", "1", 0),
        ("-0.75 " * 20, "-15", "-0.75", 0),
        ("0.00001", "1e-05", "1e-05", 0),
        ("inf -inf", "nan", "-inf", None),
        ("1e400 1e99999999999999999999 1e-99999999999999999999 0x1p99999", "1e+400", "1e+400", None),
    ],
)
def test_arithmetic_is_exact(values, total, least, bits):
    local = Local()
    local.call("ARINSERT", "a", *values.split())
    results = [local.call("AROP", "a", 0, 99, operation) for operation in ("SUM", "MIN", "OR")]
    assert results == [total.encode(), least.encode(), bits]


def test_a_negative_index_never_wraps_around():
    assert Local().raw("ARSET", "a", "-18446744073709551615", "x") == b"-ERR invalid array index\r\n"


def test_regular_expressions_take_linear_time_and_see_all_bytes():
    local = Local()
    local.call("ARINSERT", "a", "a" * 50_000, b"a\0b")
    assert local.call("ARGREP", "a", "-", "+", "RE", "^(a|aa|a*)+b$") == []
    assert local.call("ARGREP", "a", "-", "+", "RE", "^.$") == []
    assert local.call("ARGREP", "a", "-", "+", "RE", r"^a\x00b$") == [1]


@pytest.mark.parametrize(
    ("pattern", "sizes"),
    [
        (lambda n: "(" * n + "a" + ")" * n, (10, 40, 49, 60, 1000)),
        (lambda n: "(b|c*" * n + "a" + ")+" * n, (10, 25, 32, 33, 49, 200)),
        (lambda n: "a" + "{1}" * n, (10, 90, 97, 98, 600)),
        (lambda n: "(?i)" * n + "a", (10, 48, 500)),
        (lambda n: f"a|(.{{255}}){{{n}}}", (2, 64, 255)),
        (lambda n: f"a|([^acegikmoqsuwyACEGIKMOQSUWY02468]{{255}}){{{n}}}", (2, 64, 255)),
    ],
)
def test_a_complex_expression_matches_or_is_refused(pattern, sizes):
    local = Local()
    local.call("ARINSERT", "a", "a")
    replies = [local.call("ARGREP", "a", "-", "+", "RE", pattern(size)) for size in sizes]
    assert replies[0] == [0] and isinstance(replies[-1], ErrorReply)
    assert all(each == [0] or b"too complex" in each for each in replies)
