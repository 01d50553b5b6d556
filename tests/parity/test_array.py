"""Compares the AR commands, their events and their payloads with those of Redis 8.8."""

import struct
from collections import Counter
from random import Random

import pytest

from tests.parity.drive import COMMANDS_WANTED, FIRST_SEED
from tests.parity.replies import value
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle
from tests.support.peers import peer_program
from tests.support.types.array import KEYS, TEXT_KEY, WEIGHTS, Requests

pytestmark = pytest.mark.parity

_LAST = (1 << 64) - 2
_REQUESTS = 2000


@pytest.fixture(scope="module")
def peer(tmp_path_factory):
    with Oracle(tmp_path_factory.mktemp("arrays"), peer_program("redis-8.8")) as oracle:
        yield oracle


def comparable(argv, reply):
    """Leaves out ARINFO's figures about slices."""
    if argv[0] != b"ARINFO" or reply.startswith(b"-"):
        return reply
    before, _, after = reply.partition(b"slices")
    return before, [line for line in after.split() if line[:1].isalpha()]


def content(raw, key):
    return raw("ARSCAN", key, 0, _LAST), raw("ARNEXT", key)


def assert_payloads_cross(local, raw, key):
    for source, target in ((local.raw, raw), (raw, local.raw)):
        if len(payload := parse_reply(source("DUMP", key)).text) > 10:
            assert target("RESTORE", "{a}copy", 0, payload, "REPLACE") == b"+OK\r\n"
            assert content(target, "{a}copy") == content(source, key)


@pytest.mark.both_builds
def test_random_requests_agree(peer):
    successes = Counter()
    for seed in range(FIRST_SEED, FIRST_SEED + max(COMMANDS_WANTED, _REQUESTS), _REQUESTS):
        local, requests = Local(), Requests(seed)
        peer.raw("FLUSHALL")
        for raw in (local.raw, peer.raw):
            raw("SET", TEXT_KEY, "text")
        for number in range(_REQUESTS):
            local.session.protocol = protocol = requests.choice((2, 3))
            argv, raw = requests.request(), peer.connection(protocol).raw
            reply = local.raw(*argv)
            assert comparable(argv, reply) == comparable(argv, raw(*argv)), (seed, argv)
            successes[argv[0].decode()] += not reply.startswith(b"-")
            if number % 25 == 0:
                assert_payloads_cross(local, raw, requests.choice(KEYS))
    assert all(successes[f"AR{name}"] > 5 for name in WEIGHTS), successes


def test_numbers_come_back_from_redis_as_they_were_written(peer):
    rng, local = Random(FIRST_SEED), Local()
    doubles = [struct.unpack("d", rng.randbytes(8))[0] for _ in range(2000)]
    doubles += [rng.randrange(-(10**6), 10**6) * 10.0 ** rng.randint(-12, 16) for _ in range(4000)]
    texts = [form % each for each in doubles for form in (b"%a", b"%.1f", b"%.8f")]
    texts += [
        b"%d" % (sign * (1 << bits) + more) for sign in (1, -1) for bits in range(66) for more in (-1, 0)
    ]
    peer.raw("DEL", "{a}n")
    for raw in (local.raw, peer.raw):
        raw("ARINSERT", "{a}n", *texts, "-0", "-0.0", "0.0")
    assert content(local.raw, "{a}n") == content(peer.raw, "{a}n")
    assert_payloads_cross(local, peer.raw, "{a}n")


def test_payloads_without_decimals_are_identical(peer):
    local = Local()
    peer.raw("FLUSHALL")
    for request in (
        ("ARSET", "a", 5, 1, -7, "short", "x" * 99, 1 << 61),
        ("ARSEEK", "a", _LAST),
        ("DUMP", "a"),
    ):
        assert local.raw(*request) == peer.raw(*request)
    for request in ("TYPE a", "OBJECT ENCODING a", "SCAN 0 TYPE array", "SORT a", "COPY a b", "DUMP b"):
        assert local.raw(*request.split()) == peer.raw(*request.split())


def test_regular_expressions_agree(peer):
    texts = b"a|ab|A|a\nb|a b|12||\xc3\xa9|a{|a-]|\\|a)|a_b|\xc9|\xe9a|&~^".split(b"|")
    patterns = r"""a.b ^b a$ \w+$ \bb \<b a\> \s \x41 \x{41} [\d] (?i)a (?:a) a{1 a{,1}b a{,} a{} *a a+? a*+
        a|| () a) []] [a-] \Qa{\E ^.$ ^..$ \n \y \A ^* (|a) (?#c)a (?U)a [\] \0 {1} \xc9 [a-c-e]
        (*a) a{1}{2} (?-i)a (?i:A)b ((?i)a)B [^[:lower:]] \W \ba [&&~^] [[:punct:]]{2} [[:space:]] \S\D"""
    local = Local()
    peer.raw("FLUSHALL")
    for raw in (local.raw, peer.raw):
        raw("ARINSERT", "a", *texts)
    for pattern in (*patterns.split(), "a" * 2048, "a" * 2049):
        for options in ((), ("NOCASE",)):
            request = ("ARGREP", "a", "-", "+", "RE", pattern, *options)
            assert local.raw(*request) == peer.raw(*request), request


def test_events_agree(peer):
    local, requests, listener = Local(), Requests(FIRST_SEED), peer.connection(3)
    peer.raw("FLUSHALL")
    peer.raw("CONFIG", "SET", "notify-keyspace-events", "Kga")
    listener.raw("PSUBSCRIBE", "__keyspace*")
    for _ in range(400):
        argv = requests.request()
        local.events.clear()
        local.raw(*argv)
        peer.raw(*argv)
        for key, event, _ in local.events:
            assert [each.text for each in parse_reply(listener.next_reply()).children[2:]] == [
                b"__keyspace@0__:" + key,
                event,
            ]
    assert b"punsubscribe" in listener.raw("PUNSUBSCRIBE")
    peer.raw("CONFIG", "SET", "notify-keyspace-events", "")


def test_the_commands_are_described_alike(peer):
    local = Local(protocol=3)
    for name in (f"ar{each.lower()}" for each in WEIGHTS):
        assert local.raw("COMMAND", "INFO", name) == peer.raw("COMMAND", "INFO", name, protocol=3)
        replies = local.raw("COMMAND", "DOCS", name), peer.raw("COMMAND", "DOCS", name, protocol=3)
        ours, theirs = (value(parse_reply(each))[name] for each in replies)
        assert ours | {"summary": "", "complexity": ""} == theirs | {"summary": "", "complexity": ""}
