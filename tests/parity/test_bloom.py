"""Compares the replies to random BF requests, and the resulting filters, with those of RedisBloom 2.8.

bloom_answers.txt has digests of that module's answers, so that the comparison also runs without it. To record
them again, set STARLING_MODULES_SERVER and STARLING_REWRITE=1.
"""

import os
import textwrap
from collections import Counter
from itertools import pairwise
from pathlib import Path
from zlib import crc32

import pytest

from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import modules_program
from tests.support.types.bloom import KEYS, TEXT_KEY, WEIGHTS, Requests

RECORDING = Path(__file__).with_name("bloom_answers.txt")
RECORDED_REQUESTS = 2000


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


def our_answers(seed, count):
    local = Local()

    def raw_in(protocol):
        local.session.protocol = protocol
        return local.raw

    return answers(raw_in, seed, count)


def digest(answer):
    return f"{crc32(repr(answer).encode()) & 0xFFFFFF:06x}"


@pytest.mark.modules
@pytest.mark.timeout(3600)
def test_random_requests_agree_with_the_module(tmp_path):
    with Oracle(tmp_path, modules_program()) as oracle:

        def their_answers(seed, count):
            return answers(lambda protocol: oracle.connection(protocol).raw, seed, count)

        if os.environ.get("STARLING_REWRITE"):
            digests = map(digest, their_answers(0, RECORDED_REQUESTS))
            RECORDING.write_text(textwrap.fill(" ".join(digests), 110) + "\n")
        for seed in range(FIRST_SEED, FIRST_SEED + COMMANDS_WANTED, 2000):
            for ours, theirs in zip(our_answers(seed, 2000), their_answers(seed, 2000), strict=True):
                assert ours == theirs, f"seed {seed}"


@pytest.mark.slow
@pytest.mark.both_builds
def test_random_requests_agree_with_the_recorded_answers():
    successes = Counter()
    for ours, theirs in zip(our_answers(0, RECORDED_REQUESTS), RECORDING.read_text().split(), strict=True):
        assert digest(ours) == theirs, ours
        successes[ours[0][0].decode()] += not ours[1].startswith(b"-")
    assert all(successes[f"BF.{name}"] > 5 for name in WEIGHTS), successes
