"""Compares DEBUG PROTOCOL, and DEBUG's view of lists and listpacks, with a real redis-server."""

from __future__ import annotations

from random import Random

import pytest

from starling.cluster.commands.server.debug_protocol import REPLIES
from tests.parity.compare import Command, play
from tests.parity.compare import same as same_reply
from tests.parity.replies import object_facts
from tests.support.frames import Frame
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity


def same_object(command: Command, ours: Frame, theirs: Frame) -> bool:
    """Compares DEBUG OBJECT replies, ignoring the address and the LRU clock."""
    if b"OBJECT" not in command:
        return same_reply(command, ours, theirs)
    facts = object_facts(ours), object_facts(theirs)
    for each in facts:
        for name in (b"at", b"lru", b"lru_seconds_idle"):
            del each[name]
    return facts[0] == facts[1]


@pytest.mark.parametrize("protocol", [2, 3])
def test_a_reply_of_each_type(oracle: Oracle, protocol: int) -> None:
    """DEBUG PROTOCOL must give Redis's reply for each RESP type. In RESP3 the attrib and push types are
    skipped, because they send two frames; test_debug_protocol.py covers them.
    """
    names = [name for name in REPLIES if name not in (b"attrib", b"push") or protocol == 2]
    script: list[Command] = [(b"DEBUG", b"PROTOCOL", name) for name in (*names, b"NULL", b"what", b"")]
    play(oracle, [*script, (b"DEBUG", b"PROTOCOL"), (b"DEBUG", b"PROTOCOL", b"a", b"b")], protocol)


def test_large_elements_get_plain_quicklist_nodes(oracle: Oracle) -> None:
    threshold: Command = (b"DEBUG", b"QUICKLIST-PACKED-THRESHOLD")
    elements = [b"a" * 5, b"b" * 50, b"c", b"d" * 12, b"e" * 9, b"1" * 10, b"2" * 15]
    sizes = (b"0", b"1", b"-1", b"x", b"2b", b"4gb", b"4293918720", b"4293918721", b"1kb", b"")
    script: list[Command] = [(*threshold, size) for size in sizes]
    script += [threshold, (*threshold, b"10"), (b"RPUSH", b"list", *elements), (b"DUMP", b"list")]
    script += [(b"RPUSH", b"list", Random(0).randbytes(9000))]  # Now it is too large for a listpack.
    script += [(b"DEBUG", b"OBJECT", b"list"), (*threshold, b"0")]
    play(oracle, script, same=same_object)


def test_listpacks(redis_7_4: Oracle) -> None:
    fillings: list[Command] = [
        (b"SET", b"a", b"12"),
        (b"RPUSH", b"b", b"1", b"two"),
        (b"SADD", b"c", b"1", b"2"),
        (b"HSET", b"d", b"1", b"two"),
        (b"HSET", b"e", b"1", b"two" * 50),
        (b"ZADD", b"f", b"1", b"two"),
    ]
    questions: list[Command] = [(b"DEBUG", b"LISTPACK", args[1]) for args in fillings]
    rest: list[Command] = [
        (b"DEBUG", b"LISTPACK", b"absent"),
        (b"DEBUG", b"LISTPACK"),
        (b"DEBUG", b"SET-DISABLE-DENY-SCRIPTS", b"0"),
        (b"DEBUG", b"SET-DISABLE-DENY-SCRIPTS"),
        (b"DEBUG", b"RELOAD", b"WHAT"),
    ]
    play(redis_7_4, [*fillings, *questions, *rest])
