"""Tests what a node offers `starling archive`, and that the archiver counts as no replica."""

from dataclasses import replace

import pytest

from starling.protocol.archiving import NodeState
from tests.cluster.node.endpoints import Raw, encoded
from tests.cluster.node.replication.pairs import caught_up, start_replica
from tests.cluster.node.replication.shard import KEY, Shard
from tests.cluster.node.replication.unsharded import running
from tests.cluster.node.simulated import formed_cluster, info_fields, is_error, standalone


class Archiver(Raw):
    def __init__(self, cluster, host, position="? -1"):
        super().__init__(cluster, host)
        assert self.send("REPLCONF capa psync2", "REPLCONF archive-stream prod") == b"+OK\r\n" * 2
        self.answer, _, self.data = self.send(f"PSYNC {position}").partition(b"\r\n")
        if self.answer.startswith(b"+CONTINUE"):
            self.id, offset = self.answer.decode().split()[1:]
            self.start = int(offset)


def point(host, lag_ms=0):
    return NodeState.decode(host.call("REPLCONF", "archive-point", str(lag_ms)))


@pytest.mark.slow
def test_a_primary_without_a_majority_offers_no_current_data():
    cluster = formed_cluster(3, primaries=3, cluster_node_timeout="1000")
    first, *others = cluster.hosts
    assert point(first).is_primary
    for each in others:
        each.crash()
    cluster.until(lambda: not first.core.is_ok, 5000)
    cluster.run(2000)
    assert not point(first).is_primary


def test_the_stream_starts_without_a_snapshot_and_reaches_each_point():
    cluster, (host,) = standalone(1)
    host.call("SET", "before", "1")
    archiver = Archiver(cluster, host)
    Raw(cluster, host).send("SELECT 2", "MULTI", "SET a 1", "SET b 2", "EXEC")
    state, stream = point(host), archiver.take()
    assert encoded("SELECT 2", "MULTI", "SET a 1", "SET b 2", "EXEC") in stream
    assert (state.database, state.data_offset) == (2, archiver.start + stream.index(b"EXEC\r\n") + 6)
    assert replace(state, clock_ms=0, database=-1, data_offset=-1) == NodeState(
        True,
        archiver.id,
        archiver.start + len(stream),
        keys=3,
        slots=[[0, 16383]],
        archives=["prod"],
        spread="none",
    )
    assert info_fields(host.call("INFO"))["sync_full"] == "0"


@pytest.mark.parametrize("appendonly", ["no", "yes"])
def test_a_stream_that_has_left_the_backlog_continues_only_from_the_aof(appendonly):
    cluster, (host,) = standalone(1, appendonly=appendonly, repl_backlog_size="16384")
    first = Archiver(cluster, host)
    for number in range(20):
        host.call("SET", str(number), "x" * 10_000)
    stream = first.take(200)
    second = Archiver(cluster, host, f"{first.id} {first.start + 1}")
    if appendonly == "yes":
        assert (second.answer, second.take(500)) == (first.answer, stream)
    else:
        assert second.answer.startswith(b"-NOCONTINUE ")
        assert second.send("PSYNC ? -1").startswith(b"+CONTINUE ")


def test_the_stream_continues_on_a_successor_and_selects_its_database():
    cluster = running()
    old, new = cluster.primary, cluster.replica
    first = Archiver(cluster, old)
    assert Archiver(cluster, new).answer.startswith(b"-NOMASTERLINK")
    assert (point(new).is_primary, point(new).slots) == (False, [])
    Raw(cluster, old).send("SELECT 3", "SET a 1")
    assert new.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.until(lambda: first.is_closed and cluster.owner() is new, 5000)
    cluster.settle()
    state = point(new)
    assert (state.is_primary, state.earlier_id, state.slots) == (True, first.id, [[0, 16383]])
    assert state.cluster_id == point(old).cluster_id != ""
    offset = min(first.start + len(first.data), state.earlier_offset)
    second = Archiver(cluster, new, f"{first.id} {offset + 1}")
    assert (second.id, second.start) == (state.replication_id, offset)
    Raw(cluster, new).send("SELECT 3", "SET b 1")
    assert encoded("SELECT 3", "SET b 1") in second.take()


def test_a_replicas_snapshot_has_the_offset_and_database_of_the_stream():
    cluster, (one, two) = standalone(2, repl_diskless_sync_delay="0")
    start_replica(cluster, two, one)
    Raw(cluster, one).send("SELECT 5", "SET a 1")
    cluster.until(lambda: caught_up(one, two), 1000)
    state = point(one)
    data = Raw(cluster, two).send("REPLCONF rdb-only 1 capa eof", "PSYNC ? -1", wait_ms=500)
    assert f"+FULLRESYNC {state.replication_id} {state.offset}\r\n".encode() in data
    assert b"repl-stream-db\xc0\x05" in data or b"repl-stream-db\x015" in data
    assert info_fields(two.call("INFO"))["connected_slaves"] == "0"


