"""Whatever RESTORE or a file load accepts must work with every command, replicate, and be saved again.

STARLING_ACCEPTED_VALUES sets the number of random values per type, and STARLING_PARITY_SEED the first seed.
"""

from __future__ import annotations

import os
from random import Random

import pytest

from starling.cluster.session.session import Kind
from starling.cluster.store import dump
from starling.cluster.store.keyspace import Keyspace
from starling.protocol.rdb import versions
from starling.protocol.rdb.encode import write_key_metadata
from starling.protocol.rdb.errors import CorruptFile
from starling.protocol.rdb.writer import Writer
from starling.protocol.resp.types import ErrorReply
from starling.protocol.stream_id import parse_id
from tests.cluster.store.loading import load
from tests.cluster.store.payloads import stream
from tests.parity.corruption import damaged
from tests.parity.drive import FIRST_SEED, specs
from tests.support import extremes
from tests.support.frames import Frame, parse_reply
from tests.support.local import Local

pytestmark = pytest.mark.slow

VALUES = int(os.environ.get("STARLING_ACCEPTED_VALUES", "150"))
COMMANDS_PER_VALUE = 30
LEFT_OUT = {"migrate", "wait", "waitaof", "pfselftest", "move", "restore"}
"""The commands that need other servers or databases, or that read no value."""


class Node(Local):
    """A node that fails the test on an internal error or a malformed reply."""

    def __init__(self) -> None:
        super().__init__()
        self.options.enable_debug_command = "yes"
        self.options.stream_node_max_entries = 3

    def ask(self, *argv: bytes | str | int) -> Frame:
        reply = self.raw(*argv)
        assert not self.server.statistics.unexpected_errors, self.host.lines[-1][1]
        frame = parse_reply(reply)
        assert has_only_int64(frame), (argv, reply)
        return frame

    def load(self, file: bytes) -> None:
        self.ask("FLUSHALL")
        load(file, self.server.databases)

    def content(self, key: bytes = b"k") -> object:
        if self.ask("TYPE", key).text != b"zset":
            return self.ask("DEBUG", "DIGEST-VALUE", key)
        # As in Redis, the score -0 becomes 0 in a listpack.
        flat = [each.text for each in self.ask("ZRANGE", key, 0, -1, "WITHSCORES").children]
        return flat[::2], [*map(float, flat[1::2])]


def has_only_int64(frame: Frame) -> bool:
    is_in_range = frame.kind != b":" or -(2**63) <= int(frame.text) < 2**63
    return is_in_range and all(map(has_only_int64, frame.children))


def as_file(rng: Random, payload: bytes) -> bytes:
    """Returns an RDB file with the payload's value, and with extreme expiry and eviction metadata."""
    out = Writer(False, int.from_bytes(payload[-10:-8], "little"))
    out.raw(versions.header(out.version))
    expire_ms = rng.choice((0, 0, 0, rng.choice(extremes.TIMES_MS)))
    write_key_metadata(out, expire_ms, rng.choice((None, *extremes.COUNTERS)), rng.choice((None, 0, 255)))
    out.raw(payload[:1] + b"\x01k" + payload[1:-10] + b"\xff" + bytes(8))
    return bytes(out.out)


def accepts(node: Node, rng: Random, type_name: str) -> bool:
    payload = extremes.payload(rng, type_name)
    if rng.random() < 0.2:
        payload = damaged(rng, payload)
    node.ask("FLUSHALL")
    if rng.random() < 0.5:
        return node.ask("RESTORE", "k", 0, payload).kind != b"-"
    try:
        node.load(as_file(rng, payload))
    except CorruptFile:
        return False
    return True


def check_stream(node: Node) -> None:
    """Checks that all ways to find the entries of the stream agree."""
    entries = node.ask("XRANGE", "k", "-", "+").children
    ids = [parse_id(entry.children[0].text) for entry in entries]
    assert ids == sorted(set(ids) - {0})
    assert len(ids) == int(node.ask("XLEN", "k").text)
    assert node.ask("XREVRANGE", "k", "+", "-").children == entries[::-1]
    for entry in entries:
        assert node.ask("XRANGE", "k", *[entry.children[0].text] * 2).children == (entry,)


