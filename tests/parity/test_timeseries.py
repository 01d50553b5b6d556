"""Compares the replies to random TS requests with those of RedisTimeSeries 1.12.

The requests avoid the differences in docs/time-series.md, which tests/cluster/commands/timeseries/ covers.
"""

import re

import pytest

from tests.parity.recorded import Comparison
from tests.support.types.timeseries import (
    AGGREGATORS,
    DESTINATIONS,
    KEYS,
    SOURCES,
    TEXT_KEY,
    WEIGHTS,
    Requests,
)

_SIZES = re.compile(rb"(totalSamples|memoryUsage|chunkCount)\r\n:\d+")
_DEFAULT_POLICY = re.compile(rb"(?<=duplicatePolicy\r\n)(_|\$-1)")
_NUMBER = re.compile(rb"\n([+,])(-?\d[\d.eE+-]*)(?=\r)")
_INEXACT = (b"twa", b"std.", b"var.", b"TS.REVRANGE")


class Scenes(Requests):
    """The first source has rules. A scene's samples either arrive in order, or late and without retention."""

    is_newest, is_late = False, False

    def time(self):
        if self.is_late:
            return super().time()
        self.now += self.choice((1, 1, 5, 10, 70))
        return self.number(str(self.now))

    def key(self, usual=KEYS):
        return TEXT_KEY if self.random() < 0.02 else self.choice(usual)

    def scene(self):
        self.is_late = self.random() < 0.5
        yield [b"DEL", *KEYS]
        yield [b"TS.CREATE", SOURCES[0], b"DUPLICATE_POLICY", self.one_of("block last sum min")]
        if not self.is_late:
            yield [b"TS.ALTER", SOURCES[0], b"RETENTION", self.one_of("0 50 500")]
        for key in DESTINATIONS:
            name = self.one_of(AGGREGATORS.removesuffix("twa") if self.is_late else f"{AGGREGATORS} twa")
            yield [b"TS.CREATE", key]
            yield [
                b"TS.CREATERULE",
                SOURCES[0],
                key,
                b"AGGREGATION",
                name,
                *self.one_of("10 25,3 100,104").split(b","),
            ]
        for _ in range(60):
            argv = self.request()
            if len(argv) < 2 or not self._differs(argv[0].removeprefix(b"TS."), argv[1], argv[2:]):
                yield argv
        yield from ([b"TS.RANGE", key, b"-", b"+", *[b"LATEST"] * (not self.is_late)] for key in KEYS)

    def _differs(self, name, key, args):
        is_filtered = b"FILTER_BY_TS" in args or b"FILTER_BY_VALUE" in args
        if name.endswith(b"RANGE"):
            is_whole = args[:2] == [b"-", b"+"] and not (b"LATEST" in args and key in DESTINATIONS)
            return (
                (b"EMPTY" in args and not (is_whole and name == b"RANGE"))
                or (b"twa" in args and (is_filtered or (b"LATEST" in args and key in DESTINATIONS)))
                or (name == b"REVRANGE" and (b"first" in args or b"last" in args))
                or (b"LATEST" in args and key in DESTINATIONS and (self.is_late or name == b"REVRANGE"))
            )
        match name:
            case b"GET" | b"INFO":
                return self.is_late and key in DESTINATIONS
            case b"INCRBY" | b"DECRBY":
                # A failed request would create the other source.
                return key != SOURCES[0] or len(args) < 3 or args[2] == b"-1"
            case b"DEL":
                return key != SOURCES[1] or not args
        return name in (b"RENAME", b"COPY", b"CREATERULE") or b"RETENTION" in args


def _comparable(argv, reply):
    """Sizes depend on the encoding. Variances, areas and reversed sums may differ in their last digits."""
    is_inexact = any(each.startswith(_INEXACT) or each in DESTINATIONS for each in argv)
    reply = _DEFAULT_POLICY.sub(b"+block", reply)
    digits = 5 if is_inexact else 17
    return _NUMBER.sub(
        lambda found: b"\n%b%.*g" % (found[1], digits, float(found[2])), _SIZES.sub(b"", reply)
    )


def answers(raw_in, seed, count):
    scenes = Scenes(seed)
    raw_in(2)("DEL", *KEYS)
    raw_in(2)("SET", TEXT_KEY, "text")
    while count > 0:
        for argv in scenes.scene():
            count -= 1
            yield argv, _comparable(argv, raw_in(scenes.choice((2, 3)))(*argv))


COMPARISON = Comparison("timeseries", answers, 3000)


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    COMPARISON.with_the_module(tmp_path)


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    successes = COMPARISON.with_the_recording()
    assert all(successes[f"TS.{name}"] > 5 for name in WEIGHTS), successes
