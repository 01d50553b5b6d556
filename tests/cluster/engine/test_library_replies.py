"""Tests the values that custom Python commands and functions may return, through a node's connection."""

import re
import sys
from collections import OrderedDict, deque, namedtuple
from enum import IntEnum, StrEnum
from types import MappingProxyType

import pytest

from starling.cluster.commands.blocking import wait_for
from starling.cluster.scripting.libraries import PYTHON_LIBRARIES
from starling.cluster.spec.command import COMMANDS
from starling.extending import OK, List, command, function, run
from starling.protocol.resp.types import LATER, NO_REPLY, MapReply, Verbatim
from tests.cluster.node.single import SingleNode

Level = IntEnum("Level", "LOW")
Colour = StrEnum("Colour", "RED")
Point = namedtuple("Point", "x y")
CYCLE = []
CYCLE += [CYCLE, CYCLE]


class Celsius(float):
    pass


ACCEPTED = [
    ("OK", b"$2 OK", None),
    ("\u00e9\udcff", b"$3 \xc3\xa9\xff", None),
    (OK, b"+OK", None),
    (bytearray(b"ab"), b"$2 ab", None),
    (memoryview(b"ab"), b"$2 ab", None),
    (Colour.RED, b"$3 red", None),
    (Level.LOW, b":1", None),
    (-(2**63), b":-9223372036854775808", None),
    (2**63, b"$19 9223372036854775808", b"(9223372036854775808"),
    (True, b":1", b"#t"),
    (None, b"$-1", b"_"),
    (Celsius(1.5), b"$3 1.5", b",1.5"),
    (Point(1, "a"), b"*2 :1 $1 a", None),
    (deque([range(2)]), b"*1 *2 :0 :1", None),
    ({"a": 1}.items(), b"*1 *2 $1 a :1", None),
    (frozenset("a"), b"*1 $1 a", b"~1 $1 a"),
    ({b"k": ("v",)}, b"*2 $1 k *1 $1 v", b"%1 $1 k *1 $1 v"),
    (OrderedDict(k={7}), b"*2 $1 k *1 :7", b"%1 $1 k ~1 :7"),
    (MappingProxyType({1: "v"}), b"*2 :1 $1 v", b"%1 :1 $1 v"),
]
"""Each value with its lines in RESP2 and, if they differ, in RESP3."""
REFUSED = [
    *(object(), 1j, print, ValueError("no"), iter([1]), "\ud800", CYCLE, Verbatim("text")),
    *([b"fine", object()], {"k": [object()]}, {object(): 1}, [LATER], [NO_REPLY], [10**5000]),
]
CALLS = [b"DIRECT k", b"THROUGH-RUN k", b"FCALL as_function 1 k"]


def lines(text):
    return text.replace(b" ", b"\r\n") + b"\r\n"


@pytest.fixture
def serving():
    """Returns a function that starts a node whose custom commands add 1 to a key and return `result(ctx)`."""

    def start(result, protocol=2):
        declare = {"group": "generic", "since": "1.0.0", "flags": "WRITE", "keys": "RW UPDATE"}

        @command("DIRECT", "key", **declare)
        def direct(ctx, key):
            ctx.db.put(key, b"%d" % (int(ctx.db.string(key) or 0) + 1))
            return result(ctx)

        @command("THROUGH-RUN", "key", **declare)
        def through_run(ctx, key):
            return run(ctx, lambda redis: as_function(redis, [key], []))

        @function()
        def as_function(redis, keys, _args):
            redis.call("INCR", keys[0])
            return result(redis)

        single = SingleNode()
        raw = single.connect()
        raw.send(b"HELLO %d\r\n" % protocol)
        return single, raw

    yield start
    del COMMANDS[b"direct"], COMMANDS[b"through-run"], PYTHON_LIBRARIES[__name__.rpartition(".")[2]]