def test_a_point_lists_open_slots():
    cluster = Shard()
    source, target = cluster.hosts[:2]
    source_id, target_id = point(source).node_id, point(target).node_id
    cluster.write()
    assert target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", source_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", "0", "MIGRATING", target_id) == b"OK"
    source.node.server.slot_state.in_doubt.add(0, [(0, KEY.encode()), (0, b"{06S}\xff")])
    assert (point(source).migrating, point(source).in_doubt) == ({"0": target_id}, ["{06S}\xff"])
    assert point(target).importing == {"0": source_id}


def test_an_archiver_counts_as_no_replica():
    cluster, (host,) = standalone(1)
    archiver = Archiver(cluster, host)
    archiver.send("REPLCONF ACK 0 FACK 0")
    assert host.call("WAIT", "1", "10") == 0
    assert host.call("WAITAOF", "0", "1", "10") == [0, 0]
    assert host.call("ROLE")[2] == []
    assert info_fields(host.call("INFO"))["connected_slaves"] == "0"
    assert is_error(host.call("FAILOVER"), b"ERR FAILOVER requires connected replicas")
    host.call("SET", "a", "1")
    host.call("CONFIG", "SET", "min-replicas-to-write", "1")
    assert is_error(host.call("SET", "a", "2"), b"NOREPLICAS")
    cluster.send(host.host, "SHUTDOWN", "NOSAVE")
    cluster.until(lambda: not host.world.alive, 500)
    assert encoded("SET a 1") in archiver.data


@pytest.mark.parametrize("acks", ["0", "1"])
def test_an_archiver_acknowledges_no_write_of_a_shard(acks):
    cluster = Shard(cluster_write_acks=acks, cluster_write_acks_timeout_ms="200")
    archiver = Archiver(cluster, cluster.primary)
    cluster.write()
    cluster.replica.crash()
    archiver.send("REPLCONF ACK 0")
    assert cluster.primary.call("WAIT", "1", "10") == 0
    assert isinstance(cluster.primary.call("RPUSH", KEY, "x"), int) == (acks == "0")


def test_messages_enter_the_stream_only_while_a_replica_may_want_them():
    cluster, (one, two) = standalone(2, repl_backlog_ttl="2", repl_diskless_sync_delay="0")
    archiver = Archiver(cluster, one)

    def streams_messages():
        one.call("PUBLISH", "channel", "message")
        return b"PUBLISH" in archiver.take()

    assert not streams_messages()
    start_replica(cluster, two, one)
    assert streams_messages()
    two.call("REPLICAOF", "NO", "ONE")
    assert streams_messages()
    cluster.run(2500)
    assert not streams_messages()
    archiver.close()
    cluster.run(1000)
    assert point(one).replication_id == archiver.id
    cluster.run(1500)
    assert info_fields(one.call("INFO"))["repl_backlog_active"] == "0"


@pytest.mark.parametrize("request_", ["REPLICAOF 10.0.0.9 7000", "DEBUG CHANGE-REPL-ID"])
def test_an_archiver_is_disconnected_when_its_stream_ends(request_):
    cluster, (host,) = standalone(1, enable_debug_command="yes")
    archiver = Archiver(cluster, host)
    assert host.call(*request_.split()) == b"OK"
    cluster.until(lambda: archiver.is_closed, 200)


def test_a_rewrite_keeps_the_aof_that_an_absent_archiver_needs():
    cluster = Shard(appendonly="yes", repl_backlog_size="16384")
    host = cluster.primary
    first = Archiver(cluster, host)
    point(host)
    first.close()
    for _ in range(20):
        host.call("SET", KEY, "x" * 10_000)
    host.call("BGREWRITEAOF")
    cluster.run(6000)
    second = Archiver(cluster, host, f"{first.id} {first.start + 1}")
    assert second.answer == first.answer
    assert second.take(500).count(b"x" * 10_000) == 20


def test_bad_requests_are_refused():
    cluster, (host,) = standalone(1)
    for argv in (("archive-point", "x"), ("archive-point", "-2"), ("archive-stream", "")):
        assert is_error(host.call("REPLCONF", *argv), b"ERR")
    assert b"*1\r\n-ERR" in Raw(cluster, host).send("MULTI", "REPLCONF archive-point 0", "EXEC")
    assert Archiver(cluster, host, "? x").answer.startswith(b"-ERR")
    archiver = Archiver(cluster, host, "unknown 1")
    assert archiver.answer.startswith(b"-NOCONTINUE")
    assert archiver.send("SYNC").startswith(b"-ERR")
    assert point(host).archives == []
