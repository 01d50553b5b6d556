"""Compares ACL behaviour on real processes: authentication, denials, disconnections and ACL files."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from functools import partial

import pytest

from tests.parity.corrections import with_old_denial
from tests.parity.replies import without_sanitize
from tests.support.frames import parse_reply
from tests.support.oracle import Connection
from tests.support.server_process import KINDS, Launch

pytestmark = [pytest.mark.parity, pytest.mark.usefixtures("oracle")]

RULES = (
    "on >p ~a* %R~r* %W~w* &c* -@all +@read +@write +eval +exec +multi +@pubsub +@connection +sort -append "
    "+fcall +function +acl|whoami"
)
AS_USER = """
AUTH v bad
AUTH v p
GET a
GET x
GET w1
SET r1 x
SET w1 x
SET w1 x GET
GETSET w1 x
COPY r1 w1
COPY w1 r1
APPEND a x
CONFIG GET x
PUBLISH d x
PUBLISH c1 x
SUBSCRIBE d
PSUBSCRIBE c
EXISTS x
EXISTS r1 w1
MGET a x
EVAL return(redis.call('get','x')) 0
EVAL return(redis.pcall('config','get','x')) 0
EVAL return(redis.call('publish','x','x')) 0
EVAL return(1) 1 x
EVAL return(redis.acl_check_cmd('get','x')) 0
EVAL return(redis.acl_check_cmd('get','a')) 0
EVAL return(redis.acl_check_cmd('nosuch')) 0
SORT a BY x*
SORT a GET #
SORT a
ACL WHOAMI
ACL LIST
ACL
NOSUCH
GET
CLIENT NO-EVICT on
RENAME a x
OBJECT ENCODING x
BITOP AND a r1
XREAD COUNT 1 STREAMS x 0
GEORADIUS a 1 1 1 m STORE x
ZUNIONSTORE w1 2 r1 x
MIGRATE 127.0.0.1 7000 x 0 1
MULTI
GET x
EXEC
"""


USERS = "user ann on >secret ~a:* +@read\nuser bob off\nuser default on nopass +@all ~* -get\n"


def is_disconnected(client: Connection) -> bool:
    """Returns whether the server has closed the connection, and if so closes the client's end."""
    try:
        client.raw("PING")
    except ConnectionError:
        client.close()
        return True
    return False


def a_limited_user(make: Launch) -> list[object]:
    server = make()
    server.ok("ACL", "SETUSER", "v", *RULES.split())
    client = server.connect()
    lines = AS_USER.strip().split("\n")
    results: list[object] = [(line, with_old_denial(client.raw(*line.split()))) for line in lines]
    for before, change in (("GET", "-get"), ("EXISTS", "resetkeys")):
        results += [client.raw("MULTI"), client.raw(before, "a")]
        server.ok("ACL", "SETUSER", "v", change)
        results.append(client.raw("EXEC"))
    for entry in parse_reply(server.do("ACL", "LOG", 100)).children:
        texts = [child.text for child in entry.children]
        results.append(texts[: texts.index(b"age-seconds")])
    return results


def disconnected_clients(make: Launch) -> list[object]:
    server = make()
    server.ok("ACL", "SETUSER", "v", *RULES.split())
    listener, other, plain = (server.connect() for _ in range(3))
    results: list[object] = [client.raw("AUTH", "v", "p") for client in (listener, other)]
    results.append(listener.raw("SUBSCRIBE", "c1"))
    server.ok("ACL", "SETUSER", "v", "&more")
    results.append(is_disconnected(listener))
    server.ok("ACL", "SETUSER", "v", "resetchannels")
    results += [is_disconnected(listener), is_disconnected(other)]
    results += [
        server.do("CLIENT", "KILL", "USER", "v"),
        is_disconnected(other),
        server.do("CLIENT", "KILL", "USER", "x"),
    ]
    for name in ("v", "v2"):
        server.ok("ACL", "SETUSER", name, "on", "nopass", "+@all", "~*")
    gone = server.connect()
    results += [gone.raw("AUTH", "v2", ""), gone.raw("MULTI"), gone.raw("ACL", "DELUSER", "v2")]
    results += [gone.raw("EXEC"), is_disconnected(gone)]
    last = server.connect()
    server.ok("ACL", "SETUSER", "v2", "on", "nopass", "+@all", "~*")
    results += [last.raw("AUTH", "v2", ""), last.raw("MULTI"), last.raw("ACL", "DELUSER", "v2")]
    results.append(last.raw("SET", "behind", "1"))
    with contextlib.suppress(ConnectionError):  # redis-server disconnects in the middle of the reply.
        last.raw("EXEC")
    last.close()
    results.append(server.do("GET", "behind"))
    again = server.connect()
    results += [
        again.raw("AUTH", "v", "p"),
        server.do("ACL", "DELUSER", "v", "nobody"),
        is_disconnected(again),
        is_disconnected(plain),
    ]
    return results


