from __future__ import annotations

from typing import cast

import pytest

from starling.cluster.core.core import Core
from starling.cluster.engine.checks import keys_of
from starling.cluster.engine.command_table import CommandEntry, CommandTable
from starling.cluster.server.statistics import Statistics
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import NULL_ARRAY, OK, ErrorReply
from tests.support.engine_harness import Client, EngineHarness


class FakeCore:
    """A fake cluster core that serves every slot except 0 to 99, and records the calls to route()."""

    def __init__(self) -> None:
        self.serving = bytearray(b"\0" * 100 + b"\1" * 16284)
        self.migrating: dict[int, str] = {}
        self.importing: dict[int, str] = {}
        self.replicated_marks = {}
        self.is_comparing_data = False
        self.routed: list[dict[str, object]] = []
        self.answer: str | None = "MOVED 5 127.0.0.1:7001"

    def accepts_asking(self, slot: int) -> bool:
        return slot in self.importing

    def route(self, slot: int, **facts: object) -> str | None:
        self.routed.append({"slot": slot, **facts})
        return None if self.serving[slot] and slot not in self.migrating else self.answer


def clustered() -> tuple[EngineHarness, FakeCore]:
    core = FakeCore()
    return EngineHarness(core=cast(Core, core)), core


FOREIGN = next(f"{{k{number}}}" for number in range(100000) if key_slot(b"k%d" % number) < 100)


def test_a_served_slot_skips_routing() -> None:
    served, core = clustered()
    served.call("SET", "foo", "v")
    core.routed.clear()
    assert served.call("SET", "foo", "v") == OK
    assert core.routed == []


def test_a_foreign_slot_is_redirected() -> None:
    served, core = clustered()
    assert served.call("SET", FOREIGN, "v") == b"MOVED 5 127.0.0.1:7001"
    assert core.routed[-1]["writes"] is True
    assert served.server.statistics.errors == {"MOVED": 1}
    assert served.server.statistics.of("set").rejected_calls == 1


def test_keys_in_two_slots_get_crossslot() -> None:
    served, _ = clustered()
    assert served.call("MSET", "a", "1", "b", "2") == b"CROSSSLOT Keys in request don't hash to the same slot"
    assert served.call("MSET", "{t}a", "1", "{t}b", "2") == OK


def test_a_migrating_slot_counts_missing_keys_once_each() -> None:
    served, core = clustered()
    served.call("SET", "{t}a", "1")
    slot = key_slot(b"t")
    core.serving[slot] = 0
    core.migrating[slot] = "x" * 40
    core.answer = "TRYAGAIN Multiple keys request during rehashing of slot"
    assert isinstance(served.call("MGET", "{t}a", "{t}b", "{t}b"), ErrorReply)
    assert (core.routed[-1]["keys"], core.routed[-1]["missing"]) == (2, 1)


def test_asking_applies_to_one_request() -> None:
    served, core = clustered()
    served.client.session.asking = True
    served.client.session.refresh()
    served.call("GET", FOREIGN)
    served.call("GET", FOREIGN)
    assert [facts["asking"] for facts in core.routed] == [True, False]


def test_asking_applies_to_one_transaction() -> None:
    served, core = clustered()
    core.answer = None
    for request in (("ASKING",), ("MULTI",), ("GET", FOREIGN), ("EXEC",), ("GET", FOREIGN)):
        served.call(*request)
    assert [facts["asking"] for facts in core.routed] == [True, True, False]


def test_restore_asking_into_an_importing_slot_skips_routing() -> None:
    served, core = clustered()
    served.call("SET", "foo", "v")
    payload = cast(bytes, served.call("DUMP", "foo"))
    restore = ("RESTORE-ASKING", FOREIGN, "0", payload, "REPLACE")
    served.call(*restore)
    core.routed.clear()
    assert served.call(*restore) == b"MOVED 5 127.0.0.1:7001"
    assert len(core.routed) == 1
    core.importing[key_slot(FOREIGN.encode())] = "x" * 40
    assert served.call(*restore) == OK
    assert len(core.routed) == 1
    core.answer = None
    served.call("GET", FOREIGN)
    assert len(core.routed) == 2


def test_routing_knows_when_the_command_is_migrate() -> None:
    served, core = clustered()
    core.answer = None
    served.call("MIGRATE", "127.0.0.1", "1", FOREIGN, "0", "1")
    served.call("DUMP", FOREIGN)
    assert [facts["migrate"] for facts in core.routed] == [True, False]


def test_a_redirected_exec_ends_the_transaction() -> None:
    served, core = clustered()
    for answer in ([OK, b"v"], b"MOVED 5 127.0.0.1:7001"):
        served.call("MULTI")
        served.call("SET", "foo", "v")
        served.call("GET", "foo")
        if answer != [OK, b"v"]:
            core.serving[key_slot(b"foo")] = 0
        assert served.call("EXEC") == answer
        assert served.call("EXEC") == b"ERR EXEC without MULTI"


