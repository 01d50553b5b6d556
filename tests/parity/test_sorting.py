"""SORT and SORT_RO, compared with a real redis-server."""

from __future__ import annotations

import pytest

from starling.cluster.store.values import scored_list
from tests.parity.compare import play
from tests.parity.drive import Drive
from tests.parity.families.sorting import FAMILY
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def test_sorting(drive: Drive) -> None:
    drive(FAMILY)


def test_sort_store_orders_a_set(oracle: Oracle) -> None:
    play(
        oracle,
        [
            (b"SADD", b"set", b"b", b"a", b"10", b"9"),
            (b"SORT", b"set", b"BY", b"nosort", b"STORE", b"made"),
            (b"LRANGE", b"made", b"0", b"-1"),
            (b"SORT", b"set", b"BY", b"nosort", b"DESC", b"LIMIT", b"1", b"2", b"STORE", b"made"),
            (b"LRANGE", b"made", b"0", b"-1"),
            (b"SET", b"w_a", b"2"),
            (b"SET", b"w_b", b"1"),
            (b"SORT", b"set", b"BY", b"w_*", b"GET", b"#", b"GET", b"w_*", b"STORE", b"made"),
            (b"LRANGE", b"made", b"0", b"-1"),
            (b"SORT", b"set", b"ALPHA", b"LIMIT", b"9", b"9", b"STORE", b"made"),
            (b"EXISTS", b"made"),
        ],
    )


def test_getkeys_of_commands_with_movable_keys(oracle: Oracle) -> None:
    play(
        oracle,
        [
            (b"COMMAND", question, *request.split())
            for question in (b"GETKEYS", b"GETKEYSANDFLAGS")
            for request in (
                b"SORT k",
                b"SORT k BY w_* GET store STORE a LIMIT 1 2 STORE b",
                b"SORT k BY STORE STORE c",
                b"SORT k STORE",
                b"SORT_RO k BY w_*",
                b"SET k v",
                b"SET k v EX 1 get",
                b"BITFIELD k GET u8 0",
                b"BITFIELD k OVERFLOW SAT",
                b"BITFIELD k GET u8 0 SET u8 0 1",
                b"BITFIELD k GET u8",
                b"GEORADIUS k 1 1 1 km STORE a STOREDIST b",
                b"GEORADIUSBYMEMBER k m 1 km STOREDIST b",
                b"GEOSEARCHSTORE a b FROMMEMBER m BYRADIUS 1 km",
            )
        ],
    )


def test_a_list_that_is_sorted_in_steps(oracle: Oracle, monkeypatch) -> None:
    monkeypatch.setattr(scored_list, "STEP_ITEMS", 7, raising=False)
    elements = [b"%d%b" % (index * 37 % 50, b".0" * (index % 2)) for index in range(300)]
    options = ([], [b"DESC"], [b"ALPHA"], [b"ALPHA", b"DESC"], [b"BY", b"no", b"DESC", b"LIMIT", b"5", b"9"])
    play(oracle, [(b"RPUSH", b"list", *elements), *((b"SORT", b"list", *each) for each in options)])
