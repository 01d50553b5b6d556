from __future__ import annotations

from collections.abc import Callable, Iterable

import pytest

from starling.protocol.aof_manifest import parse_manifest
from starling.protocol.resp.primitives import encode_command
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.world import SimAppendFile, SimWorld
from tests.cluster.node.simulated import standalone
from tests.cluster.node.single import SingleNode

MANIFEST = "appendonlydir/appendonly.aof.manifest"


def filled(**settings: str) -> SingleNode:
    single = SingleNode(**({"appendonly": "yes"} | settings))
    single.connect().send(b"SET a 1\r\nRPUSH l 1 2 3\r\n")
    return single


def restarted(single: SingleNode) -> bytes:
    single.restart()
    return single.connect().send(b"MGET a b\r\nLLEN l\r\n")


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_a_rewrite_leaves_one_base_and_one_increment(preamble: str) -> None:
    single = filled(aof_use_rdb_preamble=preamble)
    raw = single.connect()
    assert raw.send(b"BGREWRITEAOF\r\nSET b 2\r\n", wait_ms=200) == (
        b"+Background append only file rewriting started\r\n+OK\r\n"
    )
    manifest = parse_manifest(single.disk.contents[MANIFEST])
    suffix = "rdb" if preamble == "yes" else "aof"
    assert [each.name for each in manifest.files] == [
        f"appendonly.aof.2.base.{suffix}",
        "appendonly.aof.2.incr.aof",
    ]
    assert manifest.history == []
    folder = {
        name for name in single.disk.contents if name.startswith("appendonlydir/") and ".synced" not in name
    }
    assert folder == {MANIFEST, *(f"appendonlydir/{each.name}" for each in manifest.files)}
    assert b"$1\r\nb\r\n" in single.disk.contents["appendonlydir/appendonly.aof.2.incr.aof"]
    assert restarted(single) == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n:3\r\n"
    assert single.node.engine_host.info_fields("persistence")["aof_base_size"]


def test_a_crash_during_a_rewrite_loses_nothing() -> None:
    single = filled()
    single.connect().send(b"BGREWRITEAOF\r\nSET b 2\r\n", wait_ms=1)
    assert restarted(single) == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n:3\r\n"


def test_a_rewrite_and_a_bgsave_never_run_at_the_same_time() -> None:
    raw = filled().connect()
    assert raw.send(b"BGREWRITEAOF\r\nBGREWRITEAOF\r\nBGSAVE\r\n").split(b"\r\n")[1:3] == [
        b"-ERR Background append only file rewriting already in progress",
        b"-ERR Another child process is active (AOF?): can't BGSAVE right now. Use BGSAVE SCHEDULE in order "
        b"to schedule a BGSAVE whenever possible.",
    ]
    assert raw.send(b"BGSAVE\r\nBGREWRITEAOF\r\n", wait_ms=500).endswith(
        b"+Background append only file rewriting scheduled\r\n"
    )
    assert raw.send(b"INFO persistence\r\n").count(b"aof_rewrites:2\r\n") == 1


def test_aof_growth_triggers_an_automatic_rewrite() -> None:
    single = filled(auto_aof_rewrite_min_size="2kb", auto_aof_rewrite_percentage="100")
    raw = single.connect()
    for _ in range(200):
        raw.send(b"SET a 1\r\n", wait_ms=5)
    single.simulation.run_for(500)
    assert single.logged("Starting automatic rewriting of AOF on ")
    assert single.node.persistence.aof.size_bytes < 2048


def test_a_failed_rewrite_is_reported_and_loses_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    single = filled()
    raw = single.connect()

    def fail(*_: object) -> None:
        raise OSError(12, "Cannot allocate memory")

    with monkeypatch.context() as patch:
        patch.setattr(SimWorld, "fork_save", fail)
        for _ in range(3):
            assert raw.send(b"BGREWRITEAOF\r\n").startswith(b"-ERR Can't execute an AOF background rewriting")
    fields = single.node.engine_host.info_fields("persistence")
    assert fields["aof_last_bgrewrite_status"] == "err"
    assert fields["aof_rewrites_consecutive_failures"] == 0
    assert fields["aof_rewrites"] == 3
    assert single.logged("will retry in 1 minutes")
    raw.send(b"SET b 2\r\n")
    assert restarted(single) == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n:3\r\n"