def test_a_transactions_keys_must_share_one_slot() -> None:
    served, _ = clustered()
    for key in ("foo", "{foo}other", "here"):
        served.call("MULTI")
        for request in (("PING",), ("SET", "foo", "v"), ("INCR", key)):
            assert served.call(*request) == b"QUEUED"
        reply = served.call("EXEC")
        if key == "here":
            assert reply == b"CROSSSLOT Keys in request don't hash to the same slot"
        else:
            assert isinstance(reply, list)


def test_an_exec_that_will_fail_anyway_is_not_routed() -> None:
    """Clients that use WATCH retry on a null reply, so they must get that instead of CROSSSLOT."""
    served, _ = clustered()
    for spoiler, reply in (
        ("SET", NULL_ARRAY),
        ("NOSUCH", b"EXECABORT Transaction discarded because of previous errors."),
    ):
        served.call("WATCH", "foo")
        if spoiler == "SET":
            served.call("SET", "foo", "v")
        served.call("MULTI")
        served.call("GET", "foo")
        served.call("NOSUCH" if spoiler == "NOSUCH" else "PING")
        served.call("GET", "here")
        assert served.call("EXEC") == reply


def test_a_redirect_inside_multi_fails_the_exec() -> None:
    served, _ = clustered()
    served.call("MULTI")
    assert served.call("SET", FOREIGN, "v") == b"MOVED 5 127.0.0.1:7001"
    assert served.call("EXEC") == b"EXECABORT Transaction discarded because of previous errors."


def test_a_replica_serves_reads_and_refuses_writes() -> None:
    served = EngineHarness()
    served.replication.replicate_from("127.0.0.1", 7000, 0)
    served.engine.role_changed()
    assert served.call("SET", "k", "v") == b"READONLY You can't write against a read only replica."
    assert served.call("GET", "k") is None
    served.options.replica_serve_stale_data = False
    assert served.call("GET", "k") == (
        b"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'."
    )
    assert not isinstance(served.call("INFO"), ErrorReply)


def test_execabort_includes_the_readonly_error() -> None:
    served = EngineHarness()
    served.call("MULTI")
    served.call("SET", "k", "v")
    served.replication.replicate_from("127.0.0.1", 7000, 0)
    assert served.call("EXEC") == (
        b"EXECABORT Transaction discarded because of: READONLY You can't write against a read only replica."
    )


def test_min_replicas_to_write_rejects_writes_only() -> None:
    served = EngineHarness()
    served.call("CONFIG", "SET", "min-replicas-to-write", "1")
    assert served.call("SET", "k", "v") == b"NOREPLICAS Not enough good replicas to write."
    assert served.call("GET", "k") is None


def test_oom_rejects_commands_that_add_data() -> None:
    served = EngineHarness()
    served.call("SET", "k", "v")
    served.call("CONFIG", "SET", "maxmemory", "1mb")
    served.host.rss_bytes += 2 << 20
    assert served.call("SET", "k", "w") == b"OOM command not allowed when used memory > 'maxmemory'."
    assert served.call("DEL", "k") == 1
    served.call("CONFIG", "SET", "maxmemory", "0")
    served.engine.tick()
    assert served.call("SET", "k", "w") == OK


def test_a_failed_snapshot_stops_writes_until_one_succeeds() -> None:
    served = EngineHarness()
    served.host.last_save = "err"
    served.engine.tick()
    for argv in (("SET", "k", "v"), ("PING",)):
        assert served.client.raw(*argv).startswith(b"-MISCONF Redis is configured to save RDB snapshots, but")
    assert served.call("GET", "k") is None
    served.host.last_save = "ok"
    served.engine.tick()
    assert served.call("SET", "k", "v") == OK


def test_most_commands_are_rejected_while_loading() -> None:
    served = EngineHarness()
    served.server.loading = True
    assert served.call("GET", "k") == b"LOADING Redis is loading the dataset in memory"
    assert served.call("SELECT", "0") == OK
    served.server.loading = False
    assert served.call("GET", "k") is None


@pytest.mark.parametrize(("protocol", "allowed"), [(2, False), (3, True)])
def test_a_subscriber_may_run_other_commands_only_in_resp3(protocol: int, allowed: bool) -> None:
    served = EngineHarness()
    client = Client(served)
    client.call("HELLO", protocol)
    client.call("SUBSCRIBE", "c")
    reply = client.call("GET", "k")
    assert (reply is None) == allowed
    if not allowed:
        assert reply == (
            b"ERR Can't execute 'get': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are "
            b"allowed in this context"
        )


def test_debug_requires_enable_debug_command() -> None:
    served = EngineHarness()
    assert isinstance(served.call("DEBUG", "JMAP"), ErrorReply)
    served.options.enable_debug_command = "local"
    assert served.call("DEBUG", "JMAP") == OK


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
