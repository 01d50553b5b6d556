"""Compares the replies to random BF requests, and the resulting filters, with those of RedisBloom 2.8."""

from itertools import pairwise

import pytest

from tests.parity.recorded import Comparison
from tests.support.frames import parse_reply
from tests.support.types.bloom import KEYS, TEXT_KEY, WEIGHTS, Requests


def answers(raw_in, seed, count):
    """Yields each request with its reply and the payload of its key, without the RDB version and checksum."""
    requests = Requests(seed)
    raw_in(2)("DEL", *KEYS)
    raw_in(2)("SET", TEXT_KEY, "text")
    for _ in range(count):
        argv, raw = requests.request(), raw_in(requests.choice((2, 3)))
        # RedisBloom 2.8 refuses an expansion of 0 like a negative one. Redis 8 and Starling accept it.
        sent = [
            b"-1" if (name.upper(), arg) == (b"EXPANSION", b"0") else arg
            for name, arg in pairwise([b"", *argv])
        ]
        yield argv, raw(*sent), parse_reply(raw("DUMP", argv[1] if argv[1:] else KEYS[0])).text[:-10]


COMPARISON = Comparison("bloom", answers)


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    COMPARISON.with_the_module(tmp_path)


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    successes = COMPARISON.with_the_recording()
    assert all(successes[f"BF.{name}"] > 5 for name in WEIGHTS), successes