def test_bgrewriteaof_works_while_the_aof_is_disabled() -> None:
    single = filled(appendonly="no")
    single.connect().send(b"BGREWRITEAOF\r\n", wait_ms=200)
    assert parse_manifest(single.disk.contents[MANIFEST]).increments == []
    single.restart(appendonly="yes")
    assert single.connect().send(b"LLEN l\r\n") == b":3\r\n"


def test_shutdown_is_refused_until_the_first_base_is_written() -> None:
    single = filled(appendonly="no")
    single.node.options.set("appendonly", ["yes"])
    single.node.engine_host.option_changed("appendonly")
    assert single.node.shutdown(save=False, now=True, force=False) == "Writing initial AOF, can't exit."
    assert single.node.shutdown(save=False, now=True, force=True) is None


def test_replacing_the_dataset_rewrites_the_aof() -> None:
    single = filled()
    single.node.server.databases[0].clear()
    single.node.data_replaced()
    single.simulation.run_for(200)
    single.connect().send(b"SET b 2\r\n")
    assert restarted(single) == b"*2\r\n$-1\r\n$1\r\n2\r\n:0\r\n"


def test_a_replicas_aof_contains_the_full_sync_and_the_stream() -> None:
    cluster, (one, two) = standalone(2, seed=3, appendonly="yes")
    two.call("SET", "own", "1")
    one.call("SET", "copied", "1")
    assert two.call("REPLICAOF", one.host, str(PORT)) == b"OK"
    cluster.until(
        lambda: two.node.server.replica_side.link_up and not two.node.persistence.aof_rewriter.is_running,
        20_000,
    )
    client = cluster.client(one.host)
    for args in (("MULTI",), ("SET", "a", "1"), ("SET", "b", "2"), ("EXEC",)):
        client.call(*args)
    assert one.call("WAIT", "1", "5000") == 1
    cluster.simulation.run_for(500)
    two.crash()
    one.crash()
    two.start()
    assert [two.call("GET", key) for key in ("own", "copied", "a", "b")] == [None, b"1", b"1", b"2"]
    name = two.node.persistence.aof.folder.manifest.increments[-1].name
    written = two.disk.contents[f"appendonlydir/{name}"]
    assert written.count(encode_command([b"MULTI"])) == written.count(encode_command([b"EXEC"])) == 1


def disk_full(*_: object, **__: object) -> None:
    raise OSError(28, "No space left on device")


class Child:
    """A fake rewrite child that runs until the test calls end()."""

    pid = 2

    def __init__(self, world: SimWorld, name: str, data: bytes, done: Callable[[str], None]) -> None:
        self._files = world.files
        self._name = name
        self._data = data
        self._done = done

    def end(self, failure: str = "") -> None:
        if not failure:
            self._files.write_atomically(self._name, self._data)
        self._done(failure)

    def kill(self) -> None:
        """Does nothing, because the rewriter does not wait for a killed child."""


def fake_children(monkeypatch: pytest.MonkeyPatch) -> list[Child]:
    """Makes AOF rewrites start fake child processes, which run until the test ends them. Returns the list to
    which each one is added.
    """
    children: list[Child] = []

    def fork_save(
        world: SimWorld,
        name: str,
        produce: Callable[[], Iterable[bytes]],
        done: Callable[[str], None],
        _: object,
    ) -> Child:
        children.append(Child(world, name, b"".join(produce()), done))
        return children[-1]

    monkeypatch.setattr(SimWorld, "fork_save", fork_save)
    return children


