"""Exchanges values at each size and integer boundary of each encoding with Redis and Valkey."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest

from starling.tools.cli import main
from tests.peers.content import assert_equal, content, keys_of
from tests.peers.formats import FORMATS
from tests.support.peers import PEERS
from tests.support.server_process import REDIS_7_0, STARLING, Launch, ServerProcess

pytestmark = pytest.mark.parity

AMBIGUOUS = 16378
"""With its header, an element of this size takes 16,383 bytes, whose backlen differs between servers."""
LIMITS = (20, 44, 63, 125, 254, 4095, 8185, 8192, AMBIGUOUS, 16383, 65535)
SIZES = sorted({0, 1, *(limit + step for limit in LIMITS for step in (-1, 0, 1))})
INTEGERS = [
    b"%d" % (sign * 2**bits + step)
    for bits in (0, 7, 12, 15, 23, 31, 32, 63)
    for sign in (1, -1)
    for step in (-1, 0, 1)
]
PACKED = ("--hash-max-listpack-value", "3000000", "--zset-max-listpack-value", "3000000")
STRICT = ("--sanitize-dump-payload", "yes", "--set-max-listpack-value", "3000000")


def writes(name: str, elements: list[bytes]) -> Iterator[tuple[bytes | str | int, ...]]:
    """Yields commands that put the elements into each type, in each position that an element can have."""
    for number, each in enumerate(elements, 1):
        yield "SET", f"string:{name}:{number}", each
        yield "RPUSH", f"list:{name}", "before", each, "after"
        yield "SADD", f"set:{name}", each
        yield "HSET", f"hash:{name}", each, "value", f"field{number}", each
        yield "ZADD", f"zset:{name}", number, each, -number, f"member{number}"
        yield "XADD", f"stream:{name}", f"{number}-1", "field", each
        yield "XADD", f"stream:{name}", f"{number}-2", each, "value"


def fill(server: ServerProcess, sizes: list[int]) -> None:
    commands = [*writes("integers", INTEGERS)]
    for size in sizes:
        commands += writes(str(size), [Random(size).randbytes(min(size, 300)).ljust(size, b"x")])
    for number, text in enumerate(INTEGERS):
        commands += [("SADD", f"intset:{number}", text), ("ZADD", "scores", text, number)]
    for ms in (1, 128, 129, 4097, 2**15 + 1, 2**23 + 1, 2**31 + 1, 2**63, 2**63 + 1, 2**64 - 1):
        commands += [("XADD", "ids", f"{ms}-{seq}", "f", "v") for seq in (2**63 - 1, 2**63, 2**64 - 1)]
    for command in commands:
        assert not server.do(*command).startswith(b"-"), command[:2]


def backwards(server: ServerProcess) -> list[bytes]:
    """Reads each collection from its end, which uses the backlens."""
    reads = {b"list": "LINDEX {} -3", b"zset": "ZREVRANGE {} 0 -1", b"stream": "XREVRANGE {} + -"}
    keys = [(key.partition(b":")[0], key.decode()) for key in sorted(keys_of(server))]
    return [server.run(reads[kind].format(key)) for kind, key in keys if kind in reads]


def start(launch: Launch, kind: str) -> ServerProcess:
    return launch(kind, *PACKED, *(STRICT[:2] if kind == REDIS_7_0 else STRICT))


@pytest.fixture
def node(launch: Launch) -> ServerProcess:
    return launch(STARLING, *PACKED)


@pytest.mark.parametrize("kind", [REDIS_7_0, *PEERS])
@pytest.mark.ci_cases(2)
def test_every_boundary_travels_both_ways(
    kind: str, launch: Launch, node: ServerProcess, tmp_path: Path
) -> None:
    peer = start(launch, kind)
    fill(peer, SIZES if kind in ("redis-7.2", "redis-7.4") else [*SIZES, 2097146])
    expected = content(peer), backwards(peer)

    def check(server: ServerProcess, way: str) -> None:
        is_same = (content(server), backwards(server)) == expected
        assert is_same, way

    for source, target in ((peer, node), (node, peer)):
        keys = keys_of(source)
        source.ok("MIGRATE", "127.0.0.1", target.port, "", 0, 30_000, "KEYS", *keys)
        check(target, f"MIGRATE to {target.kind}")
    for source, target in ((peer, node), (node, peer)):
        target.reset()
        source.ok("SAVE")
        target.load(source)
        check(target, f"an RDB file for {target.kind}")
    peer.reset()
    peer.replicate(node)
    check(peer, "a full sync")
    peer.reset()
    assert main(["restore", f"127.0.0.1:{peer.port}", str(node.folder / "dump.rdb"), "--yes"]) == 0
    check(peer, "starling restore")


@pytest.mark.parametrize("kind", [REDIS_7_0, *PEERS])
def test_only_streams_need_rdb_format(kind: str, launch: Launch, node: ServerProcess) -> None:
    peer, commands = start(launch, kind), [*writes("k", [b"x" * AMBIGUOUS])]
    for command in commands:
        node.do(*command)
    for key in keys_of(node):
        is_stream = key.startswith(b"stream")
        node.ok("CONFIG", "SET", "rdb-format", FORMATS.get(kind, "auto") if is_stream else "auto")
        peer.ok("RESTORE", key, 0, node.client.call("DUMP", key).text)
    assert_equal(node, peer)
    for server in (node, peer):
        server.run("LINSERT list:k AFTER before new", "LSET list:k 2 small", "LREM list:k -1 before")
    assert_equal(node, peer)


def test_redis_8_8_loads_a_stream_whose_node_was_trimmed_empty(launch: Launch, native: ServerProcess) -> None:
    peer = launch("redis-8.8")
    native.run("XADD k 1 f v", "XADD k 2 f v", "XDEL k 2", "XTRIM k MINID 2", "COPY k idempotent")
    native.run("XCFGSET idempotent IDMP-MAXSIZE 100", "SAVE")
    peer.load(native)
    assert_equal(native, peer)
