"""Compares the replies to random label queries with those of RedisTimeSeries 1.12, while series change."""

import re
from random import Random

import pytest

from tests.parity.recorded import Comparison
from tests.support.label_queries import NAMES, draw_labels, label_query

KEYS = [b"s%d" % number for number in range(12)]
COMPACTION = b"compaction"


def _change(random, now):
    key, other = random.sample(KEYS, 2)
    sample = b"%d" % random.randint(0, now), b"%g" % (random.randint(-40, 100) / 4)
    labels = b"LABELS", *draw_labels(random)
    requests = (
        (b"TS.ADD", key, *sample, b"ON_DUPLICATE", b"LAST", *labels),
        (b"TS.ADD", b"source", b"%d" % now, sample[1], b"ON_DUPLICATE", b"FIRST"),
        (b"TS.CREATE", key, *labels),
        (b"TS.ALTER", key, *labels),
        (b"DEL", key),
        (b"RENAMENX", key, other),  # After RENAME, the module still finds the overwritten labels.
    )
    return random.choices(requests, (60, 5, 3, 4, 1, 1))[0]


def _rounded(reply):
    """The last digit of a variance can differ."""
    return re.sub(rb"\d+\.\d+", lambda number: b"%.11g" % float(number[0]), reply)


def answers(raw_in, seed, count):
    random, raw = Random(seed), raw_in(2)
    raw("FLUSHALL")
    raw("TS.CREATE", "source")
    raw("TS.CREATE", COMPACTION, "LABELS", "room", "a", "kind", "t")
    raw("TS.CREATERULE", "source", COMPACTION, "AGGREGATION", "max", 10)
    for number in range(count):
        raw(*_change(random, 10 + number // 20))
        argv = label_query(random)
        reply = raw_in(random.choice((2, 3)))(*argv)
        yield argv, _rounded(reply) if argv[-1].startswith((b"std.", b"var.")) else reply


COMPARISON = Comparison("timeseries_queries", answers, count=1000)


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    COMPARISON.with_the_module(tmp_path)


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    successes = COMPARISON.with_the_recording()
    assert all(successes[name.decode()] > 50 for name in NAMES), successes
