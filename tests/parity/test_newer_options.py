"""Compares the commands and options that came after Redis 7.0 with Redis 8.8 and Valkey 9.1."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from random import Random
from typing import Any

import pytest

from tests.parity.compare import Command, play, same
from tests.parity.corrections import digests_of_redis_7_0
from tests.parity.replies import value
from tests.support.frames import Frame, parse_reply
from tests.support.local import Local
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity

LEFT_OUT = {
    "Starling has no vector sets": """vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange
        vrem vsetattr vsim""",
    "these are internal to the peers' own slot migration protocols": "cluster|syncslots trimslots",
    "SLOWLOG logs slow commands, and large requests and replies are not logged": """commandlog commandlog|get
        commandlog|help commandlog|len commandlog|reset""",
    "there is no import-mode; data comes in by replication or `starling restore`": "client|import-source",
    "a replica leaves its shard by CLUSTER RESET": "cluster|replicate:NO cluster|replicate:ONE",
    "there is no Lua debugger, and no other engine": "script|debug:engine",
}
"""What the peers document and Starling lacks, by reason. An argument is written as `command:name`."""


def documented(reply: Frame) -> dict[str, dict[str, Any]]:
    """Returns the commands and subcommands in a reply of COMMAND DOCS, by name."""
    top = {name.lower(): docs for name, docs in value(reply).items()}
    return top | {name: docs for each in top.values() for name, docs in each.get("subcommands", {}).items()}


def flattened(docs: dict[str, Any]) -> Iterator[dict[str, Any]]:
    for argument in docs.get("arguments", []):
        yield argument
        yield from flattened(argument)


def missing_arguments(ours: dict[str, Any], theirs: dict[str, Any]) -> set[str]:
    """Returns the keywords that we lack. If there are none, returns the peer's surplus of plain values."""
    tokens = [
        {each["token"].upper() for each in flattened(docs) if "token" in each} for docs in (ours, theirs)
    ]
    values = [
        [each["name"] for each in flattened(docs) if each["type"] not in ("oneof", "block", "pure-token")]
        for docs in (ours, theirs)
    ]
    return tokens[1] - tokens[0] or set(values[1][len(values[0]) :])


def test_only_the_listed_commands_and_options_are_missing(newest: Sequence[Oracle]) -> None:
    ours = documented(parse_reply(Local(protocol=3).raw("COMMAND", "DOCS")))
    missing = set()
    for peer in newest:
        for name, docs in documented(peer.call("COMMAND", "DOCS", protocol=3)).items():
            if name in ours:
                missing |= {f"{name}:{each}" for each in missing_arguments(ours[name], docs)}
            else:
                missing.add(name)
    assert missing == {name for names in LEFT_OUT.values() for name in names.split()}


def commands(text: str) -> list[Command]:
    """Parses requests that are separated by semicolons or newlines."""
    return [tuple(line.encode().split()) for line in text.replace(";", "\n").splitlines() if line.strip()]


