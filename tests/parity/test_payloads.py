"""Exchanges DUMP payloads with redis-server for values near each encoding limit, and fuzzes RESTORE."""

from __future__ import annotations

import os
import random
import resource
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from starling.protocol.rdb import codes
from starling.protocol.resp.types import ErrorReply
from tests.parity.corrections import as_in_redis_7_0, digests_of_redis_7_0, for_redis7
from tests.parity.corruption import damaged
from tests.parity.drive import FIRST_SEED
from tests.support.data_sets import without_listpack
from tests.support.frames import parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle, to_argv

pytestmark = pytest.mark.parity

VALUES = int(os.environ.get("STARLING_PARITY_VALUES", "25"))
RESTORES = int(os.environ.get("STARLING_PARITY_RESTORES", "3000"))
RESTORES_AT_ONCE = 250
GROWTH_KIB_MAX = 64 * 1024

SIZES = (1, 2, 5, 127, 128, 129, 511, 512, 513, 700)
"""Sizes around the encoding limits of sorted sets (128) and of hashes and sets (512)."""
READS = {
    b"string": ["GET k"],
    b"list": ["LRANGE k 0 -1"],
    b"set": ["SMEMBERS k"],
    b"hash": ["HGETALL k"],
    b"zset": ["ZRANGE k 0 -1 WITHSCORES"],
    b"stream": ["XRANGE k - +", "XINFO STREAM k", "XINFO GROUPS k", "XPENDING k g", "XPENDING k g - + 1000"],
}

Command = list[bytes]


def text(rng: random.Random) -> bytes:
    """Returns a random element (a number, binary or compressible), with a length near the encoding limits."""
    size = rng.choice((0, 1, 10, 20, 63, 64, 65, 300))
    return rng.choice(
        (
            b"%d" % rng.randrange(-300, 300),
            b"%d" % rng.choice((-(2**63), 2**63 - 1, 2**31, -(2**31) - 1, 2**15, 4095, -4096, 2**23)),
            rng.randbytes(size),
            (b"abc" * 100)[:size],
        )
    )


