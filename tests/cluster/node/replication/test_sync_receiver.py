from __future__ import annotations

import weakref
from collections.abc import Generator
from itertools import count

import pytest

from starling.cluster.node.persistence.loading import SLICE_NS
from starling.cluster.node.replication import sync_receiver
from starling.cluster.store.keyspace import Keyspace
from starling.cluster.store.lazy_free import STEP_ELEMENTS
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.module_data import module_id
from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.endpoints import FakeServer
from tests.cluster.node.replication.pairs import keys
from tests.cluster.node.single import SingleNode
from tests.support.rdb_files import DatabaseRecord, encode_file

HISTORY = b"a" * 40
OTHER = b"b" * 40


def rdb(**values: str) -> bytes:
    keys = [KeyRecord(0, key.encode(), value.encode()) for key, value in values.items()]
    return b"".join(encode_file([DatabaseRecord(0, len(keys), 0, keys)], {}))


NEW = rdb(new="copy")


class Primary(FakeServer):
    """A scripted primary. It answers the handshake, and the test sends everything else with send()."""

    def __init__(self, single: SingleNode) -> None:
        self.psync_ids: list[bytes] = []
        super().__init__(single, "10.0.0.66")
        single.connect().send(b"REPLICAOF 10.0.0.66 6379\r\n", 20)

    def received(self, data: bytes) -> None:
        if data.startswith(b"*1\r\n$4\r\nPING"):
            self.send(b"+PONG\r\n", 0)
        elif b"listening-port" in data:
            self.send(b"+OK\r\n+OK\r\n", 0)
        elif b"PSYNC" in data:
            self.psync_ids.append(data.split(b"\r\n")[4])

    def send(self, data: bytes, wait_ms: int = 30) -> None:
        self.link.write(data)
        if wait_ms:
            self._simulation.run_for(wait_ms)

    def hang_up(self) -> None:
        self.link.abort()
        self._simulation.run_for(30)


def syncing(load: str = "disabled", **settings: str) -> tuple[SingleNode, Primary]:
    """Returns a node that has one key and is waiting for the reply to its PSYNC, and its scripted primary."""
    single = SingleNode(repl_diskless_load=load, **settings)
    single.connect().send(b"SET old 1\r\n")
    return single, Primary(single)


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
@pytest.mark.parametrize("by_length", [True, False])
def test_a_complete_snapshot_replaces_the_old_data(load: str, by_length: bool) -> None:
    single, primary = syncing(load)
    primary.send(b"+FULLRESYNC %b 100\r\n" % HISTORY)
    primary.send(b"$%d\r\n" % len(NEW) if by_length else b"$EOF:%b\r\n" % OTHER)
    for start in range(0, len(NEW) - 1, 10):
        primary.send(NEW[start : min(start + 10, len(NEW) - 1)], 2)
    assert keys(single.node) == {b"old"}
    primary.send(NEW[-1:] + (b"" if by_length else OTHER) + encode_command([b"SET", b"later", b"x"]))
    assert keys(single.node) == {b"new", b"later"}
    assert single.node.replication.id == HISTORY.decode()
    assert single.node.replication.offset == 100 + len(encode_command([b"SET", b"later", b"x"]))
    assert single.node.server.replica_side.link_up
    assert ("dump.rdb" in single.disk.contents) == (load != "swapdb")
    assert not [name for name in single.disk.contents if name.startswith("temp-")]


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
def test_a_link_that_breaks_during_a_full_sync_keeps_the_old_data(load: str) -> None:
    single, primary = syncing(load)
    own = single.node.replication.id
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW[:-5])
    primary.hang_up()
    assert keys(single.node) == {b"old"}
    assert single.node.replication.id == own
    assert not single.node.server.loading
    assert not single.disk.contents
    single.simulation.run_for(1100)
    assert len(primary.psync_ids) == 2


@pytest.mark.parametrize("breaks", [True, False])
def test_a_partly_loaded_snapshot_is_freed(breaks: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    made: list[Keyspace] = []
    _, primary = syncing("swapdb")
    loader = sync_receiver.dump.Loader

    def recording_loader(databases, *args, **options):
        made.extend(databases)
        return loader(databases, *args, **options)

    monkeypatch.setattr(sync_receiver.dump, "Loader", recording_loader)
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW[:-9])
    assert sum(map(len, made)) == 1
    if breaks:
        primary.hang_up()
    else:
        primary.send(b"\xff" + bytes(range(1, 9)))
    assert sum(map(len, made)) == 0


def test_old_data_is_freed_lazily_even_if_the_sync_is_abandoned(single: SingleNode) -> None:
    single.restart_slow(1_000_000)
    database = single.node.server.databases[0]
    for number in range(20 * STEP_ELEMENTS):
        database.put(b"{tag}%d" % number, b"v")
    (slot,) = filter(None, database.slots)
    snapshot = sync_receiver.FileReceiver(single.node, lambda _aux, _error: None)
    work = snapshot._work([database.detach_all()])
    next(work)
    assert isinstance(work, Generator)
    work.close()
    assert 19 * STEP_ELEMENTS <= len(slot) < 20 * STEP_ELEMENTS
    single.simulation.run_for(3)
    assert 0 < len(slot) < 19 * STEP_ELEMENTS
    single.simulation.run_for(1000)
    assert not len(slot)


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
def test_a_wrong_checksum_is_accepted_without_rdbchecksum(load: str) -> None:
    single, primary = syncing(load, rdbchecksum="no")
    snapshot = NEW[:-1] + bytes([NEW[-1] ^ 1])
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(snapshot)) + snapshot)
    assert keys(single.node) == {b"new"}