DATA = "ZADD z 1.5 a 2 b; HSET h f 1 g 2; SADD t a; SET s foobar; XADD x 1-1 a b; XADD x 2-1 c d;"
IN_BOTH = """
    ZRANK z a WITHSCORE; ZREVRANK z a withscore; ZRANK z x WITHSCORE; ZREVRANK none x WITHSCORE; ZRANK z a x
    ZRANK s a WITHSCORE; ZRANK s a x; ZREVRANK z a WITHSCORE x
    HSCAN h 0 NOVALUES; HSCAN h 0 novalues MATCH f NOVALUES; HSCAN h 0 MATCH novalues; HSCAN none 0 NOVALUES
    SSCAN t 0 NOVALUES; ZSCAN z 0 NOVALUES; SCAN 0 NOVALUES; HSCAN h 0 NOVALUES COUNT
    XREAD STREAMS x +; XREAD COUNT 5 STREAMS none x x + + 0; XREAD STREAMS s +; XREAD STREAMS none +
    XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x +; XTRIM x MAXLEN 0; XREAD STREAMS x +
    CLIENT KILL MAXAGE 0; CLIENT KILL MAXAGE x; CLIENT KILL MAXAGE 99999999; CLIENT KILL MAXAGE 1 ID 99999999
    COMMAND GETKEYS GET; COMMAND GETKEYS PING; COMMAND GETKEYSANDFLAGS PING
"""
IN_REDIS = "XDEL x 2-1; XREAD STREAMS x +"
IN_VALKEY = """
    ZSCAN z 0 NOSCORES; ZSCAN z 0 MATCH b noscores; HSCAN h 0 NOSCORES; SCAN 0 NOSCORES
    BITCOUNT s 0; BITCOUNT s 2; BITCOUNT s -2; BITCOUNT s 99; BITCOUNT s x; BITCOUNT none 1; BITCOUNT z 1
    SCRIPT LOAD return(1); SCRIPT SHOW 930269F31393D0BE681588B6AB08DCCEE7D6BB67; SCRIPT SHOW abc
    EVAL return(server.call('get','s')) 0
    CLIENT CAPA unknown; CLIENT CAPA; SHUTDOWN SAFE ABORT
    CLIENT KILL TYPE primary; CLIENT KILL ID 99999998 99999999 SKIPME yes; CLIENT KILL ID 99999999 x
    CLIENT KILL IDLE 0; CLIENT KILL IDLE x; CLIENT KILL DB 99; CLIENT KILL NOT-DB x; CLIENT KILL FLAGS Q
    CLIENT KILL NOT-FLAGS Q; CLIENT KILL CAPA z; CLIENT KILL NOT-CAPA z; CLIENT KILL NOT-ID 0
    CLIENT KILL NOT-USER nobody; CLIENT KILL NOT-TYPE x; CLIENT KILL NOT-IDLE 1; CLIENT KILL NAME nobody
    CLIENT LIST SKIPME x; CLIENT LIST NAME; CLIENT LIST ID 99999999 TYPE normal; CLIENT LIST LIB-NAME none
    GEOADD g 13.36 38.11 a 15.08 37.5 b 14 30 c
    GEOSEARCH g BYPOLYGON 4 12 36 16 36 16 39 12 39 WITHDIST WITHHASH DESC
    GEOSEARCH g BYPOLYGON 2 12 36 16 36 16 39; GEOSEARCH g BYPOLYGON x 12 36 16 36 16 39
    GEOSEARCH g BYPOLYGON 5 12 36 16 36 16 39; GEOSEARCH g BYPOLYGON 3 12 36 16 36 16 99
    GEOSEARCH g FROMMEMBER a BYPOLYGON 3 12 36 16 36 16 39; GEOSEARCH none BYPOLYGON 3 12 36 16 36 16 39
    GEOSEARCH g BYPOLYGON 3 12 36 16 36 16 39 FROMLONLAT 1 1; GEOSEARCH g BYPOLYGON 3 1 1 2 1 2 2 BYRADIUS 1 m
    GEOSEARCHSTORE d g BYPOLYGON 3 12 36 16 36 16 39; ZRANGE d 0 -1
"""


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize(
    ("index", "text"),
    [(0, IN_BOTH), (1, IN_BOTH), (0, IN_REDIS), (1, IN_VALKEY)],
    ids=lambda each: str(each)[:1],
)
def test_replies_and_errors(newest: Sequence[Oracle], index: int, text: str, protocol: int) -> None:
    def same_scan(command: Command, ours: Frame, theirs: Frame) -> bool:
        return b"SCAN" not in command[0] and same(command, ours, theirs)

    play(newest[index], commands(DATA + text), protocol, same_scan)


def test_random_polygons(newest: Sequence[Oracle]) -> None:
    rng, script = Random(1), []
    for size in (0.001, 0.5, 10):
        east, north = rng.uniform(-150, 150), rng.uniform(-60, 60)
        points = [(east + rng.uniform(-size, size), north + rng.uniform(-size, size)) for _ in range(200)]
        script.append("GEOADD g " + " ".join(f"{x} {y} {size}:{at}" for at, (x, y) in enumerate(points)))
        for count in range(3, 23):
            vertices = " ".join(f"{x + size / 99} {y + size / 99}" for x, y in rng.sample(points, count))
            script.append(f"GEOSEARCH g BYPOLYGON {count} {vertices} ASC WITHDIST")
    play(newest[1], commands("\n".join(script)))


def test_a_polygon_around_the_world_finds_every_member() -> None:
    local = Local()
    for at in range(100):
        local.call("GEOADD", "g", str(179 * math.sin(at)), str(84 * math.cos(at * 7)), at)
    corners = ("-180", "-85", "180", "-85", "180", "85", "-180", "85")
    assert local.call("GEOSEARCHSTORE", "d", "g", "BYPOLYGON", 4, *corners) == 100


def test_writes_with_newer_options_reach_redis_7_0(oracle: Oracle) -> None:
    local = Local(now_ms=time.time_ns() // 1_000_000)
    oracle.raw("FLUSHALL")
    oracle.raw("SELECT", 0)
    script = """
        GEOADD g 13.36 38.11 a 15.08 37.5 b 14 30 c; SET near old; SET none old; SET gone old
        GEOSEARCHSTORE near g BYPOLYGON 4 12 36 16 36 16 39 12 39 STOREDIST
        GEOSEARCHSTORE none g BYPOLYGON 3 1 1 2 1 2 2; SET gone new EXAT 1
        XADD x 1-1 a b; XADD x 2-1 a b; XGROUP CREATE x g 0; XREADGROUP GROUP g ann COUNT 1 STREAMS x >
        XAUTOCLAIM x g bob 99999 0; RPUSH l a; EVAL redis.call('blmove','l','m','left','left',0) 0
    """
    for command in commands(script):
        assert not local.raw(*command).startswith(b"-"), command
    for argv in local.written:
        assert b"-ERR" not in oracle.raw(*argv), argv
    local.options.enable_debug_command = "yes"
    for question in commands("DEBUG DIGEST; XINFO GROUPS x"):
        with digests_of_redis_7_0():
            assert local.raw(*question) == oracle.raw(*question)
