from __future__ import annotations

from typing import cast

import pytest

from starling.cluster.engine.checks import keys_of
from starling.cluster.engine.command_table import CommandEntry, CommandTable
from starling.cluster.server.statistics import Statistics
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import NULL_ARRAY, OK, ErrorReply
from tests.cluster.engine.harnesses import clustered
from tests.support.engine_harness import Client, EngineHarness

FOREIGN = next(f"{{k{number}}}" for number in range(100000) if key_slot(b"k%d" % number) < 100)


def test_a_served_slot_skips_routing() -> None:
    harness, core = clustered()
    harness.call("SET", "foo", "v")
    core.routed.clear()
    assert harness.call("SET", "foo", "v") == OK
    assert core.routed == []


def test_a_foreign_slot_is_redirected() -> None:
    harness, core = clustered()
    assert harness.call("SET", FOREIGN, "v") == b"MOVED 5 127.0.0.1:7001"
    assert core.routed[-1]["writes"] is True
    assert harness.server.statistics.errors == {"MOVED": 1}
    assert harness.server.statistics.of("set").rejected_calls == 1


def test_keys_in_two_slots_get_crossslot() -> None:
    harness, _ = clustered()
    assert (
        harness.call("MSET", "a", "1", "b", "2") == b"CROSSSLOT Keys in request don't hash to the same slot"
    )
    assert harness.call("MSET", "{t}a", "1", "{t}b", "2") == OK


def test_a_migrating_slot_counts_missing_keys_once_each() -> None:
    harness, core = clustered()
    harness.call("SET", "{t}a", "1")
    slot = key_slot(b"t")
    core.serving[slot] = 0
    core.migrating[slot] = "x" * 40
    core.answer = "TRYAGAIN Multiple keys request during rehashing of slot"
    assert isinstance(harness.call("MGET", "{t}a", "{t}b", "{t}b"), ErrorReply)
    assert (core.routed[-1]["keys"], core.routed[-1]["missing"]) == (2, 1)


def test_asking_applies_to_one_request() -> None:
    harness, core = clustered()
    harness.client.session.asking = True
    harness.call("GET", FOREIGN)
    harness.call("GET", FOREIGN)
    assert [route_args["asking"] for route_args in core.routed] == [True, False]


def test_asking_applies_to_one_transaction() -> None:
    harness, core = clustered()
    core.answer = None
    for request in (("ASKING",), ("MULTI",), ("GET", FOREIGN), ("EXEC",), ("GET", FOREIGN)):
        harness.call(*request)
    assert [route_args["asking"] for route_args in core.routed] == [True, True, False]


def test_restore_asking_into_an_importing_slot_skips_routing() -> None:
    harness, core = clustered()
    harness.call("SET", "foo", "v")
    payload = cast(bytes, harness.call("DUMP", "foo"))
    restore = ("RESTORE-ASKING", FOREIGN, "0", payload, "REPLACE")
    harness.call(*restore)
    core.routed.clear()
    assert harness.call(*restore) == b"MOVED 5 127.0.0.1:7001"
    assert len(core.routed) == 1
    core.importing[key_slot(FOREIGN.encode())] = "x" * 40
    assert harness.call(*restore) == OK
    assert len(core.routed) == 1
    core.answer = None
    harness.call("GET", FOREIGN)
    assert len(core.routed) == 2


def test_routing_knows_when_the_command_is_migrate() -> None:
    harness, core = clustered()
    core.answer = None
    harness.call("MIGRATE", "127.0.0.1", "1", FOREIGN, "0", "1")
    harness.call("DUMP", FOREIGN)
    assert [route_args["migrate"] for route_args in core.routed] == [True, False]


def test_a_redirected_exec_ends_the_transaction() -> None:
    harness, core = clustered()
    for answer in ([OK, b"v"], b"MOVED 5 127.0.0.1:7001"):
        harness.call("MULTI")
        harness.call("SET", "foo", "v")
        harness.call("GET", "foo")
        if answer != [OK, b"v"]:
            core.serving[key_slot(b"foo")] = 0
        assert harness.call("EXEC") == answer
        assert harness.call("EXEC") == b"ERR EXEC without MULTI"


def test_a_transactions_keys_must_share_one_slot() -> None:
    harness, _ = clustered()
    for key in ("foo", "{foo}other", "here"):
        harness.call("MULTI")
        for request in (("PING",), ("SET", "foo", "v"), ("INCR", key)):
            assert harness.call(*request) == b"QUEUED"
        reply = harness.call("EXEC")
        if key == "here":
            assert reply == b"CROSSSLOT Keys in request don't hash to the same slot"
        else:
            assert isinstance(reply, list)