def string(rng: random.Random) -> list[Command]:
    size = rng.choice((0, 20, 21, 44, 45, 500, 70_000))
    return [[b"SET", b"k", rng.choice((text(rng), rng.randbytes(size), b"repeat " * (size // 7)))]]


def list_(rng: random.Random) -> list[Command]:
    items = [text(rng) for _ in range(rng.choice(SIZES))]
    if rng.random() < 0.3:
        items.insert(rng.randrange(len(items)), b"large" * 4000)
    return [[b"RPUSH", b"k", *items]]


def set_(rng: random.Random) -> list[Command]:
    size, bits = rng.choice(SIZES), rng.choice((8, 15, 16, 31, 32, 62))
    if rng.random() < 0.5:
        return [[b"SADD", b"k", *(b"%d" % rng.randrange(-(2**bits), 2**bits) for _ in range(size))]]
    return [[b"SADD", b"k", *(text(rng) for _ in range(size))]]


def hash_(rng: random.Random) -> list[Command]:
    return [[b"HSET", b"k", *(text(rng) for _ in range(2 * rng.choice(SIZES)))]]


def sorted_set(rng: random.Random) -> list[Command]:
    scores = (b"inf", b"-inf", b"0", b"-0", b"1e17", b"4611686018427387904", b"3.5", b"1e-300", b"-1e308")
    pairs = [
        arg
        for _ in range(rng.choice(SIZES))
        for arg in (rng.choice((*scores, repr(rng.uniform(-9, 9)).encode())), text(rng))
    ]
    return [[b"ZADD", b"k", *pairs]]


def stream(rng: random.Random) -> list[Command]:
    made = [
        [
            b"XADD",
            b"k",
            b"%d-%d" % (at, rng.randrange(3)),
            b"f",
            text(rng),
            rng.choice((b"g", text(rng))),
            text(rng),
        ]
        for at in range(1, rng.choice((2, 10, 99, 101, 230)))
    ]
    made.append(to_argv(("XGROUP", "CREATE", "k", "g", rng.choice(("0", "5", "$")))))
    for _ in range(rng.randrange(4)):
        who, at = rng.choice("ab"), rng.randrange(1, 60)
        made += [
            to_argv(("XREADGROUP", "GROUP", "g", who, "COUNT", rng.randrange(1, 40), "STREAMS", "k", ">")),
            to_argv(("XDEL", "k", f"{at}-0", f"{at}-1")),
            to_argv(("XCLAIM", "k", "g", "c", 0, f"{at}-0", f"{at}-2", "RETRYCOUNT", rng.randrange(300))),
            to_argv(("XACK", "k", "g", f"{at}-1", f"{at + 1}-0")),
        ]
    return [*made, *rng.choice(([], [to_argv(("XTRIM", "k", "MAXLEN", rng.randrange(200)))]))]


ENCODING = 1
"""The index of OBJECT ENCODING among the commands that `_read_key` sends."""

KINDS: dict[str, Callable[[random.Random], list[Command]]] = {
    "string": string,
    "list": list_,
    "set": set_,
    "hash": hash_,
    "sorted set": sorted_set,
    "stream": stream,
}


@pytest.mark.parametrize("kind", KINDS)
def test_values_travel_both_ways(oracle: Oracle, kind: str) -> None:
    """A DUMP payload from Starling must RESTORE on redis-server, and the reverse, with the same contents and
    encoding on both.
    """
    for number in range(FIRST_SEED, FIRST_SEED + VALUES):
        rng = random.Random(f"{kind} {number}")
        local = Local(now_ms=time.time_ns() // 1_000_000)
        oracle.raw("FLUSHALL")
        commands = list(for_redis7(KINDS[kind](rng)))
        for command in commands:
            local.call(*command)
        oracle.connection().pipeline(commands)
        ours, theirs = local.call("DUMP", "k"), oracle.call("DUMP", "k").text
        assert isinstance(ours, bytes)
        before = _read_key(local, oracle)
        assert before[0] == before[1], f"seed {number}"
        assert local.call("RESTORE", "k", 0, theirs, "REPLACE") == b"OK", f"seed {number}"
        assert oracle.raw("RESTORE", "k", 0, ours, "REPLACE") == b"+OK\r\n", f"seed {number}"
        after = _read_key(local, oracle)
        assert after[0] == after[1], f"seed {number}"
        # RESTORE may choose a smaller encoding for a value that has shrunk.
        assert [each for at, each in enumerate(after[0]) if at != ENCODING] == [
            each for at, each in enumerate(before[0]) if at != ENCODING
        ], f"seed {number}"


def _read_key(local: Local, oracle: Oracle) -> tuple[list[bytes], list[bytes]]:
    """Reads the type, encoding, digest and contents of key "k", and returns Starling's replies and
    redis-server's. Unordered replies are sorted, and idle times are removed.
    """
    kind = local.call("TYPE", "k")
    assert isinstance(kind, bytes)
    local.options.enable_debug_command = "yes"
    questions = ["TYPE k", "OBJECT ENCODING k", "DEBUG DIGEST-VALUE k", *READS[kind]]
    with digests_of_redis_7_0():
        ours = [_normalised(question, local.raw(*question.split())) for question in questions]
    ours[ENCODING] = without_listpack(ours[0], ours[ENCODING])
    return ours, [_normalised(question, oracle.raw(*question.split())) for question in questions]


def _normalised(question: str, reply: bytes) -> bytes:
    if question.startswith(("SMEMBERS", "HGETALL")):
        return b"\r\n".join(sorted(reply.split(b"\r\n")))
    if question.startswith(("XINFO GROUPS", "ZRANGE")):
        return b"%r" % as_in_redis_7_0(tuple(question.encode().split()), parse_reply(reply))
    if question == "XPENDING k g - + 1000":
        lines = reply.split(b"\r\n")
        return b"\r\n".join(lines[:1] + [line for at, line in enumerate(lines[1:]) if at % 7 != 5])
    return reply


def _samples(rng: random.Random) -> list[bytes]:
    """Returns a small payload of each type, so that corruption is likely to hit structural bytes."""
    made = []
    for kind in KINDS.values():
        local = Local()
        for command in kind(rng):
            local.call(*command[:40] if command[0] != b"HSET" else command[:42])
        payload = local.call("DUMP", "k")
        assert isinstance(payload, bytes)
        made.append(payload)
    return made


def test_damaged_payloads(tmp_path: Path) -> None:
    """RESTORE of corrupt payloads must not crash, hang, leak memory or affect other keys.

    If Redis rejects a payload, Starling must give the same error. If both accept it, they must store the same
    value. Redis runs with sanitize-dump-payload, because it otherwise accepts more corrupt payloads and may
    crash.
    """
    number = FIRST_SEED
    sent = both = 0
    local = Local()
    local.options.enable_debug_command = "yes"
    local.call("SET", "other", "untouched")
    before_kib = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    with Oracle(tmp_path, sanitize_dump_payload=True, crash_log_enabled=False) as oracle:
        while sent < RESTORES:
            rng = random.Random(number)
            payloads = [
                damaged(rng, each) for each in _samples(rng) for _ in range(RESTORES_AT_ONCE // len(KINDS))
            ]
            number += 1
            sent += len(payloads)
            theirs = _their_verdicts(oracle, payloads)
            if theirs is None:
                oracle.stop()
                oracle.start()  # redis-server crashed; restart it for the next batch.
            for at, payload in enumerate(payloads):
                both += _is_judged_alike(local, payload, None if theirs is None else theirs[at])
    assert both > RESTORES // 100, "hardly anything was still a value: too much damage to find anything"
    assert local.call("DBSIZE") == 1
    assert local.call("GET", "other") == b"untouched"
    assert resource.getrusage(resource.RUSAGE_SELF).ru_maxrss - before_kib < GROWTH_KIB_MAX


def _their_verdicts(oracle: Oracle, payloads: list[bytes]) -> list[tuple[bytes, bytes]] | None:
    """Returns redis-server's reply and resulting digest for each RESTORE, or None if it crashed or hung."""
    verdicts = []
    try:
        for payload in payloads:
            reply = oracle.raw("RESTORE", "k", 0, payload)
            verdicts.append((reply, oracle.raw("DEBUG", "DIGEST-VALUE", "k") if reply == b"+OK\r\n" else b""))
            oracle.raw("DEL", "k")
    except ConnectionError, TimeoutError:
        return None
    return verdicts


def _is_judged_alike(local: Local, payload: bytes, theirs: tuple[bytes, bytes] | None) -> bool:
    """RESTOREs a payload on Starling and checks the outcome against redis-server's, `theirs`. Returns whether
    both accepted the payload.

    Starling may be stricter than Redis. It must reject any payload that Redis rejects, unless the value's
    type is newer than Redis 7.0.
    """
    theirs = None if payload[:1] >= bytes([codes.SET_LISTPACK]) else theirs
    reply = local.call("RESTORE", "k", 0, payload)
    if isinstance(reply, ErrorReply):
        assert reply in (b"ERR Bad data format", b"ERR DUMP payload version or checksum are wrong"), payload
        assert theirs is None or theirs[0] in (b"+OK\r\n", b"-%b\r\n" % reply), (payload, reply, theirs)
        return False
    assert reply == b"OK"
    with digests_of_redis_7_0():
        digest = local.raw("DEBUG", "DIGEST-VALUE", "k")
    assert local.call("DEL", "k") == 1
    assert theirs is None or theirs == (b"+OK\r\n", digest), (payload, reply, theirs)
    return theirs is not None
