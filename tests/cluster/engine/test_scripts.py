"""Tests the effects of scripts on replicas and other clients. tests/parity compares their replies with
Redis's.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest

from starling.cluster.core.slots.routing import DOWN
from starling.cluster.scripting.time_slices import SLICE_NS
from starling.cluster.spec.options import ServerOptions
from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import LATER, ErrorReply, Push
from tests.cluster.node.endpoints import encoded
from tests.support.engine_harness import Client, EngineHarness
from tests.support.local import Local


def test_a_scripts_effects_are_replicated_instead_of_the_script() -> None:
    harness = EngineHarness(ServerOptions())
    harness.feeds()
    harness.call(
        "EVAL", "redis.call('set', 'a', 1) redis.call('spop', 'none') return redis.call('incr', 'a')", 0
    )
    assert harness.feeds() == encoded("SELECT 0", "MULTI", "set a 1", "incr a", "EXEC")
    harness.call("EVAL", "return redis.call('incr', 'a')", 0)
    harness.call("EVAL", "return redis.call('get', 'a')", 0)
    assert harness.feeds() == encoded("incr a")


@pytest.mark.no_shadow("reads the AOF buffer")
def test_set_repl_excludes_writes_from_replicas_or_the_aof() -> None:
    harness = EngineHarness(ServerOptions())
    harness.server.aof_buffer.is_open = True
    harness.feeds()
    script = """
    redis.set_repl(redis.REPL_AOF) redis.call('set', 'aof', 1)
    redis.set_repl(redis.REPL_REPLICA) redis.call('set', 'replica', 1)
    redis.set_repl(redis.REPL_NONE) redis.call('set', 'none', 1)
    """
    harness.call("EVAL", script, 0)
    assert harness.feeds() == encoded("SELECT 0", "MULTI", "set replica 1", "EXEC")
    assert bytes(harness.server.aof_buffer.pending) == encoded("SELECT 0", "MULTI", "set aof 1", "EXEC")
    harness.call("SET", "b", 1)
    assert harness.feeds() == encoded("SET b 1")


def test_a_scripts_writes_trigger_watch_and_client_tracking(harness: EngineHarness) -> None:
    other = Client(harness)
    other.call("HELLO", 3)
    other.call("CLIENT", "TRACKING", "ON")
    other.call("EVAL", "return redis.call('get', KEYS[1])", 1, "read")
    other.call("WATCH", "read")
    harness.call("EVAL", "return redis.call('set', 'read', 1)", 0)
    assert other.got == [Push([b"invalidate", [b"read"]])]
    other.call("MULTI")
    assert other.raw("EXEC").endswith(b"_\r\n")


def test_blocked_clients_are_served_after_the_whole_script(harness: EngineHarness) -> None:
    waiting = Client(harness)
    waiting.call("BLPOP", "q", 0)
    assert harness.call("EVAL", "redis.call('rpush', 'q', 1, 2) return redis.call('llen', 'q')", 0) == 2
    assert waiting.got == [[b"q", b"1"]]


def test_an_error_is_counted_once(harness: EngineHarness) -> None:
    for script in ("return redis.call('nosuch')", "return redis.pcall('get')", "error('x')"):
        harness.call("EVAL", script, 0)
    statistics = harness.server.statistics
    assert statistics.errors == {"ERR": 3}
    assert statistics.of("get").rejected_calls == 1
    assert statistics.of("eval").failed_calls == 3


def test_time_is_frozen_during_a_script(monkeypatch: pytest.MonkeyPatch) -> None:
    """The clock advances while the script has yielded to the event loop, but the script must not see that."""
    scheduled: list[Callable[[], None]] = []
    monkeypatch.setattr(type(EngineHarness().host), "soon", lambda _host, call: scheduled.append(call))
    harness = EngineHarness()
    harness.call("SET", "k", "v", "PX", 10)
    harness.stopwatch.step_usec = SLICE_NS // 1000
    script = "local a = redis.call('pttl', 'k') for i = 1, 1e5 do end return a - redis.call('pttl', 'k')"
    assert harness.call("EVAL", script, 0) is LATER
    while scheduled:
        harness.clock.now_ms += 100
        scheduled.pop()()
    assert harness.client.got == [0]


def test_slot_rules_for_scripts_in_cluster_mode() -> None:
    local = Local(cluster=True)
    assert local.call("EVAL", "return redis.call('set', 'undeclared', 1)", 0) == b"OK"
    assert local.call("EVAL", "redis.call('set', 'a', 1) return redis.call('set', 'b', 1)", 0) == b"OK"
    crosses = "#!lua\nredis.call('set', 'a', 1) return redis.call('set', 'b', 1)"
    reply = local.call("EVAL", crosses, 0)
    assert type(reply) is ErrorReply
    assert reply.startswith(b"ERR Script attempted to access keys that do not hash to the same slot")
    allowed = crosses.replace("#!lua", "#!lua flags=allow-cross-slot-keys")
    assert local.call("EVAL", allowed, 0) == b"OK"
    assert local.server.core is not None
    calls = """#!lua
    local function kind(key) return type(redis.pcall('get', key)) end
    return {kind('b'), kind('a'), kind('b')}
    """
    assert local.call("EVAL", calls, 0) == [b"string", b"table", b"string"]
    assert local.call("EVAL", calls, 1, "a") == [b"table", b"string", b"table"]
    local.server.core.serving[key_slot(b"a")] = False
    assert local.call("EVAL", "#!lua flags=no-cluster\nreturn 1", 0) == ErrorReply(
        b"ERR Can not run script on cluster, 'no-cluster' flag is set."
    )


@pytest.mark.parametrize(("earlier", "code"), [("get", b"ABORTED "), ("incr", b"UNCERTAIN ")])
def test_a_script_that_an_outage_stops_says_whether_it_has_written(monkeypatch, earlier, code) -> None:
    local = Local(cluster=True)
    core = local.server.core
    core.serving[key_slot(b"b")] = False
    monkeypatch.setattr(core, "route", lambda *_args, **_options: DOWN)
    reply = local.call("EVAL", f"redis.call('{earlier}', 'a') redis.call('incr', 'b')", 0)
    assert reply.startswith(code + b"Script attempted to execute a command while the cluster is down")


def test_a_stale_replica_aborts_a_script(harness: EngineHarness) -> None:
    harness.call("CONFIG", "SET", "replica-serve-stale-data", "no")
    harness.server.replica_side.replicate_from("127.0.0.1", 7000, 0)
    harness.engine.role_changed()
    reply = harness.call("EVAL", "#!lua flags=no-writes,allow-stale\nreturn redis.call('get', 'k')", 0)
    assert reply.startswith(b"ABORTED Can not execute the command on a stale replica")
