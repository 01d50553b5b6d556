"""Compares the replies to random TDIGEST requests, and the resulting digests, with those of RedisBloom 2.8.

All digits must agree. So both servers get requests that avoid the cases in which they are meant to differ:

- RedisBloom compresses a digest that is read, saved or merged into another. Before such a digest is used
  further, a merge into itself gives both servers the same nodes again.
- RedisBloom orders equal means arbitrarily, which matters if their weights differ. So observations repeat
  only while the compression is too high for any to be combined.
- RedisBloom cannot estimate from, or save, a sole observation.
"""

import pytest

from tests.parity.recorded import Comparison
from tests.support.frames import parse_reply
from tests.support.redisbloom import saved_fields
from tests.support.types.tdigest import KEYS, TEXT_KEY, WEIGHTS, Requests

_COMPRESSING = {b"QUANTILE", b"CDF", b"RANK", b"REVRANK", b"BYRANK", b"BYREVRANK", b"TRIMMED_MEAN"}


def info_of(raw, key):
    """Returns the numbers of TDIGEST.INFO, with merged and unmerged nodes together."""
    numbers = [int(each.text) for each in parse_reply(raw("TDIGEST.INFO", key)).children[1::2]]
    return numbers and [*numbers[:2], sum(numbers[2:4]), sum(numbers[4:6]), *numbers[6:]]


def saved(raw, key):
    """Returns the module data, without the number of compressions."""
    name, fields = saved_fields(parse_reply(raw("DUMP", key)).text)
    return name, fields[:6], fields[7:]


def sources_of(argv):
    if argv[0] == b"TDIGEST.MERGE" and argv[2:] and argv[2].isdigit() and 0 < int(argv[2]) <= len(argv) - 3:
        return argv[3 : 3 + int(argv[2])]
    return []


def is_comparable(argv, raw, repeats):
    name, sources = argv[0].removeprefix(b"TDIGEST."), sources_of(argv)
    if name == b"MERGE" and not sources:
        return TEXT_KEY not in argv[1:2]  # Starling checks the number of keys before the destination.
    if name in _COMPRESSING:
        return not argv[1:] or info_of(raw, argv[1])[4:5] != [1]
    if repeats:
        is_small = all(sum(info_of(raw, key)[4:5]) < 400 for key in {*argv[1:2], *sources})
        return is_small and name != b"DEL" and b"compression" not in map(bytes.lower, argv)
    merged = sources if b"OVERRIDE" in argv else [*argv[1:2], *sources]
    return len({*merged}) == len(merged)


def phase(raw_in, requests, count):
    plain, compressed = raw_in(2), set()
    plain("DEL", *KEYS)
    for key in KEYS if requests.repeats else ():
        plain("TDIGEST.CREATE", key, "COMPRESSION", 20_000)
    while count:
        argv = requests.request()
        if not is_comparable(argv, raw_in(2), requests.repeats):
            if requests.repeats and argv[1:]:
                plain("TDIGEST.RESET", argv[1])
            continue
        count -= 1
        name, key, sources = argv[0].removeprefix(b"TDIGEST."), (argv[1:] or KEYS)[0], sources_of(argv)
        dumps = ()
        if name not in _COMPRESSING and key in compressed:
            compressed.remove(key)
            if plain("TDIGEST.MERGE", key, 1, key, "OVERRIDE") == b"+OK\r\n" and info_of(plain, key)[4] != 1:
                dumps = saved(plain, key)
                plain("TDIGEST.MERGE", key, 1, key, "OVERRIDE")
        reply = raw_in(requests.choice((2, 3)))(*argv)
        plain = raw_in(2)
        if name == b"INFO" and not reply.startswith(b"-"):
            reply = b"".join(reply.split(b"\r\n")[0:1] + reply.split(b"\r\n")[1::2])
        for source in sources if reply == b"+OK\r\n" and not requests.repeats else ():
            if source != key:
                plain("TDIGEST.RESET", source)  # Merging it again would repeat its observations.
        compressed |= {key} if name in _COMPRESSING else {*sources} - {key}
        yield argv, reply, key in compressed or info_of(plain, key), dumps


def answers(raw_in, seed, count):
    requests = Requests(seed)
    raw_in(2)("SET", TEXT_KEY, "text")
    for requests.repeats, part in ((0, count - count // 4), (0.7, count // 4)):
        yield from phase(raw_in, requests, part)


COMPARISON = Comparison("tdigest", answers)


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    COMPARISON.with_the_module(tmp_path)


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    successes = COMPARISON.with_the_recording()
    assert all(successes[f"TDIGEST.{name}"] > 5 for name in WEIGHTS), successes
