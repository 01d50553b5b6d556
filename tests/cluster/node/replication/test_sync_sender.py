"""Tests diskless and disk-based full syncs on the primary, and how much of a snapshot is buffered."""

from __future__ import annotations

import pytest

from starling.cluster.node.replication.sync_sender import UNSENT_BYTES_PAUSE
from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.resp.primitives import encode_command
from starling.tools.sim.nodes.network import SimLink
from tests.cluster.node.replication.pairs import caught_up, keys, start_replica
from tests.cluster.node.replication.shard import Shard
from tests.cluster.node.simulated import logged, standalone
from tests.cluster.node.single import SingleNode
from tests.support.rdb_files import decode_file

BIG = 12 << 20
FULLRESYNC = b"+FULLRESYNC "


@pytest.mark.parametrize("diskless", ["yes", "no"])
def test_a_replica_receives_all_data_with_or_without_diskless_sync(diskless: str) -> None:
    cluster, (one, two) = standalone(2, repl_diskless_sync=diskless)
    for number in range(20):
        one.call("RPUSH", f"list{number}", "a", "b")
    start_replica(cluster, two, one)
    one.call("SET", "later", "1")
    cluster.until(lambda: caught_up(one, two), 5000)
    assert keys(two.node) == keys(one.node)
    assert len(keys(one.node)) == 21
    assert logged(one, "Starting BGSAVE for SYNC with target: disk") == (diskless == "no")
    assert logged(one, "Starting BGSAVE for SYNC with target: replicas sockets") == (diskless == "yes")
    assert one.node.server.primary_side.full_syncs == 1


def test_a_disk_based_sync_completes_if_bgsave_is_requested_meanwhile() -> None:
    cluster, (one, two) = standalone(2, repl_diskless_sync="no")
    one.call("SET", "k", "v")
    two.call("REPLICAOF", one.host, "7000")
    cluster.until(lambda: logged(one, "asks for synchronization") == 1, 5000)
    one.call("BGSAVE")
    cluster.until(lambda: two.node.server.replica_side.link_up, 20_000)
    assert keys(two.node) == {b"k"}


def full_sync_bytes(single: SingleNode, *, eof: bool) -> bytes:
    """Sends PSYNC like a replica, and returns all bytes that the primary sends back."""
    raw = single.connect()
    single.connect().send(b"SET k v\r\n")
    capabilities = b"REPLCONF capa eof capa psync2\r\n" if eof else b"REPLCONF listening-port 1\r\n"
    got = raw.send(capabilities + b"PSYNC ? -1\r\n", 50)
    return got + raw.take(200)


def test_a_replica_without_eof_support_gets_the_file_with_its_length(single: SingleNode) -> None:
    got = full_sync_bytes(single, eof=False)
    saved = single.disk.contents["dump.rdb"]
    payload = got[got.index(FULLRESYNC) :].partition(b"\r\n")[2]
    assert payload.startswith(b"$%d\r\n%b" % (len(saved), saved))
    assert [part.key for part in decode_file(saved) if isinstance(part, KeyRecord)] == [b"k"]


def test_sending_the_file_pauses_while_the_replica_does_not_read(monkeypatch: pytest.MonkeyPatch) -> None:
    single = SingleNode(repl_diskless_sync="no", rdbcompression="no")
    single.connect().send(encode_command([b"SET", b"k", bytes(BIG)]), 5000)
    taken = 0
    # A connection looks up its link's unsent_bytes() only once.
    monkeypatch.setattr(SimLink, "unsent_bytes", lambda _self: _written(single) - taken)
    raw = single.connect()
    single.simulation.run_for(1)
    raw.send(b"PSYNC ? -1\r\n", 1000)
    assert UNSENT_BYTES_PAUSE < _written(single) < BIG
    taken = BIG
    single.simulation.run_for(20_000)
    assert _written(single) > BIG


def _written(single: SingleNode) -> int:
    return single.node.clients.traffic.bytes_written


def test_a_member_whose_disk_has_failed_syncs_without_it() -> None:
    cluster = Shard(repl_diskless_sync="no")
    cluster.write()
    cluster.primary.disk.fault = "full"
    cluster.primary.call("CONFIG", "SET", "save", "3600 1")
    cluster.primary.call("BGSAVE")
    cluster.replica.node.server.replica_side.link.wants_full_sync = True
    cluster.until(lambda: cluster.primary.node.server.health.is_sick, 5000)
    cluster.replica.call("CLIENT", "KILL", "TYPE", "master")
    cluster.until(lambda: logged(cluster.replica, "Finished with success") == 2, 5000)
