"""Tests that Starling and redis-server can each load the other's multi-part AOF."""

from __future__ import annotations

import os
import random
import re
from pathlib import Path

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import SingleNode
from tests.conftest import needs_redis
from tests.parity.corrections import digests_of_redis_7_0
from tests.support.data_sets import Command, data_set
from tests.support.oracle import Oracle, to_argv
from tests.support.process import output_of
from tests.support.server_process import Launch
from tests.support.waiting import until

pytestmark = [pytest.mark.parity, needs_redis]
DATA_SETS = int(os.environ.get("STARLING_DATA_SETS", "4"))
"""The number of random datasets tested per combination of writer (Starling or redis-server) and
aof-use-rdb-preamble setting.
"""
FOLDER = "appendonlydir"


def commands(rng: random.Random) -> list[Command]:
    """Returns random writes of all types, with expiries, transactions and several databases."""
    return [
        *data_set(rng, keys=6),
        *map(to_argv, (("MULTI",), ("INCR", "counter"), ("RPUSH", "log", rng.randrange(99)), ("EXEC",))),
        *data_set(rng, keys=6),
        *map(
            to_argv, (("SET", "gone", 1), ("DEL", "gone"), ("SADD", "some", *range(9)), ("SPOP", "some", 3))
        ),
    ]


def ours(rng: random.Random, preamble: str) -> tuple[bytes, dict[str, bytes]]:
    """Writes a random dataset to a Starling node. Returns the node's DEBUG DIGEST, and the contents of its
    AOF files by path.
    """
    single = SingleNode(
        appendonly="yes", aof_use_rdb_preamble=preamble, aof_timestamp_enabled=rng.choice(["yes", "no"])
    )
    raw = single.connect()
    for part in (commands(rng), [[b"BGREWRITEAOF"]], commands(rng)):
        raw.send(b"".join(map(encode_command, part)), wait_ms=300)
    return digest(single), {
        name: data for name, data in single.disk.contents.items() if name.startswith(FOLDER)
    }


def digest(single: SingleNode) -> bytes:
    """Returns the node's DEBUG DIGEST, as Redis 7.0 computes it."""
    single.node.options.enable_debug_command = "yes"
    with digests_of_redis_7_0():
        return single.connect().send(b"DEBUG DIGEST\r\n")


@pytest.mark.parametrize("preamble", ["yes", "no"])
@pytest.mark.parametrize("seed", range(DATA_SETS))
def test_redis_server_loads_our_folder(seed: int, preamble: str, tmp_path: Path) -> None:
    expected, contents = ours(random.Random(seed), preamble)
    (tmp_path / FOLDER).mkdir()
    for name, data in contents.items():
        (tmp_path / name).write_bytes(data)
    output_of("redis-check-aof", tmp_path / FOLDER / "appendonly.aof.manifest")
    with Oracle(tmp_path, appendonly=True) as server:
        assert server.raw("DEBUG", "DIGEST") == expected


@pytest.mark.parametrize("preamble", ["yes", "no"])
@pytest.mark.parametrize("seed", range(DATA_SETS))
def test_we_load_redis_servers_folder(seed: int, preamble: str, tmp_path: Path) -> None:
    rng = random.Random(seed)
    # The server is killed with SIGKILL, so with everysec it could lose writes made during an fsync.
    with Oracle(tmp_path, appendonly=True, appendfsync="always", aof_use_rdb_preamble=preamble) as server:
        for argv in commands(rng):
            server.raw(*argv)
        server.raw("BGREWRITEAOF")
        for argv in commands(rng):
            server.raw(*argv)
        until("the rewrite to end", lambda: b"aof_rewrites:1" in server.raw("INFO", "persistence"))
        expected = server.raw("DEBUG", "DIGEST")
    single = SingleNode()
    single.world.kill()
    for path in (tmp_path / FOLDER).iterdir():
        single.disk.contents[f"{FOLDER}/{path.name}"] = path.read_bytes()
    single.start(appendonly="yes")
    assert digest(single) == expected


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_function_libraries_survive_a_rewrite(preamble: str, tmp_path: Path) -> None:
    code = b"#!lua name=mine\nredis.register_function('one', function() return 1 end)"
    single = SingleNode(appendonly="yes", aof_use_rdb_preamble=preamble)
    raw = single.connect()
    raw.send(b"SET a 1\r\n", wait_ms=300)
    single.world.kill()
    increment = f"{FOLDER}/appendonly.aof.1.incr.aof"
    single.disk.contents[increment] += encode_command([b"FUNCTION", b"LOAD", code])
    single.start()
    single.connect().send(b"BGREWRITEAOF\r\n", wait_ms=500)
    for name, data in single.disk.contents.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_bytes(data)
    assert b"*" not in single.disk.contents[f"{FOLDER}/appendonly.aof.2.incr.aof"]
    with Oracle(tmp_path, appendonly=True) as server:
        assert server.raw("FCALL", "one", 0) == b":1\r\n"