def test_an_exec_that_will_fail_anyway_is_not_routed() -> None:
    """After a watched key has changed, EXEC must return a null reply even if the queued keys are in different
    slots. Clients retry on null, but not on CROSSSLOT.
    """
    harness, _ = clustered()
    for cause, reply in (
        ("SET", NULL_ARRAY),
        ("NOSUCH", b"EXECABORT Transaction discarded because of previous errors."),
    ):
        harness.call("WATCH", "foo")
        if cause == "SET":
            harness.call("SET", "foo", "v")
        harness.call("MULTI")
        harness.call("GET", "foo")
        harness.call("NOSUCH" if cause == "NOSUCH" else "PING")
        harness.call("GET", "here")
        assert harness.call("EXEC") == reply


def test_a_redirect_inside_multi_fails_the_exec() -> None:
    harness, _ = clustered()
    harness.call("MULTI")
    assert harness.call("SET", FOREIGN, "v") == b"MOVED 5 127.0.0.1:7001"
    assert harness.call("EXEC") == b"EXECABORT Transaction discarded because of previous errors."


def test_a_replica_serves_reads_and_refuses_writes(harness: EngineHarness) -> None:
    harness.server.replica_side.replicate_from("127.0.0.1", 7000, 0)
    harness.engine.role_changed()
    assert harness.call("SET", "k", "v") == b"READONLY You can't write against a read only replica."
    assert harness.call("GET", "k") is None
    harness.options.replica_serve_stale_data = False
    assert harness.call("GET", "k") == (
        b"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
    )
    assert not isinstance(harness.call("INFO"), ErrorReply)


def test_execabort_includes_the_readonly_error(harness: EngineHarness) -> None:
    harness.call("MULTI")
    harness.call("SET", "k", "v")
    harness.server.replica_side.replicate_from("127.0.0.1", 7000, 0)
    assert harness.call("EXEC") == (
        b"EXECABORT Transaction discarded because of: READONLY You can't write against a read only replica."
    )


def test_min_replicas_to_write_rejects_writes_only(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "min-replicas-to-write", "1")
    assert harness.call("SET", "k", "v") == b"NOREPLICAS Not enough good replicas to write."
    assert harness.call("GET", "k") is None


def test_oom_rejects_commands_that_add_data(harness: EngineHarness) -> None:
    harness.call("SET", "k", "v")
    harness.call("CONFIG", "SET", "maxmemory", "1mb")
    harness.host.rss_bytes += 2 << 20
    assert harness.call("SET", "k", "w") == b"OOM command not allowed when used memory > 'maxmemory'."
    assert harness.call("DEL", "k") == 1
    harness.call("CONFIG", "SET", "maxmemory", "0")
    harness.engine.tick()
    assert harness.call("SET", "k", "w") == OK


def test_a_failed_snapshot_stops_writes_until_one_succeeds(harness: EngineHarness) -> None:
    harness.server.save_failed = True
    harness.engine.tick()
    for argv in (("SET", "k", "v"), ("PING",)):
        assert harness.client.raw(*argv).startswith(
            b"-MISCONF Redis is configured to save RDB snapshots, but"
        )
    assert harness.call("GET", "k") is None
    harness.server.save_failed = False
    harness.engine.tick()
    assert harness.call("SET", "k", "v") == OK


def test_most_commands_are_rejected_while_loading(harness: EngineHarness) -> None:
    harness.server.loading = True
    assert harness.call("GET", "k") == b"LOADING Redis is loading the dataset in memory"
    assert harness.call("SELECT", "0") == OK
    harness.server.loading = False
    assert harness.call("GET", "k") is None


@pytest.mark.parametrize(("protocol", "allowed"), [(2, False), (3, True)])
def test_a_subscriber_may_run_other_commands_only_in_resp3(protocol: int, allowed: bool) -> None:
    harness = EngineHarness()
    client = Client(harness)
    client.call("HELLO", protocol)
    client.call("SUBSCRIBE", "c")
    reply = client.call("GET", "k")
    assert (reply is None) == allowed
    if not allowed:
        assert reply == (
            b"ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
            b"allowed in this context"
        )


def test_debug_requires_enable_debug_command(harness: EngineHarness) -> None:
    assert isinstance(harness.call("DEBUG", "JMAP"), ErrorReply)
    harness.options.enable_debug_command = "local"
    assert harness.call("DEBUG", "JMAP") == OK


def _lookup(*argv: bytes) -> tuple[CommandEntry, list[bytes]]:
    entry = CommandTable(Statistics()).find(argv)
    assert entry is not None
    return entry, list(argv)


def test_keys_of_keeps_order_and_duplicates() -> None:
    assert keys_of(*_lookup(b"MSET", b"b", b"1", b"a", b"2", b"b", b"3"), []) == [b"b", b"a", b"b"]
    assert keys_of(*_lookup(b"PING"), []) == []


def test_keys_of_exec_are_those_of_its_queued_commands() -> None:
    queued = [_lookup(b"SET", b"a", b"1"), _lookup(b"PING"), _lookup(b"DEL", b"b", b"c")]
    assert keys_of(*_lookup(b"EXEC"), queued) == [b"a", b"b", b"c"]
