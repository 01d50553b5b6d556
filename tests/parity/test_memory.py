"""Compares MEMORY errors, OBJECT FREQ and IDLETIME under each eviction policy, and RESTORE's FREQ and
IDLETIME options with a real redis-server.
"""

from __future__ import annotations

import pytest

from tests.parity.compare import play
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity

POLICIES = [
    "noeviction",
    *(f"{scope}-{way}" for scope in ("allkeys", "volatile") for way in ("lru", "lfu", "random")),
    "volatile-ttl",
]


def script(text: str) -> list[tuple[bytes, ...]]:
    return [tuple(line.encode().split()) for line in text.split(";") if line.split()]


@pytest.mark.parametrize("protocol", [2, 3])
def test_errors(oracle: Oracle, protocol: int) -> None:
    lines = """
        MEMORY USAGE; MEMORY USAGE absent; MEMORY USAGE k SAMPLES; MEMORY USAGE k SAMPLES -1; MEMORY USAGE k
        SAMPLES x; MEMORY USAGE k WHAT 1; MEMORY USAGE k SAMPLES 1 SAMPLES; MEMORY WHAT; MEMORY; MEMORY
        STATS x; MEMORY PURGE
    """
    play(oracle, script(lines), protocol)


@pytest.mark.parametrize("policy", POLICIES)
def test_object_freq_and_idletime_under_each_policy(oracle: Oracle, policy: str) -> None:
    payload = oracle_payload(oracle)
    lines = f"""
        CONFIG SET maxmemory-policy {policy} lfu-log-factor 0; SET k v; OBJECT FREQ k; OBJECT IDLETIME k;
        GET k; OBJECT FREQ k; OBJECT FREQ absent; OBJECT IDLETIME absent
    """
    restored: list[tuple[bytes, ...]] = [
        (b"RESTORE", b"f", b"0", payload, b"FREQ", b"99"),
        (b"RESTORE", b"i", b"0", payload, b"IDLETIME", b"99"),
        *script("OBJECT FREQ f; OBJECT IDLETIME i; OBJECT FREQ i"),
    ]
    play(oracle, [*script(lines), *restored])


def oracle_payload(oracle: Oracle) -> bytes:
    oracle.raw("SET", "payload", "hello")
    return oracle.call("DUMP", "payload").text


USES = {
    "SET k 10001": """SET k v, SET k v XX, SET k v NX, SET k v GET, SET k v KEEPTTL, SET k v EX 99,
        SETNX k v, GETSET k v, MSET k v, MSETNX k v, INCR k, INCRBYFLOAT k 1, APPEND k v, SETRANGE k 1 v,
        SETBIT k 1 1, BITOP NOT k text, GETEX k PERSIST, EXPIRE k 99, SUNIONSTORE k set, ZUNIONSTORE k 1 set,
        SORT set STORE k, COPY text k REPLACE, RENAME text k, RENAME k j; RENAME j k, MOVE k 1; SELECT 1,
        SETEX k 99 v, EXISTS k""",
    "HSET k a 1": "HSET k b 1, HINCRBY k a 1, HINCRBYFLOAT k a 1, HSETNX k a 1",
    "RPUSH k 1 2": "LPUSH k 1, LPUSHX k 1, RPUSHX k 1, LPOP k, LMOVE k k LEFT RIGHT",
    "SADD k 1 2": "SADD k 3, SMOVE k set 1",
    "ZADD k 1 a 2 b": "ZADD k 1 c, ZINCRBY k 1 a, ZPOPMIN k",
}
"""Maps a command that creates a key to the commands whose effect on that key's LFU counter is tested. SET
stores 10001 because Redis shares one object, and thus one LFU counter, among all keys that hold the same
integer below 10,000.
"""


@pytest.mark.parametrize("making", USES)
def test_writes_increment_the_lfu_counter_and_renames_keep_it(oracle: Oracle, making: str) -> None:
    lines = "CONFIG SET maxmemory-policy allkeys-lfu lfu-log-factor 0 lfu-decay-time 0;"
    for use in USES[making].split(","):
        lines += f"FLUSHALL; SET text v; SADD set 1; {making}; TOUCH k k k; {use}; OBJECT FREQ k; SELECT 0;"
    play(oracle, script(lines))