@pytest.mark.parametrize("protocol", [2, 3])
def test_the_usual_values_are_replies(serving, protocol):
    _, raw = serving(lambda _: value, protocol)
    for value, in_resp2, in_resp3 in ACCEPTED:
        expected = lines(in_resp3 if in_resp3 and protocol == 3 else in_resp2)
        for call in CALLS:
            assert raw.send(call + b"\r\n") == expected, (value, call)
            assert raw.send(b"MULTI\r\n%b\r\nEXEC\r\n" % call) == lines(b"+OK +QUEUED *1") + expected
        script = b"EVAL \"redis.setresp(%d) return redis.call('DIRECT', 'k')\" 0\r\n" % protocol
        if value != -(2**63):
            assert raw.send(script) == expected, value


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.slow
def test_another_value_is_one_error_and_the_write_is_propagated_once(serving, protocol):
    single, raw = serving(lambda _: value, protocol)
    replica = single.connect()
    replica.send(b"SYNC\r\n", 1000)
    requests = [(call, b"") for call in (*CALLS, b"EVAL \"return redis.call('DIRECT', 'k')\" 0")]
    requests += [(b"MULTI\r\n%b\r\nEXEC" % call, lines(b"+OK +QUEUED *1")) for call in CALLS]
    for value in REFUSED:  # noqa: B007 - the commands return it
        for request, before in requests:
            raw.send(b"DEL k\r\n")
            replica.take()
            reply = raw.send(request + b"\r\nGET k\r\n")
            assert reply.startswith(before + b"-ERR ")
            error, _, rest = reply.removeprefix(before).partition(b"\r\n")
            assert b"to a reply" in error
            assert rest == lines(b"$1 1")
            assert re.findall(rb"(\w+)\r\n\$1\r\nk\r\n", replica.take()) in ([b"SET"], [b"INCR"])


@pytest.mark.parametrize(
    ("value", "reply"), [("done", b"$4\r\ndone\r\n"), (object(), b"-ERR cannot convert")]
)
def test_a_blocked_command_may_return_the_same_values(serving, value, reply):
    single, raw = serving(lambda ctx: wait_for(ctx, [b"l"], lambda _: value, kind=List, deadline_ms=0))
    assert raw.send(b"DIRECT k\r\n") == b""
    assert single.connect().send(b"RPUSH l a\r\n") == b":1\r\n"
    received = raw.send(b"PING\r\n")
    assert received.startswith(reply)
    assert received.endswith(b"\r\n+PONG\r\n")


def test_a_stored_string_is_returned_as_it_was(serving):
    _, raw = serving(lambda ctx: [ctx.db.get(b"edited"), ctx.db.get(b"float")])
    raw.send(b"SETRANGE edited 0 a\r\nINCRBYFLOAT float 1\r\nMULTI\r\nDIRECT k\r\nAPPEND edited b\r\n")
    assert raw.send(b"EXEC\r\n") == lines(b"*2 *2 $1 a $1 1 :2")


def test_a_function_sees_and_returns_the_replies_of_commands_as_in_resp2(serving):
    _, raw = serving(lambda redis: [redis.call("HGETALL", "h"), redis.call("LPOP", "l", 1) is None], 3)
    raw.send(b"HSET h f v\r\n")
    assert raw.send(b"FCALL as_function 1 k\r\n") == lines(b"*2 *2 $1 f $1 v #t")


def test_a_map_with_a_missing_value_is_refused(serving):
    _, raw = serving(lambda _: MapReply([b"k"]))
    assert raw.send(b"DIRECT k\r\n").startswith(b"-ERR cannot convert")


def test_sys_exit_is_an_error_and_the_node_stays(serving):
    _, raw = serving(lambda _: sys.exit(1))
    for call in CALLS:
        assert raw.send(call + b"\r\n").startswith((b"-ERR ", b"-UNCERTAIN internal error"))
    assert raw.send(b"GET k\r\n") == lines(b"$1 %d" % len(CALLS))
