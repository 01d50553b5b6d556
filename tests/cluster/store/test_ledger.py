"""Tests that the ledger of key sizes follows every change to a database."""

from __future__ import annotations

from random import Random

import pytest

from starling.cluster.store.clock import Clock
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.ledger import BATCH_KEYS
from starling.protocol.keyslot import key_slot
from tests.support.local import Local

LONG = b"x" * 100_000
REQUESTS = (
    "SET s V", "SET s V PX 5", "APPEND s V", "SETRANGE s 900 V", "GETDEL s", "GETSET s V", "MSET s V s V",
    "RPUSH l V V V", "LPOP l", "LSET l 0 V", "LTRIM l 1 -2", "LINSERT l BEFORE V V", "LMOVE l l LEFT RIGHT",
    "HSET h V V V V", "HDEL h V", "HPEXPIRE h 5 FIELDS 1 V", "SADD m V V V", "SPOP m", "SMOVE m m V",
    "SUNIONSTORE m m m", "ZADD z 1 V 2 V", "ZPOPMIN z", "ZREMRANGEBYRANK z 0 1", "XADD x * f V",
    "XTRIM x MAXLEN 2", "RENAME l l", "COPY h h REPLACE", "UNLINK z", "PEXPIRE m 5", "SORT l ALPHA STORE l",
)  # fmt: skip


def settled_bytes(database: Keyspace) -> int:
    database.ledger_bytes()
    while database.ledger.measure_next(database.slots):
        pass
    return database.ledger_bytes()


@pytest.mark.slow
def test_the_ledger_agrees_with_a_new_one_after_random_writes() -> None:
    local, random = Local(), Random(1)
    database = local.server.databases[0]
    values = [b"%d" % number * random.choice((1, 600, 20_000)) for number in range(12)]
    database.ledger_bytes()
    for _ in range(30):
        for _ in range(100):
            name, *args = random.choice(REQUESTS).split()
            keys = {arg: f"{arg}{random.randrange(3)}" for arg in "slhmzx"}
            local.call(name, *[random.choice(values) if arg == "V" else keys.get(arg, arg) for arg in args])
            local.now_ms += 1
            if random.random() < 0.5:
                database.ledger_bytes()
        kept_bytes, ledger = settled_bytes(database), database.ledger
        database.ledger = None
        # The ledger's own tables are larger after use.
        assert abs(kept_bytes - settled_bytes(database)) < 4000 < kept_bytes
        database.ledger = ledger


def test_sizes_move_with_swapped_keys_and_go_with_dropped_ones() -> None:
    one, other = Keyspace(Clock()), Keyspace(Clock())
    assert one.ledger_bytes() == 0
    other.put(b"a", LONG)
    other.load(b"b", LONG)
    one.swap(other)
    assert (one.ledger_bytes() // len(LONG), other.ledger_bytes()) == (2, 0)
    one.drop_slot(key_slot(b"a"))
    assert one.ledger_bytes() // len(LONG) == 1
    assert one.detach_all().ledger_bytes() // len(LONG) == 1
    assert one.ledger is not None
    assert one.ledger_bytes() == 0


def test_reported_keys_do_not_pile_up_between_measurements() -> None:
    database = Keyspace(Clock())
    database.ledger_bytes()
    for number in range(10 * BATCH_KEYS):
        database.lookup_for_write(b"%d" % number)
    assert len(database.ledger._reported | database.ledger._reported_earlier) <= 2 * BATCH_KEYS


HUGE = b"x" * 5_000_000
COUNT = 20_000


def fill(local: Local, kind: str, elements: list[bytes]) -> None:
    if kind == "XADD":
        for element in elements:
            local.call("XADD", "key", "*", "field", element)
    elif kind in ("HSET", "ZADD"):
        local.call(kind, "key", *[each for pair in enumerate(elements) for each in pair])
    else:
        local.call(kind, "key", *elements)


@pytest.mark.parametrize("position", [0, COUNT // 2 + 101])
@pytest.mark.parametrize("kind", ["RPUSH", "SADD", "HSET", "ZADD", "XADD"])
@pytest.mark.no_shadow("replaying this much data takes seconds")
@pytest.mark.slow
def test_one_huge_element_among_many_is_counted_once(kind: str, position: int, local: Local) -> None:
    database = local.server.databases[0]
    elements = [b"e%d" % number for number in range(COUNT)]
    elements[position] = HUGE
    fill(local, kind, elements)
    assert database.ledger_bytes() < 2 * len(HUGE)  # The first estimate, from a sample.
    assert len(HUGE) < settled_bytes(database) < 2 * len(HUGE)


@pytest.mark.no_shadow("replaying this much data takes seconds")
@pytest.mark.slow
def test_a_change_behind_a_running_scan_is_found(local: Local) -> None:
    database = local.server.databases[0]
    fill(local, "XADD", [HUGE, *[b"small"] * COUNT])
    database.ledger_bytes()
    assert database.ledger.measure_next(database.slots)
    local.call("XTRIM", "key", "MAXLEN", COUNT - 1000)
    assert settled_bytes(database) < len(HUGE)
