"""The estimates of t-digests where RedisBloom has no right answer to compare with."""

from bisect import bisect_left, bisect_right
from random import Random
from sys import float_info

import pytest

from starling.protocol.resp.types import OK
from tests.support.types.tdigest import fields_of, payload

pytestmark = pytest.mark.both_builds


def fill(local, compression, values):
    local.call("TDIGEST.CREATE", "k", "COMPRESSION", compression)
    assert local.call("TDIGEST.ADD", "k", *map(repr, values)) == OK


def test_a_sole_observation(local):
    fill(local, 100, [7.5])
    assert local.call("TDIGEST.QUANTILE", "k", 0, "0.5", 1) == [7.5] * 3
    assert local.call("TDIGEST.CDF", "k", 7, "7.5", 8) == [0, 0.5, 1]
    assert local.call("TDIGEST.RANK", "k", 7, "7.5", 8) == [-1, 0, 1]
    assert local.call("TDIGEST.REVRANK", "k", 7, "7.5", 8) == [1, 0, -1]
    assert local.call("TDIGEST.TRIMMED_MEAN", "k", 0, 1) == 7.5


@pytest.mark.parametrize(
    ("fields", "values"),
    [
        ([100.0, 7.5, 7.5, 610, 0, 1, 0, 0.0, 1.0], [7.5]),
        ([100.0, 7.5, 9.0, 610, 2, 0, 1, 2.0, 0.0, 0.0, 9.0, 0.0, 1.0], [7.5, 9]),
        ([100.0, 5.0, 7.5, 610, 2, 0, 1, 2.0, 0.0, 0.0, 5.0, 0.0, 1.0], [5, 7.5]),
    ],
)
def test_the_observation_that_redis_has_not_saved_is_recovered(local, fields, values):
    assert local.call("RESTORE", "k", 0, payload(fields)) == OK
    assert local.call("TDIGEST.BYRANK", "k", *range(len(values) + 1)) == [*values, float("inf")]


def test_an_end_with_several_equal_observations(local):
    local.call("RESTORE", "k", 0, payload(fields_of(100, [(1, 2), (5, 2)])))
    assert local.call("TDIGEST.QUANTILE", "k", 0, "0.25", "0.75", 1) == [1, 1, 5, 5]
    assert local.call("TDIGEST.CDF", "k", 1, 5) == [0.25, 0.75]


@pytest.mark.parametrize("compression", [1, 20])
def test_values_near_the_largest_double_do_not_overflow(local, compression):
    fill(local, compression, [-float_info.max, -1.5e308, 1.5e308, float_info.max] * 100)
    values = local.call("TDIGEST.QUANTILE", "k", *(f"{step / 20}" for step in range(21)))
    assert values == sorted(values) and (values[0], values[-1]) == (-float_info.max, float_info.max)
    assert 0.4 < local.call("TDIGEST.CDF", "k", 0)[0] < 0.6
    assert abs(local.call("TDIGEST.TRIMMED_MEAN", "k", 0, 1)) < 1e300


@pytest.mark.parametrize("distinct", [5, 200, 10**9])
def test_quantiles_are_accurate_with_repeated_values(local, distinct):
    random = Random(distinct)
    values = [random.randrange(distinct) for _ in range(5000)]
    fill(local, 100, values)
    values.sort()
    for fraction, error in ((0.001, 0.001), (0.1, 0.02), (0.5, 0.02), (0.99, 0.003)):
        (value,) = local.call("TDIGEST.QUANTILE", "k", repr(fraction))
        below, up_to = bisect_left(values, value - 1), bisect_right(values, value + 1)
        assert below / 5000 - error <= fraction <= up_to / 5000 + error
