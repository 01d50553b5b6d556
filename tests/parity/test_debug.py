"""Compares DEBUG subcommands, especially the digests, with a real redis-server."""

from __future__ import annotations

import pytest

from starling.cluster.commands.server.debug import _SUBCOMMANDS
from starling.cluster.store.dump import dump
from tests.parity import draws as st
from tests.parity.compare import Command, joined, play, some
from tests.parity.compare import same as same_reply
from tests.parity.drive import Drive, Family
from tests.parity.replies import object_facts
from tests.support.engine_harness import EngineHarness
from tests.support.frames import Frame
from tests.support.oracle import Oracle

pytestmark = pytest.mark.parity

KEYS = [b"string", b"list", b"set", b"zset", b"hash", b"stream"]

key = st.sampled_from(KEYS)
text = st.one_of(st.binary(max_size=6), st.integers(-20, 20).map(lambda value: b"%d" % value))
texts = st.lists(st.tuples(text), min_size=1, max_size=4)
score = st.floats().map(lambda value: repr(value).encode())

commands = st.one_of(
    some(b"SET", b"string", text),
    joined(some(b"RPUSH", b"list"), texts),
    joined(some(b"SADD", b"set"), texts),
    joined(some(b"ZADD", b"zset"), st.lists(st.tuples(score, text), min_size=1, max_size=3)),
    joined(some(b"HSET", b"hash"), st.lists(st.tuples(text, text), min_size=1, max_size=3)),
    some(
        b"XADD", b"stream", st.sampled_from([b"1-1", b"1-*", b"2-7", b"18446744073709551615-3"]), text, text
    ),
    some(b"XDEL", b"stream", b"1-1"),
    some(b"EXPIRE", key, b"1000"),
    some(b"DEL", key),
    some(b"MOVE", key, b"1"),
    some(b"DEBUG", b"DIGEST"),
    some(b"DEBUG", b"DIGEST-VALUE", key, key),
    some(b"DEBUG", b"object", b"none"),
    some(b"DEBUG", st.sampled_from([b"digest", b"OBJECT", b"what", b"ERROR", b"POPULATE", b""])),
    some(b"DEBUG", b"POPULATE", st.sampled_from([b"0", b"3", b"-1", b"x"])),
    some(b"DEBUG", b"POPULATE", b"2", b"string", st.sampled_from([b"0", b"3", b"12", b"x"])),
    some(b"DEBUG", b"ERROR", text),
)


def test_each_subcommand_that_redis_lists_is_here(oracle: Oracle) -> None:
    listed = oracle.call("DEBUG", "HELP").children[1:]
    names = {line.text.split()[0] for line in listed if not line.text.startswith(b" ")}
    # These two query jemalloc, which Starling does not use.
    assert names - _SUBCOMMANDS.keys() == {b"MALLCTL", b"MALLCTL-STR"}


@pytest.mark.parametrize(
    "request_",
    [
        "SDSLEN n", "SDSLEN l", "SDSLEN none", "HTSTATS x", "HTSTATS 99", "HTSTATS-KEY s", "HTSTATS-KEY none",
        "QUICKLIST big", "QUICKLIST s", "QUICKLIST none", "CLIENT-EVICTION", "PAUSE-CRON 1", "PAUSE-CRON 0",
        "REPLYBUFFER RESIZING 0", "REPLYBUFFER PEAK-RESET-TIME NEVER", "REPLYBUFFER PEAK-RESET-TIME x",
        "REPLYBUFFER OTHER 1", "CLUSTERLINK KILL all x", "CLUSTERLINK KILL", "DROP-CLUSTER-PACKET-FILTER 1",
        "DROP-CLUSTER-PACKET-FILTER -1", "DROP-CLUSTER-PACKET-FILTER x", "AOF-FLUSH-SLEEP 0", "LEAK x",
        "REPLICATE PING", "REPLICATE", "RESTART x", "CRASH-AND-RECOVER x", "SET-SKIP-CHECKSUM-VALIDATION 0",
    ],
)  # fmt: skip
def test_replies_of_fault_and_introspection_subcommands(oracle: Oracle, request_: str) -> None:
    harness = EngineHarness()
    harness.options.enable_debug_command = "yes"
    replies = []
    for raw in (harness.client.raw, oracle.raw):
        for filling in ("FLUSHALL", "SET n 12", "SET s text", "RPUSH l 1 two", "RPUSH big " + "x" * 9000):
            raw(*filling.split())
        replies.append(raw("DEBUG", *request_.split()))
    assert replies[0] == replies[1]


def test_a_payload_with_a_wrong_checksum_is_taken_if_debug_says_so(oracle: Oracle) -> None:
    payload = dump(b"value")[:-1] + b"x"
    fillings: list[Command] = [(b"DEBUG", b"SET-SKIP-CHECKSUM-VALIDATION", flag) for flag in (b"1", b"0")]
    restore: Command = (b"RESTORE", b"k", b"0", payload, b"REPLACE")
    play(oracle, [restore, fillings[0], restore, (b"GET", b"k"), fillings[1], restore])


def test_digests(drive: Drive) -> None:
    drive(Family("", mixes=(commands,), keys=KEYS))


def same_object(command: Command, ours: Frame, theirs: Frame) -> bool:
    """Compares DEBUG OBJECT replies, ignoring the address, the LRU clock and the quicklist layout."""
    if b"OBJECT" not in command:
        return same_reply(command, ours, theirs)
    facts = object_facts(ours), object_facts(theirs)
    return all(facts[0][name] == facts[1][name] for name in (b"refcount", b"encoding", b"serializedlength"))


def test_objects(redis_7_4: Oracle) -> None:
    fillings: list[Command] = [
        (b"SET", b"a", b"12"),
        (b"SET", b"b", b"x" * 50),
        (b"SET", b"c", b"some text"),
        (b"RPUSH", b"d", b"1", b"two"),
        (b"SADD", b"e", b"1", b"2"),
        (b"HSET", b"f", b"1", b"two"),
        (b"ZADD", b"g", b"1", b"two"),
    ]
    questions: list[Command] = [(b"DEBUG", b"OBJECT", args[1]) for args in fillings]
    play(redis_7_4, [*fillings, *questions], same=same_object)
