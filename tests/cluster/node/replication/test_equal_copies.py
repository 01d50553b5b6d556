"""Tests that replicas and files match the primary when admin commands and faults interleave with writes."""

from __future__ import annotations

from itertools import count

import pytest

from starling.cluster.engine import failed_calls
from starling.cluster.node.engine_host import NodeEngineHost
from starling.cluster.node.runtime.log import Log
from starling.cluster.store.keyspace import Keyspace
from starling.tools.sim.nodes.world import SimAppendFile, SimWorld
from tests.cluster.engine.failures import fail_once, needs_patching
from tests.cluster.node.endpoints import Raw
from tests.cluster.node.replication.pairs import caught_up, keys, pair, start_replica
from tests.cluster.node.simulated import formed_cluster, restart, standalone


@pytest.mark.parametrize("saving", ["FLUSHALL", "DEBUG RELOAD"])
def test_a_file_saved_by_a_transaction_has_all_of_it_and_its_offset(saving: str) -> None:
    cluster, one, _ = pair()
    one.call("CONFIG", "SET", "save", "3600 1")
    Raw(cluster, one).send("MULTI", "INCR a", saving, "INCR b", "EXEC")
    saved = keys(one.node), one.node.replication.data_offset
    restart(one)
    assert (keys(one.node), int(one.node.persistence.rdb.aux[b"repl-offset"])) == saved


@pytest.mark.parametrize("loading", ["DEBUG LOADAOF", "DEBUG RESTART"])
def test_a_transaction_cannot_return_to_an_aof_that_lacks_its_writes(loading: str) -> None:
    cluster, one, two = pair(appendonly="yes")
    assert b"*2\r\n:1\r\n-ERR" in Raw(cluster, one).send("MULTI", "INCR k", loading, "EXEC")
    assert one.call("GET", "k") == two.call("GET", "k") == b"1"


@pytest.mark.parametrize("pause_ms", [0, 50])
def test_a_key_that_expires_in_a_reload_is_deleted_from_the_replica(pause_ms: int) -> None:
    cluster, one, two = pair()
    raw = Raw(cluster, one)
    raw.send("DEBUG SET-ACTIVE-EXPIRE 0", "SET k 5 PX 5")
    raw.send(f"CLIENT PAUSE {pause_ms} WRITE", "DEBUG RELOAD", "INCR k", wait_ms=300)
    assert one.call("GET", "k") == two.call("GET", "k") == b"1"


@pytest.mark.parametrize(("transaction", "full_syncs"), [("INCR k,{}", 1), ("{},INCR k", 1), ("{},PING", 0)])
def test_writes_in_a_transaction_that_demotes_the_node_force_a_full_sync(
    transaction: str, full_syncs: int
) -> None:
    cluster, one, two = pair()
    two.call("REPLICAOF", "NO", "ONE")
    Raw(cluster, one).send("MULTI", *transaction.format(f"REPLICAOF {two.host} 7000").split(","), "EXEC")
    cluster.until(lambda: caught_up(one, two), 20_000)
    assert (keys(one.node), two.node.server.primary_side.full_syncs) == ({b"before"}, full_syncs)


def test_postponed_requests_do_not_run_inside_the_transaction_that_aborts_a_failover() -> None:
    cluster, one, _ = pair()
    waiting, aborting = Raw(cluster, one), Raw(cluster, one)
    one.call("DEBUG", "PAUSE-CRON", "1")
    waiting.send("FAILOVER", "SET k 1")
    assert aborting.send("MULTI", "FAILOVER ABORT", "EXISTS k", "EXEC").endswith(b"+OK\r\n:0\r\n")
    assert waiting.take(20) == b"+OK\r\n"


@pytest.fixture
def slow_scripts(monkeypatch: pytest.MonkeyPatch) -> None:
    """Makes code appear slow, and lets simulated time pass after each time slice of a script."""
    readings = count(step=100_000)
    monkeypatch.setattr(SimWorld, "stopwatch_ns", lambda _: next(readings))
    monkeypatch.setattr(
        NodeEngineHost, "soon", lambda host, call: host._world.call_at(host._world.now_ms() + 200, call)
    )


@pytest.mark.usefixtures("slow_scripts")
def test_a_manual_failover_waits_for_the_writes_of_a_running_script() -> None:
    cluster = formed_cluster(2, primaries=1, seed=7)
    one, two = cluster.hosts
    cluster.until(lambda: two.node.server.replica_side.link_up, 20_000)
    writer = cluster.client(one.host)
    writer.send("EVAL", "for i = 1, 500 do redis.call('INCR', KEYS[1]) end return 1", "1", "k")
    cluster.until(lambda: one.node.server.scripting.is_suspended, 1000)
    assert two.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.until(lambda: one.node.server.replica_side.link_up, 20_000)
    assert (writer.reply(), two.call("GET", "k")) == (1, b"500")


@pytest.mark.usefixtures("slow_scripts")
def test_a_full_sync_does_not_replace_the_data_under_a_running_script(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    cluster, (one, two) = standalone(2)
    fsyncs: list = []
    monkeypatch.setattr(SimAppendFile, "sync_soon", lambda _, done: fsyncs.append(done))
    two.call("SET", "k", "old")
    two.call("REPLICAOF", one.host, "7000")
    cluster.until(lambda: bool(fsyncs), 20_000)
    reader = cluster.client(two.host)
    reader.send("EVAL", "for i = 1, 500 do redis.call('PING') end return redis.call('GET', 'k')", "0")
    cluster.until(lambda: two.node.server.scripting.is_suspended, 1000)
    fsyncs[0]("")
    cluster.until(
        lambda: two.node.server.replica_side.link_up and not two.node.server.scripting.running, 20_000
    )
    assert (reader.reply(), two.call("GET", "k")) == (b"old", None)


@pytest.mark.parametrize("side", ["primary", "replica"])
def test_dbfilename_can_change_during_a_full_sync(side: str, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, (one, two) = standalone(2, repl_diskless_sync="no", dbfilename="old.rdb")
    node = one.node if side == "primary" else two.node
    node.persistence.rdb.save()
    node.options.dbfilename = "new.rdb"
    one.call("SET", "k", "1")
    log = Log.__call__

    def change_midway(self, level: str, text: str) -> None:
        if self is node.log and ("saving started" in text or "Loading DB in memory" in text):
            node.options.dbfilename = "old.rdb"
        log(self, level, text)

    monkeypatch.setattr(Log, "__call__", change_midway)
    start_replica(cluster, two, one)
    assert keys(two.node) == {b"k"}


@needs_patching
@pytest.mark.parametrize(
    ("request_text", "method", "left"),
    [("MSET a 1 b 2", "put", {b"before", b"a"}), ("FLUSHALL", "detach_all", {b"before"})],
)
def test_copies_are_rebuilt_if_a_partial_write_cannot_be_propagated(
    monkeypatch, request_text, method, left
) -> None:
    cluster, one, two = pair(appendonly="yes")
    assert one.call("COPY", "before", "before", "DB", "1") == 1  # FLUSHALL skips unused databases.
    cluster.until(lambda: caught_up(one, two), 20_000)
    fail_once(monkeypatch, Keyspace, method, skipped=1)
    fail_once(monkeypatch, failed_calls, "replacement_command")
    assert one.call(*request_text.split()).startswith(b"UNCERTAIN out of memory")
    cluster.until(
        lambda: caught_up(one, two) and one.node.persistence.aof.folder.manifest.base_sequence == 2, 20_000
    )
    restart(one)
    assert keys(one.node) == keys(two.node) == left
