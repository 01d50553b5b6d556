from __future__ import annotations

from typing import cast

import pytest

from starling.cluster.core.core import Core
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import NULL_ARRAY, OK, ErrorReply
from tests.support.engine_harness import Client, EngineHarness


class FakeCore:
    """Owns every slot but 0 to 99; notes what it is asked."""

    def __init__(self) -> None:
        self.serving = bytearray(b"\0" * 100 + b"\1" * 16284)
        self.migrating: dict[int, str] = {}
        self.importing: dict[int, str] = {}
        self.replicated_marks = {}
        self.hollow = False
        self.asked: list[dict[str, object]] = []
        self.answer: str | None = "MOVED 5 127.0.0.1:7001"

    def accepts_asking(self, slot: int) -> bool:
        return slot in self.importing

    def route(self, slot: int, **facts: object) -> str | None:
        self.asked.append({"slot": slot, **facts})
        return None if self.serving[slot] and slot not in self.migrating else self.answer


def clustered() -> tuple[EngineHarness, FakeCore]:
    core = FakeCore()
    return EngineHarness(core=cast(Core, core)), core


FOREIGN = next(f"{{k{number}}}" for number in range(100000) if key_slot(b"k%d" % number) < 100)


def test_a_slot_of_ours_is_served_without_a_question() -> None:
    served, core = clustered()
    served.call("SET", "foo", "v")
    core.asked.clear()
    assert served.call("SET", "foo", "v") == OK
    assert core.asked == []


def test_a_foreign_slot_is_redirected() -> None:
    served, core = clustered()
    assert served.call("SET", FOREIGN, "v") == b"MOVED 5 127.0.0.1:7001"
    assert core.asked[-1]["writes"] is True
    assert served.server.statistics.errors == {"MOVED": 1}
    assert served.server.statistics.of("set").rejected_calls == 1


def test_keys_of_two_slots_are_refused() -> None:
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
    assert (core.asked[-1]["keys"], core.asked[-1]["missing"]) == (2, 1)


def test_asking_holds_for_one_request() -> None:
    served, core = clustered()
    served.client.session.asking = True
    served.client.session.refresh()
    served.call("GET", FOREIGN)
    served.call("GET", FOREIGN)
    assert [facts["asking"] for facts in core.asked] == [True, False]


def test_asking_holds_for_one_transaction() -> None:
    served, core = clustered()
    core.answer = None
    for request in (("ASKING",), ("MULTI",), ("GET", FOREIGN), ("EXEC",), ("GET", FOREIGN)):
        served.call(*request)
    assert [facts["asking"] for facts in core.asked] == [True, True, False]


def test_keys_that_another_node_moves_here_pass_no_gates() -> None:
    served, core = clustered()
    served.call("SET", "foo", "v")
    payload = cast(bytes, served.call("DUMP", "foo"))
    restore = ("RESTORE-ASKING", FOREIGN, "0", payload, "REPLACE")
    served.call(*restore)
    core.asked.clear()
    assert served.call(*restore) == b"MOVED 5 127.0.0.1:7001"
    assert len(core.asked) == 1
    core.importing[key_slot(FOREIGN.encode())] = "x" * 40
    assert served.call(*restore) == OK
    assert len(core.asked) == 1
    core.answer = None
    served.call("GET", FOREIGN)
    assert len(core.asked) == 2


def test_migrate_is_known_by_its_name() -> None:
    served, core = clustered()
    core.answer = None
    served.call("MIGRATE", "127.0.0.1", "1", FOREIGN, "0", "1")
    served.call("DUMP", FOREIGN)
    assert [facts["migrate"] for facts in core.asked] == [True, False]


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


def test_a_transaction_has_its_keys_in_one_slot() -> None:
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


def test_what_an_exec_will_not_run_is_not_routed() -> None:
    """Clients that WATCH look for the null reply to begin anew."""
    served, _ = clustered()
    for spoils, reply in (
        ("SET", NULL_ARRAY),
        ("NOSUCH", b"EXECABORT Transaction discarded because of previous errors."),
    ):
        served.call("WATCH", "foo")
        if spoils == "SET":
            served.call("SET", "foo", "v")
        served.call("MULTI")
        served.call("GET", "foo")
        served.call("NOSUCH" if spoils == "NOSUCH" else "PING")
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


def test_a_readonly_exec_says_why() -> None:
    served = EngineHarness()
    served.call("MULTI")
    served.call("SET", "k", "v")
    served.replication.replicate_from("127.0.0.1", 7000, 0)
    assert served.call("EXEC") == (
        b"EXECABORT Transaction discarded because of: READONLY You can't write against a read only replica."
    )


def test_too_few_replicas() -> None:
    served = EngineHarness()
    served.call("CONFIG", "SET", "min-replicas-to-write", "1")
    assert served.call("SET", "k", "v") == b"NOREPLICAS Not enough good replicas to write."
    assert served.call("GET", "k") is None


def test_out_of_memory() -> None:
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


def test_loading() -> None:
    served = EngineHarness()
    served.server.loading = True
    assert served.call("GET", "k") == b"LOADING Redis is loading the dataset in memory"
    assert served.call("SELECT", "0") == OK
    served.server.loading = False
    assert served.call("GET", "k") is None


@pytest.mark.parametrize(("protocol", "allowed"), [(2, False), (3, True)])
def test_a_subscriber_may_do_little_in_resp2(protocol: int, allowed: bool) -> None:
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


def test_debug_is_closed_unless_opened() -> None:
    served = EngineHarness()
    assert isinstance(served.call("DEBUG", "JMAP"), ErrorReply)
    served.options.enable_debug_command = "local"
    assert served.call("DEBUG", "JMAP") == OK