LATER_MS = 4_000_000_000_000
AGED = f"""
    INCR counter; PEXPIREAT counter 1000; INCR counter
    SET prolonged a; PEXPIREAT prolonged 1000; PEXPIREAT prolonged {LATER_MS}
    SET session a PXAT 1000; PEXPIREAT session {LATER_MS} GT
    RPUSH kept a; PEXPIREAT kept 1000; RPUSH kept b; PERSIST kept
    SET set a PXAT 1000; APPEND set b
    RPUSH moved a; PEXPIREAT moved 1000; MOVE moved 1; SELECT 1; RPUSH moved b; PERSIST moved; SELECT 0
    HSET renamed f 1; PEXPIREAT renamed 1000; RENAME renamed other; HINCRBY other f 1
    ZADD copied 1 a; PEXPIREAT copied 1000; COPY copied copy; PERSIST copy; ZINCRBY copied 1 a
    SET read a; GETEX read PXAT 1000; GETEX read PERSIST
"""
"""The commands of a test AOF. They set expiries at Unix time 1000 ms, as if the keys were alive when the file
was written but have expired by the time it is loaded.
"""


def test_keys_do_not_expire_while_an_aof_is_loaded(tmp_path: Path) -> None:
    requests = [to_argv(tuple(line.split())) for line in AGED.replace("\n", ";").split(";") if line.strip()]
    contents = {
        f"{FOLDER}/appendonly.aof.manifest": b"file appendonly.aof.1.incr.aof seq 1 type i\n",
        f"{FOLDER}/appendonly.aof.1.incr.aof": b"".join(map(encode_command, requests)),
    }
    (tmp_path / FOLDER).mkdir()
    for name, data in contents.items():
        (tmp_path / name).write_bytes(data)
    single = SingleNode()
    single.world.kill()
    single.disk.contents.update(contents)
    single.start(appendonly="yes")
    ours = single.connect()
    with Oracle(tmp_path, appendonly=True) as server:
        for database in (0, 1):
            for key in sorted({argv[1] for argv in requests} | {b"other", b"copy"}):
                for query in ((b"EXISTS", key), (b"PEXPIRETIME", key), (b"DUMP", key)):
                    expected = server.raw(*query)
                    assert ours.send(encode_command(query)) == expected, (database, query)
            assert ours.send(b"SELECT 1\r\n") == server.raw("SELECT", 1)


def test_published_messages_are_not_written_to_the_aof(launch: Launch) -> None:
    written = []
    for kind in ("redis-server", "starling"):
        # With everysec, Redis replies before it writes while an fsync is slow.
        server = launch(kind, "--appendonly", "yes", "--appendfsync", "always")
        for request in (
            ("PUBLISH", "a", "b"),
            ("SET", "k", "v"),
            ("SPUBLISH", "a", "b"),
            ("EVAL", "redis.call('publish', 'a', 'b') redis.call('set', 'k', 'w')", 0),
            ("MULTI",),
            ("PUBLISH", "a", "b"),
            ("SET", "k", "x"),
            ("EXEC",),
        ):
            assert not server.do(*request).startswith(b"-")
        server.kill()
        written.append((server.folder / FOLDER / "appendonly.aof.1.incr.aof").read_bytes())
    assert b"PUBLISH" not in written[1].upper()
    assert written[0] == re.sub(rb"#.*\r\n", b"", written[1])