def check_saving(node: Node, spare: Node, rng: Random) -> None:
    database: Keyspace = node.server.databases[0]
    version = rng.choice((versions.STARLING, *versions.BY_NAME.values()))
    uses = dump.eviction_metadata_getter(rng.choice(("allkeys-lru", "allkeys-lfu")), node.now_ms, 1)
    spare.load(b"".join(dump.snapshot([database], {}, uses=uses, compress=False, version=version)))
    assert [*map(spare.content, extremes.KEYS[-2:])] == [*map(node.content, extremes.KEYS[-2:])]
    if (entry := database.peek(b"k")) is not None:
        payload = dump.dump(entry.value, compress=False, version=version)
        assert spare.ask("RESTORE", "k", 0, payload, "REPLACE").text == b"OK"


def play(node: Node, replica: Node, rng: Random, type_name: str) -> None:
    groups = extremes.TYPES[type_name][1]
    commands = [each for each in specs() if each.group in groups and each.name not in LEFT_OUT]
    generic = [each for each in specs() if each.group == "generic" and each.name not in LEFT_OUT]
    check_saving(node, replica, rng)
    node.written.clear()
    for _ in range(COMMANDS_PER_VALUE):
        spec = rng.choice(generic if rng.random() < 0.1 else commands)
        argv = extremes.request(rng, spec)
        for each in ([b"MULTI"], argv, [b"EXEC"]) if "blocking" in spec.flags else (argv,):
            node.ask(*each)
    if node.ask("TYPE", "k").text == b"stream":
        check_stream(node)
    for argv in node.written:
        assert not isinstance(replica.call(*argv), ErrorReply), argv
    check_saving(node, replica, rng)


@pytest.mark.parametrize("type_name", extremes.TYPES)
@pytest.mark.no_shadow("loads files without a command")
def test_an_accepted_value_works_and_is_saved_again(type_name: str) -> None:
    node, replica, accepted = Node(), Node(), 0
    replica.session.kind = Kind.PRIMARY
    count = VALUES * (4 if type_name == "stream" else 1)
    for seed in range(FIRST_SEED, FIRST_SEED + count):
        rng = Random(f"{type_name} {seed}")
        try:
            if accepts(node, rng, type_name):
                accepted += 1
                play(node, replica, rng, type_name)
        except Exception as error:
            error.add_note(f"STARLING_PARITY_SEED={seed}")
            raise
    assert accepted > count // 5


def delivered(node: Node) -> list[bytes]:
    node.ask("XGROUP", "CREATE", "k", "g", 0)
    (reply,) = node.ask("XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", ">").children
    return [entry.children[0].text for entry in reply.children[1].children]


def test_a_stream_is_saved_after_its_counter_has_reached_the_limit() -> None:
    node = Node()
    node.ask("RESTORE", "k", 0, stream([1], added=2**64 - 1))
    assert node.ask("XADD", "k", 2, "f", "v").text == b"2-0"
    check_saving(node, Node(), Random(0))


@pytest.mark.no_shadow("loads files without a command")
def test_overlapping_nodes_are_refused_by_restore_and_repaired_in_a_file() -> None:
    node, payload = Node(), stream([1, 5], [3, 7])
    assert node.ask("RESTORE", "k", 0, payload).text == b"ERR Bad data format"
    node.load(b"REDIS0010" + payload[:1] + b"\x01k" + payload[1:-10] + b"\xff" + bytes(8))
    assert delivered(node) == [b"1-0", b"3-0", b"5-0", b"7-0"]


def test_the_overlap_that_xsetid_causes_in_redis_is_restored() -> None:
    node = Node()
    assert node.ask("RESTORE", "k", 0, stream([5], [-10, -11, 2], [6])).text == b"OK"
    assert delivered(node) == [b"2-0", b"5-0", b"6-0"]


def test_entries_stay_in_order_after_xsetid_has_lowered_the_last_id() -> None:
    node = Node()
    for text in (*extremes.LOWERED, "XADD k 10 f v"):
        assert node.ask(*text.split()).kind != b"-", text
    check_stream(node)
    assert delivered(node) == [b"2-0", b"5-0", b"6-0", b"10-0"]
