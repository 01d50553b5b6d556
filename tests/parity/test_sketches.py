"""Compares the replies to random CF, CMS and TOPK requests, and the resulting values, with RedisBloom 2.8."""

from functools import partial

import pytest

from tests.parity.recorded import Comparison
from tests.support.frames import parse_reply
from tests.support.redisbloom import saved_fields
from tests.support.types import GENERATORS

GROUPS = ("cuckoo", "cms", "topk")
_BAD_NUMKEYS = (b"-CMS: invalid numkeys", b"-CMS: Number of keys", b"-CMS: wrong number of keys")


def answers(group, raw_in, seed, count):
    requests = GENERATORS[group].Requests(seed)
    raw_in(2)("DEL", *requests.keys, "{m}empty")
    raw_in(2)("SET", requests.text_key, "text")
    raw_in(2)("CMS.INITBYDIM", "{m}empty", 2, 2)
    for _ in range(count):
        argv, raw = requests.request(), raw_in(requests.choice((2, 3)))
        if argv[0] == b"CMS.MERGE" and raw(argv[0], "{m}empty", *argv[2:]).startswith(_BAD_NUMKEYS):
            argv[1] = b"{m}empty"  # RedisBloom looks the destination up first, and Starling last.
        reply = raw(*argv)
        yield argv, reply, saved_fields(parse_reply(raw("DUMP", (*argv, *requests.keys)[1])).text)


def comparison(group):
    return Comparison(group, partial(answers, group), count=1500)


@pytest.mark.modules
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("group", GROUPS)
def test_random_requests_agree_with_the_module(tmp_path, group):
    comparison(group).with_the_module(tmp_path)


@pytest.mark.slow
@pytest.mark.both_builds
@pytest.mark.parametrize("group", GROUPS)
def test_random_requests_agree_with_the_recorded_answers(group):
    successes = comparison(group).with_the_recording()
    assert all(successes[name] > 2 for name in GENERATORS[group].WEIGHTS), successes
