"""Users on running servers: what clients are told as they come, work and are thrown out, and the files that
users are kept in. The same is asked of both."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.support.frames import parse_reply
from tests.support.oracle import Connection
from tests.support.server_process import ServerProcess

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


def hung_up(client: Connection) -> bool:
    """Closes it, where it has been."""
    try:
        client.raw("PING")
    except ConnectionError:
        client.close()
        return True
    return False


def a_limited_user(kind: str, folder: Path) -> list[object]:
    server = ServerProcess(kind, folder / "node")
    server.ok("ACL", "SETUSER", "v", *RULES.split())
    client = Connection(server.port)
    told: list[object] = [(line, client.raw(*line.split())) for line in AS_USER.strip().split("\n")]
    for before, change in (("GET", "-get"), ("EXISTS", "resetkeys")):
        told += [client.raw("MULTI"), client.raw(before, "a")]
        server.ok("ACL", "SETUSER", "v", change)
        told.append(client.raw("EXEC"))
    for entry in parse_reply(server.do("ACL", "LOG", 100)).children:
        texts = [child.text for child in entry.children]
        told.append(texts[: texts.index(b"age-seconds")])
    client.close()
    server.kill()
    return told


def who_is_thrown_out(kind: str, folder: Path) -> list[object]:
    server = ServerProcess(kind, folder / "node")
    server.ok("ACL", "SETUSER", "v", *RULES.split())
    listener, other, plain = (Connection(server.port) for _ in range(3))
    told: list[object] = [client.raw("AUTH", "v", "p") for client in (listener, other)]
    told.append(listener.raw("SUBSCRIBE", "c1"))
    server.ok("ACL", "SETUSER", "v", "&more")
    told.append(hung_up(listener))
    server.ok("ACL", "SETUSER", "v", "resetchannels")
    told += [hung_up(listener), hung_up(other)]
    told += [
        server.do("CLIENT", "KILL", "USER", "v"),
        hung_up(other),
        server.do("CLIENT", "KILL", "USER", "x"),
    ]
    for name in ("v", "v2"):
        server.ok("ACL", "SETUSER", name, "on", "nopass", "+@all", "~*")
    gone = Connection(server.port)
    told += [gone.raw("AUTH", "v2", ""), gone.raw("MULTI"), gone.raw("ACL", "DELUSER", "v2")]
    told += [gone.raw("EXEC"), hung_up(gone)]
    last = Connection(server.port)
    server.ok("ACL", "SETUSER", "v2", "on", "nopass", "+@all", "~*")
    told += [last.raw("AUTH", "v2", ""), last.raw("MULTI"), last.raw("ACL", "DELUSER", "v2")]
    told.append(last.raw("SET", "behind", "1"))
    with contextlib.suppress(ConnectionError):  # a redis-server breaks off in the middle of the reply
        last.raw("EXEC")
    last.close()
    told.append(server.do("GET", "behind"))
    again = Connection(server.port)
    told += [
        again.raw("AUTH", "v", "p"),
        server.do("ACL", "DELUSER", "v", "nobody"),
        hung_up(again),
        hung_up(plain),
    ]
    plain.close()
    server.kill()
    return told


def the_default_user(kind: str, folder: Path) -> list[object]:
    server = ServerProcess(kind, folder / "node")
    told: list[object] = [server.do("ACL", "SETUSER", "default", "-get")]

    def newcomer(*requests: str) -> None:
        client = Connection(server.port)
        told.extend(re.sub(rb":\d+", b"", client.raw(*request.split())) for request in requests)
        client.close()

    newcomer("GET x", "AUTH x", "ACL WHOAMI")
    told.append(server.do("ACL", "SETUSER", "default", "off"))
    newcomer("SET x 1", "AUTH x", "AUTH default x", "HELLO 3", "RESET", "SET x 1")
    told += [server.do("ACL", "SETUSER", "default", "on", "+get", ">one", ">two"), server.do("GET", "x")]
    newcomer("GET x", "AUTH one", "GET x", "RESET", "GET x", "AUTH default two", "GET x")
    told += [server.do("CONFIG", "GET", "requirepass"), server.do("CONFIG", "SET", "requirepass", "three")]
    newcomer("AUTH one", "AUTH three", "ACL GETUSER default")
    told += [server.do("CONFIG", "SET", "requirepass", ""), server.do("ACL", "LIST")]
    newcomer("GET x", "AUTH x")
    server.ok("CONFIG", "SET", "requirepass", "one")
    stranger = Connection(server.port)
    told.append(stranger.raw("GET", "x"))
    for password in ("", "two", "", "three"):
        server.ok("CONFIG", "SET", "requirepass", password)
        told.append(stranger.raw("GET", "x"))
    stranger.close()
    server.ok("CONFIG", "SET", "requirepass", "")
    for value in ("allchannels", "resetchannels"):
        told += [server.do("CONFIG", "SET", "acl-pubsub-default", value), server.do("ACL", "SETUSER", value)]
        told += [server.do("ACL", "SETUSER", "ann", "reset"), server.do("ACL", "LIST")]
    server.kill()
    return told


def an_acl_file(kind: str, folder: Path) -> list[object]:
    """Read at the start and by LOAD, written by SAVE; a wrong one changes nothing."""
    file = folder / "users.acl"
    file.write_text("user default on nopass ~* &* +@all\n\nuser ann on >secret ~a:* +@read (~b:* +@all)\n")
    server = ServerProcess(kind, folder / "node", "--aclfile", str(file))
    told: list[object] = [server.do("ACL", "LIST")]
    server.ok("ACL", "SETUSER", "bob", "on", "nopass")
    told.append(server.do("ACL", "SAVE"))
    told.append(file.read_text())
    wrong = ("what ann", "user ann +nosuch", "user", "user ann\nuser ann", "user ann (+get", "user ann foo")
    for text in wrong:
        file.write_text(f"user ann on\n{text}\n" if "\n" not in text else text)
        told.append(server.do("ACL", "LOAD").replace(str(file).encode(), b"FILE"))
    told.append(server.do("ACL", "USERS"))
    plain, bob = Connection(server.port), Connection(server.port)
    told.append(bob.raw("AUTH", "bob", ""))
    file.write_text("user cyd on nopass +@all\nuser bob on nopass +@all\n")
    told += [server.do("ACL", "LOAD"), server.do("ACL", "LIST"), hung_up(bob), hung_up(plain)]
    plain.close()
    server.kill()
    return told


def lines_of_the_config_file(kind: str, folder: Path) -> list[object]:
    server = ServerProcess(kind, folder / "node", config=USERS)
    told: list[object] = [server.do("ACL", "LIST"), server.do("ACL", "SAVE"), server.do("ACL", "LOAD")]
    told += [
        server.do("ACL", "DELUSER", "bob"),
        server.do("ACL", "SETUSER", "cyd", "+@all", "-get", "(~x +set)"),
    ]
    server.ok("CONFIG", "REWRITE")
    told.append(sorted(line for line in server.config.read_text().split("\n") if line.startswith("user ")))
    server.kill()
    server.start()
    told.append(server.do("ACL", "LIST"))
    server.kill()
    return told


def odd_words(kind: str, folder: Path) -> list[object]:
    """Requests that nobody makes on purpose."""
    server = ServerProcess(kind, folder / "node")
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
    told: list[object] = [server.do("ACL", "SETUSER", "x", rule) for rule in rules]
    told.append(server.do("ACL", "SETUSER", "y", "+select|A", "+select|a"))
    told.append(server.do("ACL", "LIST"))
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
    told += [server.do("ACL", *line.split()) for line in lines]
    for words in ("'config'", "'config','nosuch'", "'config','get'"):
        told.append(server.do("EVAL", f"return redis.acl_check_cmd({words})", 0))
    told += [server.do("HELLO", "2", "SETNAME", "a b", "AUTH", "y", ""), server.do("ACL", "WHOAMI")]
    server.kill()
    return told


@pytest.mark.parametrize(
    "scenario",
    (a_limited_user, who_is_thrown_out, the_default_user, an_acl_file, lines_of_the_config_file, odd_words),
)
def test_the_same_as_by_redis(scenario: Callable[[str, Path], list[object]], tmp_path: Path) -> None:
    for kind in ("redis-server", "starling"):
        (tmp_path / kind).mkdir()
    theirs, ours = (scenario(kind, tmp_path / kind) for kind in ("redis-server", "starling"))
    assert len(ours) == len(theirs)
    for mine, expected in zip(ours, theirs, strict=True):
        assert mine == expected
