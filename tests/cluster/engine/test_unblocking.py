"""Tests how blocked clients are woken, timed out and redirected."""

from __future__ import annotations

import random

from starling.cluster.core.core import Core
from starling.cluster.core.settings import Settings
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, NO_REPLY, NULL_ARRAY
from tests.cluster.engine.harnesses import clustered
from tests.support.engine_harness import NOW_MS, Client, EngineHarness

NOT_SERVED = b"CLUSTERDOWN Hash slot not served"


def test_blocked_clients_are_served_in_arrival_order(harness: EngineHarness) -> None:
    first, second = Client(harness), Client(harness)
    assert first.call("BLPOP", "k", 0) is LATER
    assert second.call("BLPOP", "k", 0) is LATER
    assert harness.call("RPUSH", "k", "1", "2", "3") == 3
    assert first.got == [[b"k", b"1"]]
    assert second.got == [[b"k", b"2"]]
    assert harness.call("LRANGE", "k", 0, -1) == [b"3"]
    assert first.session.waiting is None


def test_blocked_clients_are_served_only_after_exec_finishes(harness: EngineHarness) -> None:
    waiting = Client(harness)
    waiting.call("BLPOP", "a", "b", 0)
    for argv in (["MULTI"], ["RPUSH", "b", "1"], ["RPUSH", "a", "2"], ["DEL", "b"], ["EXEC"]):
        harness.call(*argv)
    assert waiting.got == [[b"a", b"2"]]


def test_a_woken_command_is_propagated_after_the_write_that_woke_it(harness: EngineHarness) -> None:
    harness.feeds()
    popping, moving = Client(harness), Client(harness)
    popping.call("BLPOP", "k", 0)
    moving.call("BLMOVE", "k", "d", "left", "right", 0)
    harness.call("RPUSH", "k", "1", "2")
    stream = harness.feeds()
    names = [b"RPUSH", b"LPOP", b"LMOVE"]
    assert [stream.index(name) for name in names] == sorted(stream.index(name) for name in names)
    assert b"LEFT" in stream
    assert b"RIGHT" in stream
    assert b"MULTI" not in stream
    assert popping.session.write_offset < moving.session.write_offset == harness.replication.offset


def test_a_blocked_client_times_out_but_never_early(harness: EngineHarness) -> None:
    waiting = Client(harness)
    waiting.call("BLPOP", "k", "0.5")
    harness.clock.now_ms = NOW_MS + 499
    harness.engine.tick()
    assert waiting.got == []
    harness.clock.now_ms = NOW_MS + 500
    harness.engine.tick()
    assert waiting.got == [NULL_ARRAY]
    harness.call("RPUSH", "k", "1")
    assert harness.call("LLEN", "k") == 1


def test_a_disconnected_client_consumes_nothing(harness: EngineHarness) -> None:
    gone = Client(harness)
    gone.call("BLPOP", "k", 0)
    gone.session.close()
    assert harness.call("RPUSH", "k", "1") == 1
    assert harness.call("LLEN", "k") == 1


def test_client_unblock_ends_the_wait(harness: EngineHarness) -> None:
    waiting = Client(harness)
    number = waiting.session.id
    waiting.call("BLPOP", "k", 0)
    assert harness.call("CLIENT", "UNBLOCK", number) == 1
    waiting.call("BLPOP", "k", 0)
    assert harness.call("CLIENT", "UNBLOCK", number, "error") == 1
    assert waiting.got == [NULL_ARRAY, b"UNBLOCKED client unblocked via CLIENT UNBLOCK"]
    assert harness.call("CLIENT", "UNBLOCK", number) == 0
    assert harness.server.statistics.of("blpop").failed_calls == 2
    assert harness.server.statistics.errors == {"UNBLOCKED": 1}


def test_becoming_a_replica_unblocks_and_disconnects_clients(harness: EngineHarness) -> None:
    waiting = Client(harness)
    waiting.call("BLPOP", "k", 0)
    harness.server.replica_side.replicate_from("127.0.0.1", 7000, 0)
    harness.engine.role_changed()
    assert waiting.got == [
        b"UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"
    ]
    assert waiting.closed


def test_client_reply_skip_applies_to_a_blocked_command(harness: EngineHarness) -> None:
    waiting = Client(harness)
    waiting.call("CLIENT", "REPLY", "SKIP")
    waiting.call("BLPOP", "k", 0)
    harness.call("RPUSH", "k", "1", "2")
    assert waiting.got == [NO_REPLY]
    assert waiting.call("BLPOP", "k", 0) == [b"k", b"2"]


def test_a_woken_command_that_fails_consumes_nothing(harness: EngineHarness) -> None:
    waiting = Client(harness)
    waiting.call("BLMOVE", "k", "d", "LEFT", "LEFT", 0)
    harness.call("SET", "d", "no list")
    harness.call("RPUSH", "k", "1")
    assert waiting.got == [b"WRONGTYPE Operation against a key holding the wrong kind of value"]
    assert harness.call("LLEN", "k") == 1
    assert harness.server.statistics.of("blmove").failed_calls == 1


def test_blocked_clients_are_redirected_when_their_slot_is_no_longer_served() -> None:
    harness, core = clustered()
    waiting = Client(harness)
    assert waiting.call("BLPOP", "foo", 0) is LATER
    harness.engine.tick()
    assert waiting.got == []
    assert core.routed[-1]["slot"] == key_slot(b"foo")
    core.serving[key_slot(b"foo")], core.answer = 0, "MOVED 12182 127.0.0.1:7001"
    harness.engine.tick()
    assert waiting.got == [b"MOVED 12182 127.0.0.1:7001"]
    core.serving[key_slot(b"foo")] = 1
    waiting.call("BLPOP", "foo", 0)
    core.is_ok = False
    harness.engine.tick()
    assert waiting.got[1:] == [b"CLUSTERDOWN The cluster is down"]


def test_blocking_on_an_unserved_slot_fails_immediately() -> None:
    core = Core(Settings(), random.Random(1), NOW_MS, host="127.0.0.1", port=7000, bus_port=17000)
    assert EngineHarness(core=core).call("BLPOP", "k", 0) == NOT_SERVED
