"""Tests the checks and the statistics of a command that is served after it has been blocked."""

from __future__ import annotations

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, Reply
from tests.support.engine_harness import Client, EngineHarness
from tests.support.late_replies import LateReplies
from tests.support.local import Local


def blocked(*requests: str) -> tuple[EngineHarness, Client]:
    harness = EngineHarness()
    client = Client(harness)
    harness.call("ACL", "SETUSER", "ann", "on", "nopass", "~*", "+@all")
    assert [client.call(*request.split()) for request in requests][-1] is LATER
    return harness, client


def test_a_permission_that_was_revoked_meanwhile_counts() -> None:
    harness, client = blocked("AUTH ann x", "BLPOP a 0")
    harness.call("ACL", "SETUSER", "ann", "resetkeys")
    harness.call("RPUSH", "a", "secret")
    assert [reply[:6] for reply in client.got] == [b"NOPERM"]
    assert harness.call("LLEN", "a") == 1
    stats = harness.server.statistics.of("blpop")
    assert (stats.calls, stats.rejected_calls, stats.failed_calls) == (0, 1, 0)


def test_nothing_is_popped_during_a_write_pause() -> None:
    harness, client = blocked("BLPOP a 0")
    for request in ("MULTI", "RPUSH a x", "CLIENT PAUSE 9000 WRITE", "EXEC"):
        harness.call(*request.split())
    harness.engine.tick()
    assert client.got == []
    harness.call("CLIENT", "UNPAUSE")
    harness.engine.tick()
    assert client.got == [[b"a", b"x"]]


def test_a_reader_follows_its_stream_to_another_node() -> None:
    local = Local(cluster=True)
    core, got = local.server.core, []
    assert core is not None
    reader = local.connect()
    reader.connection = LateReplies(got)
    local.call("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM")
    assert (
        local.call(*["XREADGROUP", "GROUP", "g", "ann", "BLOCK", "0", "STREAMS", "s", ">"], session=reader)
        is LATER
    )
    slot = key_slot(b"s")
    core.slot_map.marks.set_migrating([slot], core.me.node_id)
    core.serving[slot] = 0
    local.call("DEL", "s")  # as MIGRATE does
    assert [reply[:4] for reply in got] == [b"ASK "]


def test_the_call_is_counted_and_logged_when_it_ends() -> None:
    harness, _ = blocked("CONFIG SET slowlog-log-slower-than 0", "BLPOP a 0")
    harness.call("SLOWLOG", "RESET")
    assert harness.server.statistics.of("blpop").calls == 0
    harness.call("RPUSH", "a", "x")
    entries: Reply = harness.call("SLOWLOG", "GET", 2)
    assert [entry[3] for entry in entries] == [[b"BLPOP", b"a", b"0"], [b"RPUSH", b"a", b"x"]]
    assert harness.server.statistics.of("blpop").calls == 1


def test_the_logged_duration_includes_serving_but_not_waiting(harness: EngineHarness) -> None:
    harness.stopwatch.step_usec = 6000  # Each execution takes 6 ms, and the threshold is 10 ms.
    Client(harness).call("BLPOP", "a", 0)
    for _ in range(5):
        assert harness.call("SLOWLOG", "LEN") == 0
    harness.call("RPUSH", "a", "x")
    [entry] = harness.call("SLOWLOG", "GET")
    assert entry[2:4] == [12_000, [b"BLPOP", b"a", b"0"]]
