"""Series keep every bit of their samples, and answer as a simple model does."""

import math
import statistics
from itertools import groupby
from random import Random

import pytest

from tests.cluster.commands.timeseries.series import add, info, samples
from tests.support.local import NOW_MS

pytestmark = pytest.mark.both_builds

VALUES = {
    "constant": lambda _: 5.0,
    "decimals": lambda random: round(random.uniform(-50, 50), 2),
    "noise": lambda random: random.gauss(0, 1),
    "spikes": lambda random: random.choice((1.0,) * 40 + (-0.0, 5e-324, 1.7e308, 2.0**53, math.nan)),
}


@pytest.mark.slow
@pytest.mark.parametrize("kind", VALUES)
def test_changes_across_chunks_agree_with_a_dictionary(local, kind):
    random, model, time = Random(kind), {}, 0
    encoding = "UNCOMPRESSED" if kind == "constant" else "COMPRESSED"
    local.call("TS.CREATE", "k", "DUPLICATE_POLICY", "LAST", "ENCODING", encoding)
    for _ in range(12):
        added = [
            (time := time + random.choice((1, 10, 10, 10, 1 << 40)), VALUES[kind](random)) for _ in range(300)
        ]
        added += [(random.choice(added)[0] // 2, VALUES[kind](random)) for _ in range(3)]
        add(local, "k", added)
        model |= added
        doomed = sorted(model)[random.randrange(len(model)) :][: random.choice((1, 5, 100))]
        assert local.call("TS.DEL", "k", doomed[0], doomed[-1]) == len([model.pop(each) for each in doomed])
    local.call("RESTORE", "copy", 0, local.call("DUMP", "k"))
    assert repr(samples(local, "k")) == repr(samples(local, "copy")) == repr(sorted(model.items()))
    assert local.call("TS.DEL", "k", 0, sorted(model)[-2]) == len(model) - 1


@pytest.mark.slow
def test_a_chunk_that_fills_with_late_samples_is_split(local):
    local.call("TS.CREATE", "k")
    add(local, "k", [(10_000 + time, 1) for time in range(1024)] + [(time, 1) for time in range(520)])
    assert info(local, "k")["chunkCount"] == 2 and len(samples(local, "k")) == 1544


def test_aggregators_skip_nan_in_both_directions(local):
    random = Random(1)
    data = [(time, random.choice((math.nan, 1.5, 4.0, -7.0))) for time in range(0, 900, 3)]
    local.call("TS.CREATE", "k")
    add(local, "k", data)
    options, wanted = ("AGGREGATION", "first,last,avg,range,var.p,count,countNaN,countAll", 40), []
    for bucket, group in groupby(data, lambda each: each[0] // 40 * 40):
        every = [value for _, value in group]
        kept = [value for value in every if not math.isnan(value)]
        numbers = statistics.mean(kept), max(kept) - min(kept), statistics.pvariance(kept)
        wanted.append((bucket, kept[0], kept[-1], *numbers, len(kept), len(every) - len(kept), len(every)))
    found = samples(local, "k", *options)
    assert found == [*map(pytest.approx, wanted)]
    assert samples(local, "k", *options, "COUNT", 3, command="TS.REVRANGE") == found[:-4:-1]
    for at, name in enumerate(options[1].split(","), 1):
        assert samples(local, "k", "AGGREGATION", name, 40) == [(row[0], row[at]) for row in found]


def test_empty_covers_the_range_within_the_series(local):
    local.call("TS.CREATE", "k")
    add(local, "k", [(0, 0), (25, 25), (30, math.nan), (60, 60)])
    options = "AGGREGATION", "twa,last,sum", 10, "EMPTY"
    wanted = [(10, 15, 0, 0), (20, 25, 25, 25), (30, 35, 25, 0), (40, 42.5, 25, 0)]
    assert samples(local, "k", *options, start=10, end=45) == wanted
    assert samples(local, "k", *options, start=10, end=45, command="TS.REVRANGE") == wanted[::-1]
    assert samples(local, "k", *options, start=61) == []


@pytest.mark.slow
def test_empty_is_bounded(local):
    local.call("TS.CREATE", "k")
    add(local, "k", [(0, 1), (2**63 - 1, 2)])
    options = "AGGREGATION", "sum", 1, "EMPTY"
    assert samples(local, "k", *options, "COUNT", 2, command="TS.REVRANGE") == [
        (2**63 - 1, 2),
        (2**63 - 2, 0),
    ]
    many = "AGGREGATION", ",".join(["sum"] * 16), 1, "EMPTY"
    assert local.call("TS.RANGE", "k", "-", "+", *many).startswith(b"ERR TSDB: EMPTY would add")


def test_large_values_keep_their_mean_and_variance(local):
    local.call("TS.CREATE", "k")
    add(local, "k", [(1, 1e9 + 1), (2, 1e9 + 2), (3, 1e9 + 3), (11, 1.7e308), (12, 1.7e308)])
    assert samples(local, "k", "AGGREGATION", "var.s,avg", 10) == [(0, 1, 1e9 + 2), (10, 0, 1.7e308)]


def test_retention_follows_the_clock_and_is_exact(local):
    local.call("TS.ADD", "k", "*", 1, "RETENTION", 100)
    local.now_ms += 101
    local.call("TS.INCRBY", "k", 2)
    assert local.written[-2:] == [
        [b"TS.ADD", b"k", b"%d" % NOW_MS, b"1", b"RETENTION", b"100"],
        [b"TS.INCRBY", b"k", b"2", b"TIMESTAMP", b"%d" % local.now_ms],
    ]
    assert info(local, "k")["totalSamples"] == 1
    local.call("TS.ALTER", "k", "RETENTION", 0)
    assert samples(local, "k") == [(local.now_ms, 3)]


@pytest.mark.parametrize(
    "request_",
    [
        *("TS.ADD new 1 1,5", "TS.INCRBY new x", "TS.INCRBY new inf", "TS.INCRBY new 1 TIMESTAMP -1"),
        *("TS.INCRBY k 1", "TS.ADD k 1 2 ON_DUPLICATE SUM"),
    ],
)
def test_refused_writes_change_nothing(local, request_):
    local.call("TS.ADD", "k", 1, "NaN")
    assert local.call(*request_.split()).startswith(b"ERR TSDB: ")
    assert local.call("DBSIZE") == 1 and local.raw("TS.GET", "k") == b"*2\r\n:1\r\n+NaN\r\n"


@pytest.mark.parametrize(
    "text",
    [
        "0",
        "-0",
        "12.5",
        "-5E-1",
        "1.234E-3",
        "1E-7",
        "1000000000000000",
        "1E16",
        "12345678901234568",
        "1.5E300",
        "5E-324",
        "1.0000001",
    ],
)
def test_values_have_the_notation_of_the_module(local, text):
    local.call("TS.ADD", "k", 1, text)
    assert local.raw("TS.GET", "k") == b"*2\r\n:1\r\n+%b\r\n" % text.encode()
    assert local.call("TS.GET", "k") == [1, text.encode()]
