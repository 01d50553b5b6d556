"""Tests LMOVEM and BLMOVEM against their documentation, https://redis.io/docs/latest/commands/lmovem/."""

from __future__ import annotations

from itertools import product

import pytest

from starling.protocol.resp.types import LATER, NULL_ARRAY, ErrorReply, Reply
from tests.cluster.commands.preparing import prepared
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import Local


def filled(*, same: bool = False) -> Local:
    return prepared("RPUSH a 1 2 3 4 5", *([] if same else ["RPUSH b x y"]))


def lists(local: Local) -> tuple[Reply, Reply]:
    return local.call("LRANGE", "a", 0, -1), local.call("LRANGE", "b", 0, -1)


@pytest.mark.parametrize(
    ("args", "moved", "destination"),
    [
        ("LEFT RIGHT", "1", "x y 1"),
        ("LEFT LEFT COUNT 3 OBO", "3 2 1", "3 2 1 x y"),
        ("LEFT LEFT COUNT 3 BULK", "1 2 3", "1 2 3 x y"),
        ("RIGHT RIGHT COUNT 3 OBO", "5 4 3", "x y 5 4 3"),
        ("right right count 3 bulk", "3 4 5", "x y 3 4 5"),
        ("LEFT RIGHT COUNT 9 OBO", "1 2 3 4 5", "x y 1 2 3 4 5"),
        ("RIGHT LEFT EXACTLY 2 OBO", "4 5", "4 5 x y"),
    ],
)
def test_order_of_moved_elements(args: str, moved: str, destination: str) -> None:
    local = filled()
    assert local.call("LMOVEM", "a", "b", *args.split()) == moved.encode().split()
    assert lists(local)[1] == destination.encode().split()


@pytest.mark.parametrize("same", [False, True])
@pytest.mark.parametrize("args", list(product(("LEFT", "RIGHT"), ("LEFT", "RIGHT"), ("OBO", "BULK"), (2, 5))))
def test_propagated_redis7_commands_give_the_same_result(args: tuple[str, str, str, int], same: bool) -> None:
    start, end, ordering, count = args
    local, replica = filled(same=same), filled(same=same)
    for each in (local, replica):
        each.call("EXPIRE", "a", 100)
    local.written.clear()
    destination = "a" if same else "b"
    local.call("LMOVEM", "a", destination, start, end, "COUNT", count, ordering)
    propagated = [argv for argv in local.written if argv[0] not in (b"MULTI", b"EXEC")]
    assert {argv[0] for argv in propagated} <= {b"LSET", b"LPUSH", b"RPUSH", b"LPOP", b"RPOP"}
    for argv in propagated:
        replica.call(*argv)
    assert lists(replica) == lists(local)
    assert replica.call("TTL", "a") == local.call("TTL", "a")


def test_too_few_elements_move_nothing() -> None:
    local = filled()
    assert local.call("LMOVEM", "a", "b", "LEFT", "LEFT", "EXACTLY", 6, "OBO") is NULL_ARRAY
    assert local.call("LMOVEM", "none", "b", "LEFT", "LEFT") == []
    assert not local.written
    assert local.call("LLEN", "a") == 5


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("LEFT RIGHT COUNT 2", "ERR syntax error"),
        ("LEFT RIGHT COUNT 2 OBO extra", "ERR syntax error"),
        ("LEFT RIGHT BAD 2 OBO", "ERR syntax error"),
        ("LEFT RIGHT COUNT 2 BAD", "ERR syntax error"),
        ("LEFT UP", "ERR syntax error"),
        ("LEFT RIGHT COUNT 0 OBO", "ERR count should be greater than 0"),
        ("LEFT RIGHT EXACTLY a OBO", "ERR count should be greater than 0"),
    ],
)
def test_invalid_arguments_are_rejected(args: str, error: str) -> None:
    assert filled().call("LMOVEM", "a", "b", *args.split()) == ErrorReply(error.encode())


def test_a_wrong_type_destination_leaves_the_source_unchanged() -> None:
    local = filled()
    local.call("SET", "b", "text")
    reply = local.call("LMOVEM", "a", "b", "LEFT", "LEFT")
    assert isinstance(reply, ErrorReply)
    assert reply.startswith(b"WRONGTYPE")
    assert local.call("LLEN", "a") == 5


def test_blmovem_blocks_until_enough_elements_arrive(harness: EngineHarness) -> None:
    some, exactly = Client(harness), Client(harness)
    assert exactly.call("BLMOVEM", "a", "b", "LEFT", "RIGHT", 0, "EXACTLY", 3, "BULK") is LATER
    harness.call("RPUSH", "a", 1, 2)
    assert not exactly.got
    harness.call("LINSERT", "a", "BEFORE", 1, 0)
    assert exactly.got == [[b"0", b"1", b"2"]]
    assert some.call("BLMOVEM", "a", "c", "LEFT", "RIGHT", 0, "COUNT", 5, "OBO") is LATER
    harness.call("RPUSH", "a", "x", "y")
    assert some.got == [[b"x", b"y"]]
    harness.call("MULTI")
    harness.call("BLMOVEM", "a", "b", "LEFT", "RIGHT", 0)
    assert harness.call("EXEC") == [NULL_ARRAY]