@pytest.mark.parametrize("load", ["disabled", "on-empty-db", "swapdb"])
@pytest.mark.parametrize("bad", [NEW[:-1] + b"\0", b"garbage", NEW[:20] + b"\x00" + NEW[21:]])
def test_an_invalid_snapshot_keeps_the_old_data(load: str, bad: bytes) -> None:
    single, primary = syncing(load)
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(bad)) + bad)
    assert keys(single.node) == {b"old"}
    assert single.logged("Failed trying to load the MASTER synchronization DB")
    assert not single.disk.contents
    assert not single.node.replication.data.state.is_discarded


def test_a_snapshot_that_fails_to_load_forces_another_full_sync() -> None:
    single, primary = syncing()
    bad = bytearray(rdb(key="value"))
    bad[9:9] = b"\xf7"
    bad[-8:] = bytes(8)
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(bad)) + bad)
    assert keys(single.node) == set()
    replication = single.node.replication
    assert replication.data.state.is_discarded
    assert replication.offset == 0
    fresh_id = replication.id.encode()
    single.simulation.run_for(1100)
    assert primary.psync_ids[-1] == fresh_id != HISTORY
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW)
    assert keys(single.node) == {b"new"}
    assert not replication.data.state.is_discarded


def test_an_empty_node_may_load_from_the_socket() -> None:
    single = SingleNode(repl_diskless_load="on-empty-db")
    primary = Primary(single)
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW[:-3])
    assert single.node.server.loading
    assert single.connect().send(b"GET new\r\n").startswith(b"-LOADING")
    assert single.logged("to parser")
    primary.send(NEW[-3:])
    assert keys(single.node) == {b"new"}
    assert not single.disk.contents


def test_swapdb_serves_old_data_while_loading_the_same_history() -> None:
    single, primary = syncing("swapdb")
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW)
    primary.hang_up()
    single.simulation.run_for(1100)
    later = rdb(new="2", more="3")
    primary.send(b"+FULLRESYNC %b 900\r\n$%d\r\n" % (HISTORY, len(later)) + later[:-5])
    raw = single.connect()
    assert raw.send(b"GET new\r\n") == b"$4\r\ncopy\r\n"
    assert b"async_loading:1" in raw.send(b"INFO persistence\r\n")
    assert raw.send(b"REPLICAOF NO ONE\r\n").startswith(b"-LOADING")
    primary.send(later[-5:])
    assert raw.send(b"GET new\r\n") == b"$1\r\n2\r\n"


@pytest.mark.parametrize("cut", [0.3, 0.9, -1])
def test_the_last_bytes_may_arrive_between_two_loading_slices(cut: float) -> None:
    values = {f"key:{number}": "value" for number in range(500)}
    snapshot = rdb(**values)
    single = SingleNode(repl_diskless_load="swapdb")
    single.world.kill()
    single.stopwatch_ns = count(step=SLICE_NS + 1).__next__  # Each step takes a whole slice.
    single.start()
    primary = Primary(single)
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(snapshot)))
    at = int(cut * len(snapshot)) if cut > 0 else len(snapshot) - 1
    primary.send(snapshot[:at], 0)
    primary.send(snapshot[at:])
    assert len(keys(single.node)) == len(values)
    assert single.node.server.replica_side.link_up
    assert not single.logged("Failed trying to load")


def test_rdb_del_sync_files_removes_the_received_file() -> None:
    single, primary = syncing(rdb_del_sync_files="yes")
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW)
    assert keys(single.node) == {b"new"}
    assert not single.disk.contents


def test_a_replica_restarted_from_its_rdb_file_resyncs_partially() -> None:
    single, primary = syncing(save="1000 1")
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW)
    single.connect().send(b"SAVE\r\n")
    single.restart(replicaof="10.0.0.66 6379")
    single.simulation.run_for(50)
    assert primary.psync_ids[-1] == HISTORY
    primary.send(b"+CONTINUE\r\n" + encode_command([b"SET", b"later", b"x"]))
    assert keys(single.node) == {b"new", b"later"}


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_a_replica_keeps_its_data_and_backs_off_if_a_key_is_unsupported(load: str) -> None:
    vectors = b"REDIS0014\x07\x03odd\x81%b\x00\xff" % module_id(b"vectorset", 0).to_bytes(8) + bytes(8)
    single, primary = syncing(load)
    for attempts, delay_ms in enumerate((5000, 10_000, 20_000), 1):
        primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(vectors)) + vectors)
        assert keys(single.node) == {b"old"}
        assert not single.disk.contents
        assert "key 'odd' in DB 0 has type vectorset" in single.node.server.replica_side.link.sync_error
        single.simulation.run_for(delay_ms - 200)
        assert len(primary.psync_ids) == attempts
        single.simulation.run_for(300)
        assert len(primary.psync_ids) == attempts + 1
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW)
    assert keys(single.node) == {b"new"}
    assert not single.node.server.replica_side.link.sync_error


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
@pytest.mark.parametrize("breaks", [True, False])
def test_the_receiver_and_its_buffers_are_freed_after_a_full_sync(load, breaks, monkeypatch):
    made, begin = weakref.WeakSet(), sync_receiver.begin

    def recording_begin(*args, **options):
        made.add(receiver := begin(*args, **options))
        return receiver

    monkeypatch.setattr(sync_receiver, "begin", recording_begin)
    _, primary = syncing(load)
    primary.send(b"+FULLRESYNC %b 100\r\n$%d\r\n" % (HISTORY, len(NEW)) + NEW[:-9])
    assert len(made) == 1
    if breaks:
        primary.hang_up()
    else:
        primary.send(NEW[-9:])
    assert not made