def the_default_user(make: Launch) -> list[object]:
    server = make()
    results: list[object] = [server.do("ACL", "SETUSER", "default", "-get")]

    def newcomer(*requests: str) -> None:
        client = server.connect()
        replies = (with_old_denial(client.raw(*request.split())) for request in requests)
        results.extend(re.sub(rb":\d+", b"", reply) for reply in replies)
        client.close()

    newcomer("GET x", "AUTH x", "ACL WHOAMI")
    results.append(server.do("ACL", "SETUSER", "default", "off"))
    newcomer("SET x 1", "AUTH x", "AUTH default x", "HELLO 3", "RESET", "SET x 1")
    results += [server.do("ACL", "SETUSER", "default", "on", "+@all", ">one", ">two"), server.do("GET", "x")]
    newcomer("GET x", "AUTH one", "GET x", "RESET", "GET x", "AUTH default two", "GET x")
    results += [server.do("CONFIG", "GET", "requirepass"), server.do("CONFIG", "SET", "requirepass", "three")]
    newcomer("AUTH one", "AUTH three", "ACL GETUSER default")
    results += [server.do("CONFIG", "SET", "requirepass", ""), server.do("ACL", "LIST")]
    newcomer("GET x", "AUTH x")
    server.ok("CONFIG", "SET", "requirepass", "one")
    unauthenticated = server.connect()
    results.append(unauthenticated.raw("GET", "x"))
    for password in ("", "two", "", "three"):
        server.ok("CONFIG", "SET", "requirepass", password)
        results.append(unauthenticated.raw("GET", "x"))
    unauthenticated.close()
    server.ok("CONFIG", "SET", "requirepass", "")
    for value in ("allchannels", "resetchannels"):
        results += [
            server.do("CONFIG", "SET", "acl-pubsub-default", value),
            server.do("ACL", "SETUSER", value),
        ]
        results += [server.do("ACL", "SETUSER", "ann", "reset"), server.do("ACL", "LIST")]
    return results


def an_acl_file(make: Launch) -> list[object]:
    """Tests that the ACL file is read at startup and by ACL LOAD, and written by ACL SAVE, and that an
    invalid file changes nothing. Returns the results for comparison between Starling and redis-server.
    """
    server = make()
    server.kill()
    file = server.folder / "users.acl"
    file.write_text("user default on nopass ~* &* +@all\n\nuser ann on >secret ~a:* +@read (~b:* +@all)\n")
    server.start("--aclfile", str(file))
    results: list[object] = [server.do("ACL", "LIST")]
    server.ok("ACL", "SETUSER", "bob", "on", "nopass")
    results.append(server.do("ACL", "SAVE"))
    results.append(file.read_text())
    wrong = ("what ann", "user ann +nosuch", "user", "user ann\nuser ann", "user ann (+get", "user ann foo")
    for text in wrong:
        file.write_text(f"user ann on\n{text}\n" if "\n" not in text else text)
        results.append(server.do("ACL", "LOAD").replace(str(file).encode(), b"FILE"))
    results.append(server.do("ACL", "USERS"))
    plain, bob = server.connect(), server.connect()
    results.append(bob.raw("AUTH", "bob", ""))
    # Redis 7.0 also disconnects the users that remain, which its successors and Starling do not.
    file.write_text("user cyd on nopass +@all\n")
    results += [
        server.do("ACL", "LOAD"),
        server.do("ACL", "LIST"),
        is_disconnected(bob),
        is_disconnected(plain),
    ]
    return results


def lines_of_the_config_file(make: Launch) -> list[object]:
    server = make(config=USERS)
    results: list[object] = [server.do("ACL", "LIST"), server.do("ACL", "SAVE"), server.do("ACL", "LOAD")]
    results += [
        server.do("ACL", "DELUSER", "bob"),
        server.do("ACL", "SETUSER", "cyd", "+@all", "-get", "(~x +set)"),
    ]
    server.ok("CONFIG", "REWRITE")
    results.append(sorted(line for line in server.config.read_text().split("\n") if line.startswith("user ")))
    server.kill()
    server.start()
    results.append(server.do("ACL", "LIST"))
    return results


def malformed_arguments(make: Launch) -> list[object]:
    """Sends malformed ACL rules and arguments to a new server, and returns the replies for comparison between
    Starling and redis-server.
    """
    server = make()
    rules = (
        "%R",
        "%",
        "",
        "%%~",
        "%RW",
        '(+set ~"x',
        '(+set ~"x")',
        '(+set "~x y")',
        "(",
        ")",
        "()",
        "+",
        "+@",
    )
    results: list[object] = [server.do("ACL", "SETUSER", "x", rule) for rule in rules]
    results.append(server.do("ACL", "SETUSER", "y", "+select|a", "+select|A"))
    results.append(server.do("ACL", "LIST"))
    lines = (
        "LOG x",
        "LOG -1",
        "LOG +1",
        "GENPASS x",
        "GENPASS 0",
        "GENPASS 4097",
        "CAT x",
        "DRYRUN z get",
        "DRYRUN default command x",
    )
    results += [server.do("ACL", *line.split()) for line in lines]
    for args in ("'config'", "'config','nosuch'", "'config','get'"):
        results.append(server.do("EVAL", f"return redis.acl_check_cmd({args})", 0))
    results += [server.do("HELLO", "2", "SETNAME", "a b", "AUTH", "y", ""), server.do("ACL", "WHOAMI")]
    return results


@pytest.mark.parametrize(
    "scenario",
    (
        a_limited_user,
        disconnected_clients,
        the_default_user,
        an_acl_file,
        lines_of_the_config_file,
        malformed_arguments,
    ),
)
def test_scenario_matches_redis(scenario: Callable[[Launch], list[object]], launch: Launch) -> None:
    ours, theirs = (scenario(partial(launch, kind)) for kind in KINDS)
    assert len(ours) == len(theirs)
    for mine, expected in zip(ours, theirs, strict=True):
        assert without_sanitize(mine) == without_sanitize(expected)