@pytest.mark.parametrize("end", ["success", "failure", "switched off", "no manifest"])
def test_writes_buffered_on_a_full_disk_survive_any_rewrite_outcome(
    end: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    single = filled()
    raw = single.connect()
    children = fake_children(monkeypatch)
    old = single.node.persistence.aof.folder.manifest.increments[-1].name
    with monkeypatch.context() as full:
        full.setattr(SimAppendFile, "write", disk_full)
        assert raw.send(b"RPUSH l 4\r\nSELECT 1\r\nSET c 1\r\nSELECT 0\r\n").startswith(b":4\r\n")
        assert raw.send(b"BGREWRITEAOF\r\n") == b"+Background append only file rewriting started\r\n"
        assert raw.send(b"SET a refused\r\n").startswith(b"-MISCONF Errors writing to the AOF file")
    single.node.engine.propagate(1, [b"SET", b"c", b"2"])
    if end == "switched off":
        single.node.persistence.aof_rewriter.switch_off()
    else:
        with monkeypatch.context() as full:
            if end == "no manifest":
                full.setattr(single.node.persistence.aof.folder, "write_rewritten", disk_full)
            children[0].end("failed" if end == "failure" else "")
            single.simulation.run_for(2000)
        assert single.logged("AOF write error looks solved")
        assert (single.node.persistence.aof.folder.manifest.increments[-1].name == old) == (end != "success")
        assert raw.send(b"RPUSH l 5\r\n") == b":5\r\n"
    assert restarted(single).endswith(b":4\r\n" if end == "switched off" else b":5\r\n")
    assert single.connect().send(b"SELECT 1\r\nGET c\r\n") == b"+OK\r\n$1\r\n2\r\n"


def test_no_write_is_duplicated_when_the_first_base_needs_two_attempts(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    single = filled(appendonly="no")
    raw = single.connect()
    children = fake_children(monkeypatch)
    raw.send(b"CONFIG SET appendonly yes\r\n")
    with monkeypatch.context() as full:
        full.setattr(SimAppendFile, "write", disk_full)
        assert raw.send(b"RPUSH l 4\r\n") == b":4\r\n"
        children[0].end("failed")
        single.simulation.run_for(200)
    children[1].end()
    raw.send(b"SET b 2\r\n")
    single.restart(appendonly="yes")
    assert single.connect().send(b"MGET a b\r\nLLEN l\r\n") == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n:4\r\n"


@pytest.mark.parametrize(("before", "after"), [("yes", b"no"), ("no", b"yes")])
def test_the_format_can_change_during_a_rewrite(before: str, after: bytes) -> None:
    single = filled(aof_use_rdb_preamble=before)
    single.connect().send(b"BGREWRITEAOF\r\nCONFIG SET aof-use-rdb-preamble %b\r\nSET b 2\r\n" % after, 500)
    assert single.logged("Background AOF rewrite finished successfully")
    assert restarted(single) == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n:3\r\n"


@pytest.mark.parametrize(("preamble", "real", "listed"), [("yes", b"rdb", b"aof"), ("no", b"aof", b"rdb")])
def test_a_manifest_with_the_wrong_base_suffix_is_repaired(preamble: str, real: bytes, listed: bytes) -> None:
    single = filled(aof_use_rdb_preamble=preamble)
    single.connect().send(b"BGREWRITEAOF\r\nSET b 2\r\n", 500)
    intact = bytes(single.disk.contents[MANIFEST])
    single.world.files.write_atomically(MANIFEST, intact.replace(b"base." + real, b"base." + listed))
    assert restarted(single) == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n:3\r\n"
    assert single.disk.contents[MANIFEST] == intact


REENABLE = b"MULTI\r\nINCR a\r\nCONFIG SET appendonly no\r\nCONFIG SET appendonly yes\r\nINCR b\r\nEXEC\r\n"


def test_enabling_the_aof_in_a_transaction_forks_after_it() -> None:
    single = filled()
    single.connect().send(REENABLE, 500)
    assert restarted(single) == b"*2\r\n$1\r\n2\r\n$1\r\n1\r\n:3\r\n"


def test_shutdown_is_refused_while_the_first_rewrite_is_scheduled() -> None:
    single = filled()
    single.connect().send(REENABLE + b"SHUTDOWN\r\n")
    assert single.logged("Writing initial AOF, can't exit.")


def test_a_failed_fsync_leads_to_one_rewrite(monkeypatch: pytest.MonkeyPatch) -> None:
    single = filled()
    with monkeypatch.context() as patch:
        patch.setattr(SimAppendFile, "sync_soon", lambda _, done: done("Input/output error"))
        single.simulation.run_for(3000)
    single.world.files.truncate("appendonlydir/appendonly.aof.1.incr.aof", 0)  # as the kernel may
    single.simulation.run_for(3000)
    assert single.node.persistence.aof_rewriter.count == 1
    assert restarted(single) == b"*2\r\n$1\r\n1\r\n$-1\r\n:3\r\n"
