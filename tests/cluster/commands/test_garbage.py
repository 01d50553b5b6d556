"""Checks that commands create no reference cycles.

The cyclic garbage collector runs rarely. Until then, garbage counts as used memory and could cause evictions
or OOM errors.
"""

from __future__ import annotations

import gc
from collections import Counter
from collections.abc import Iterator

import pytest

from tests.support.local import Local

MANY = [str(number) for number in range(600)]
GROUPS = {
    "flushes": ("SET a b", "FLUSHALL", "SET a b", "FLUSHDB ASYNC"),
    "transactions": ("MULTI", "SET a b", "EXEC", "MULTI", "SET a", "EXEC", "WATCH a", "UNWATCH"),
    "errors": ("GET", "NOSUCH", "SET a b", "LPUSH a b", "INCR a", "EVAL error() 0"),
    "scripts": ("EVAL return{1,2} 0", "EVAL return(redis.call('PING')) 0", "SCRIPT FLUSH", "FUNCTION FLUSH"),
    "hashes": (f"HSET h {' '.join(MANY)}", "HEXPIRE h 100 FIELDS 1 0", "HGETALL h", "HDEL h 0", "DEL h"),
    "sets": (f"SADD s {' '.join(MANY)}", "SSCAN s 0", "SPOP s", "SRANDMEMBER s 2", "DEL s"),
    "sorted sets": (f"ZADD z {' '.join(MANY)}", "ZRANGE z 0 1", "ZRANGEBYSCORE z 1 2", "DEL z"),
    "lists": (f"RPUSH l {' '.join(MANY)}", "LPOS l 1", "SORT l", "LTRIM l 0 5", "DEL l"),
    "streams": ("XADD x * f v", "XGROUP CREATE x g 0", "XREADGROUP GROUP g c STREAMS x >", "DEL x"),
    "groups": (
        "XADD x * f v",
        "XGROUP CREATE x g 0",
        "XREADGROUP GROUP g c STREAMS x >",
        "XGROUP DESTROY x g",
    ),
    "keys": ("SET a b", "COPY a c REPLACE", "RENAME a d", "MOVE d 1", "SWAPDB 0 1", "SCAN 0", "KEYS *"),
    "the server": ("INFO", "CLIENT LIST", "COMMAND", "CONFIG GET *", "ACL SETUSER u on", "ACL DELUSER u"),
}


@pytest.fixture
def collector() -> Iterator[None]:
    """Disables automatic garbage collection for a test, and restores the collector's state afterwards."""
    gc.disable()
    yield
    gc.set_debug(0)
    gc.garbage.clear()
    gc.enable()


@pytest.mark.usefixtures("collector")
@pytest.mark.parametrize("group", GROUPS)
@pytest.mark.slow
def test_commands_create_no_cyclic_garbage(group: str, local: Local) -> None:
    for _ in range(2):  # the first round creates long-lived objects
        gc.collect()
        gc.set_debug(gc.DEBUG_SAVEALL)
        for request in GROUPS[group]:
            local.call(*request.split(" "))
        gc.collect()
        gc.set_debug(0)
        found = Counter(type(thing).__name__ for thing in gc.garbage)
        gc.garbage.clear()
    assert not found
