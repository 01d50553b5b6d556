"""Tests that aggregations and scores use all digits of their numbers."""

import statistics
from decimal import Decimal
from random import Random

import pytest

from starling.cluster.search.aggregation import grouping
from starling.cluster.search.aggregation.decimals import Spread
from tests.support.search_shards import Both

pytestmark = pytest.mark.both_builds


def reduced(call, function):
    return call(*f"FT.AGGREGATE i * GROUPBY 0 REDUCE {function} 1 @n AS x".split())[1][1].decode()


@pytest.mark.parametrize("documents_per_group", [0, 10**9], ids=["index", "rows"])
@pytest.mark.parametrize(
    ("function", "numbers", "result"),
    [
        ("SUM", "12345678901.67", "12345678901.67"),
        ("SUM", "12345678900.01 1.22 0.44", "12345678901.67"),
        ("SUM", "0.1 0.2", "0.3"),
        ("SUM", "0.30000000000000004", "0.30000000000000004"),
        ("SUM", "1000000000000.01 -1e12", "0.01"),
        ("SUM", "9007199254740993 1 1", "9007199254740995"),
        ("SUM", "4503599627370497 4503599627370498", "9007199254740995"),
        ("SUM", "1e23 0", "1e+23"),
        ("SUM", "5e-324 5e-324", "1e-323"),
        ("SUM", "inf 0.5", "inf"),
        ("SUM", "1e308 1e308", "inf"),
        ("AVG", "0.1 0.2", "0.15"),
        ("AVG", "9007199254740993 9007199254740997", "9007199254740995"),
        ("MIN", "1700000000.123456 2e9", "1700000000.123456"),
        ("MAX", "12345678901.67 1", "12345678901.67"),
        ("STDDEV", "12345678901.1 12345678901.2 12345678901.3", "0.1"),
        ("STDDEV", "inf 1", "nan"),
    ],
)
def test_a_reducer_is_exact(local, monkeypatch, documents_per_group, function, numbers, result):
    monkeypatch.setattr(grouping, "_DOCUMENTS_PER_GROUP", documents_per_group)
    local.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    for key, number in enumerate(numbers.split()):
        local.call("HSET", key, "n", number)
    assert reduced(local.call, function) == result


@pytest.mark.parametrize(
    ("expression", "result"),
    [
        ("floor(1/3*3)", b"1"),
        ("ceil(100/3*3)", b"100"),
        ("1/3+1/3+1/3", b"1"),
        ("1700000000.123456-1700000000.1", b"0.023456"),
        ("floor(0.29*100)", b"29"),
    ],
)
def test_decimal_arithmetic_adds_no_error_of_its_own(local, expression, result):
    local.call("FT.CREATE", "i", "SCHEMA", "n", "NUMERIC")
    local.call("HSET", "k", "n", 1)
    assert local.call("FT.AGGREGATE", "i", "*", "APPLY", expression, "AS", "x")[1] == [b"x", result]


@pytest.mark.slow
def test_sums_of_prices_are_exact_across_shards():
    both, rng = Both("2"), Random(0)
    both.compare("FT.CREATE", "i", "PREFIX", 1, "k", "SCHEMA", "n", "NUMERIC")
    prices = [Decimal(rng.randrange(-(10**10), 10**11)) / 100 for _ in range(200)]
    for number, price in enumerate(prices):
        both.write("HSET", f"k{number}", "n", str(price))
    for call in (both.shards.hosts[0].call, both.single.hosts[0].call):
        assert Decimal(reduced(call, "SUM")) == sum(prices)
        assert Decimal(reduced(call, "AVG")) == sum(prices) / 200
        assert float(reduced(call, "STDDEV")) == float(statistics.stdev(prices))


def test_a_deviation_merges_from_the_first_three_elements_of_its_pieces():
    spread = Spread()
    for piece in ((2.0, 1.5, 0.5), (1.0, 3.0, 0.0)):
        spread.merge(piece)
    assert spread.deviation() == 1


@pytest.mark.parametrize("weight", [0, 0.25, 1.5, 2.75])
def test_a_word_counts_as_often_as_its_weight_says(local, weight):
    local.call(*f"FT.CREATE i SCHEMA a TEXT b TEXT WEIGHT {weight}".split())
    local.call("HSET", "a", "a", "red fox")
    local.call("HSET", "b", "b", "red fox")

    def scores(scorer):
        reply = local.call(*f"FT.SEARCH i red VERBATIM NOCONTENT WITHSCORES SCORER {scorer}".split())
        return {key: float(score) for key, score in zip(reply[1::2], reply[2::2], strict=True)}

    assert scores("DISMAX") == {b"a": 1, b"b": weight}
    for found in map(scores, ("BM25STD", "BM25")):
        assert found[b"b"] > found[b"a"] if weight > 1 else found[b"b"] < found[b"a"]
    assert scores("TFIDF")[b"b"] == scores("TFIDF")[b"a"] * bool(weight)
    assert f"WEIGHT\r\n${len(str(weight))}\r\n{weight}\r".encode() in local.raw("FT.INFO", "i")
