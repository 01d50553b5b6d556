"""Tests replication between simulated nodes."""

from __future__ import annotations

import pytest

from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT
from starling.tools.sim.nodes.network import SimLink
from tests.cluster.node.endpoints import Raw
from tests.cluster.node.replication.pairs import caught_up, keys, start_replica
from tests.cluster.node.simulated import logged, standalone
from tests.cluster.node.single import RawClient, SingleNode

EOF_PREFIX = b"$EOF:"


def test_a_replica_receives_existing_data_and_later_writes() -> None:
    cluster, (one, two) = standalone(2)
    for number in range(20):
        one.call("RPUSH", f"list{number}", "a", "b")
    start_replica(cluster, two, one)
    assert logged(two, "MASTER <-> REPLICA sync: Finished with success") == 1
    cluster.until(lambda: logged(one, "Synchronization with replica 10.0.0.2:") == 1, 5000)
    one.call("SET", "later", "1")
    assert one.call("WAIT", "1", "5000") == 1
    assert keys(two.node) == keys(one.node)
    assert two.call("GET", "later") == b"1"
    assert isinstance(two.call("SET", "k", "v"), ErrorReply)


def test_a_write_is_sent_to_replicas_before_any_reply(monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a crash could lose an acknowledged write, and a read from a replica could miss it."""
    cluster, (one, two) = standalone(2)
    sent: list[bytes] = []
    write = SimLink.write

    def note(link: SimLink, data: bytes | bytearray) -> None:
        if link.owner.host == one.host:
            sent.append(bytes(data))
        write(link, data)

    # A connection looks up its link's write() only once.
    monkeypatch.setattr(SimLink, "write", note)
    start_replica(cluster, two, one)
    sent.clear()
    for value in ("first", "second"):
        cluster.send(one.host, "SET", "key", value)
        cluster.send(one.host, "GET", "key")
        cluster.simulation.run_for(50)
        stream = next(index for index, data in enumerate(sent) if b"SET" in data and value.encode() in data)
        replies = [index for index, data in enumerate(sent) if data == b"+OK\r\n" or data.startswith(b"$")]
        assert len(replies) == 2
        assert stream < min(replies)
        sent.clear()


def test_replies_are_sent_before_quit_closes_the_connection() -> None:
    """Replies are held back until the preceding write has been sent to the replicas. A pipelined QUIT must
    not close the connection before they go out.
    """
    cluster, (one, two) = standalone(2)
    start_replica(cluster, two, one)
    assert Raw(cluster, one).send("SET key 1", "QUIT") == b"+OK\r\n+OK\r\n"


def test_writes_are_replicated_into_the_selected_database() -> None:
    cluster, (one, two) = standalone(2)
    start_replica(cluster, two, one)
    client = cluster.client(one.host)
    client.call("SET", "zero", "0")
    client.call("SELECT", "3")
    client.call("SET", "three", "3")
    cluster.until(lambda: caught_up(one, two), 5000)
    assert set(two.node.server.databases[3].keys()) == {b"three"}


def test_a_sub_replica_continues_in_the_database_selected_by_the_stream() -> None:
    cluster, (one, two, three) = standalone(3)
    start_replica(cluster, two, one)
    client = cluster.client(one.host)
    client.call("SELECT", "3")
    client.call("SET", "before", "1")
    cluster.until(lambda: caught_up(one, two), 5000)
    start_replica(cluster, three, two)
    client.call("SET", "after", "1")
    cluster.until(lambda: caught_up(one, three), 5000)
    assert set(three.node.server.databases[3].keys()) == {b"before", b"after"}


def test_a_transaction_is_replicated() -> None:
    cluster, (one, two) = standalone(2)
    start_replica(cluster, two, one)
    client = cluster.client(one.host)
    for args in (("MULTI",), ("SET", "a", "1"), ("INCR", "a"), ("EXEC",)):
        client.call(*args)
    cluster.until(lambda: caught_up(one, two), 5000)
    assert two.call("GET", "a") == b"2"


def test_a_short_disconnect_leads_to_a_partial_resync() -> None:
    cluster, (one, two) = standalone(2)
    start_replica(cluster, two, one)
    cluster.network.cut([one.host], [two.host])
    one.call("CLIENT", "KILL", "TYPE", "replica")
    one.call("SET", "missed", "1")
    cluster.network.heal()
    cluster.until(lambda: two.call("GET", "missed") == b"1", 200_000)
    assert logged(two, "Successful partial resynchronization with master.") == 1
    assert one.node.server.primary_side.full_syncs == 1


def test_waiting_replicas_share_a_fork() -> None:
    cluster, (one, two, three) = standalone(3, repl_diskless_sync_delay="2")
    one.call("SET", "k", "v")
    for host in (two, three):
        host.call("REPLICAOF", one.host, str(PORT))
    cluster.until(lambda: all(host.node.server.replica_side.link_up for host in (two, three)), 20_000)
    assert keys(two.node) == keys(three.node) == {b"k"}
    assert logged(one, "Background RDB transfer started") == 1


def test_writes_during_a_full_sync_are_sent_after_the_snapshot() -> None:
    cluster, (one, two) = standalone(2)
    for number in range(300):
        one.call("SET", f"before{number}", "x" * 1000)
    two.call("REPLICAOF", one.host, str(PORT))
    cluster.until(
        lambda: any(each.state == "send_bulk" for each in one.node.server.primary_side.replicas), 20_000
    )
    one.call("SET", "during", "1")
    cluster.until(lambda: two.node.server.replica_side.link_up and caught_up(one, two), 20_000)
    assert two.call("GET", "during") == b"1"
    assert len(keys(two.node)) == 301


def test_a_sibling_and_the_old_primary_resync_partially_after_a_promotion() -> None:
    cluster, (one, two, three) = standalone(3)
    one.call("SET", "k", "v")
    start_replica(cluster, two, one)
    start_replica(cluster, three, one)
    cluster.until(lambda: caught_up(one, two) and caught_up(one, three), 20_000)
    two.call("REPLICAOF", "NO", "ONE")
    two.call("SET", "new", "1")
    start_replica(cluster, three, two)
    start_replica(cluster, one, two)
    cluster.until(lambda: caught_up(two, one) and caught_up(two, three), 20_000)
    assert one.call("GET", "new") == three.call("GET", "new") == b"1"
    assert two.node.server.primary_side.full_syncs == 0
    assert two.node.server.primary_side.partial_syncs == 2


def test_a_demoted_primary_discards_writes_that_the_new_primary_lacks() -> None:
    cluster, (one, two) = standalone(2)
    start_replica(cluster, two, one)
    cluster.until(lambda: caught_up(one, two), 20_000)
    cluster.network.cut([one.host], [two.host])
    one.call("SET", "lost", "1")
    two.call("REPLICAOF", "NO", "ONE")
    cluster.network.heal()
    start_replica(cluster, one, two)
    assert one.call("GET", "lost") is None
    assert two.node.server.primary_side.full_syncs == 1


def test_a_sub_replica_has_the_replication_id_and_data_of_the_primary() -> None:
    cluster, (one, two, three) = standalone(3)
    start_replica(cluster, two, one)
    start_replica(cluster, three, two)
    one.call("SET", "k", "v")
    cluster.until(lambda: caught_up(one, three), 20_000)
    assert three.call("GET", "k") == b"v"


def test_a_replica_refuses_psync_while_its_primary_link_is_down() -> None:
    single = SingleNode(replicaof="10.0.0.77 1")
    raw = single.connect()
    assert raw.send(b"PSYNC ? -1\r\n").startswith(b"-NOMASTERLINK Can't SYNC while not connected")


def test_a_replica_without_eof_support_gets_the_snapshot_length(single: SingleNode) -> None:
    single.connect().send(b"SET k v\r\n")
    raw = single.connect()
    data = raw.send(b"PSYNC ? -1\r\n", 500)
    replication = single.node.replication
    head, _, rest = data.partition(b"\r\n")
    assert head == b"+FULLRESYNC %b %d" % (replication.id.encode(), 0)
    length, _, payload = rest.lstrip(b"\n").partition(b"\r\n")
    assert payload.startswith(b"REDIS0010")
    single.connect().send(b"SET k w\r\n")
    stream = payload[int(length[1:]) :] + raw.take()
    assert encode_command([b"SELECT", b"0"]) in stream
    assert encode_command([b"SET", b"k", b"w"]) in stream


def test_legacy_sync_gets_the_snapshot_without_a_fullresync_line(raw: RawClient) -> None:
    data = raw.send(b"SYNC\r\n", 500).lstrip(b"\n")
    assert data.startswith(b"$")
    assert b"REDIS0010" in data


def test_the_stream_waits_for_an_ack_after_a_diskless_sync(single: SingleNode, raw: RawClient) -> None:
    assert raw.send(b"REPLCONF capa eof capa psync2\r\n") == b"+OK\r\n"
    data = raw.send(b"PSYNC ? -1\r\n", 500)
    assert EOF_PREFIX in data
    marker = data.partition(EOF_PREFIX)[2][:40]
    assert data.endswith(marker)
    single.connect().send(b"SET k v\r\n")
    assert raw.take().replace(b"\n", b"") == b""
    assert encode_command([b"SELECT", b"0"]) in raw.send(b"REPLCONF ACK 0\r\n")


def test_replconf_validates_its_options(raw: RawClient) -> None:
    for args, reply in (
        (b"REPLCONF a", b"-ERR syntax error\r\n"),
        (b"REPLCONF a b", b"-ERR Unrecognized REPLCONF option: a\r\n"),
        (b"REPLCONF listening-port x", b"-ERR value is not an integer or out of range\r\n"),
        (b"REPLCONF rdb-only 2", b"-ERR value is not an integer or out of range\r\n"),
        (b"REPLCONF rdb-filter-only x", b"-ERR Unsupported rdb-filter-only option: x\r\n"),
        (b"REPLCONF listening-port 1 ip-address 1.1.1.1 capa zzz", b"+OK\r\n"),
        (b"REPLCONF", b"+OK\r\n"),
        (b"REPLCONF ACK 12", b""),
        (b"REPLCONF GETACK x", b""),
    ):
        assert raw.send(args + b"\r\n") == reply


def test_waitaof_counts_the_replicas_that_have_fsynced() -> None:
    cluster, (one, two, three) = standalone(3, appendonly="yes")
    three.call("CONFIG", "SET", "appendonly", "no")
    start_replica(cluster, two, one)
    start_replica(cluster, three, one)
    cluster.until(lambda: one.call("WAIT", "2", "10") == 2, 10_000)
    client = cluster.client(one.host)
    client.call("SET", "k", "v")
    assert client.call("WAITAOF", "1", "1", "10000") == [1, 1]
    assert client.call("WAITAOF", "0", "2", "2000") == [1, 1]
    assert two.call("WAITAOF", "0", "0", "0") == ErrorReply(
        b"ERR WAITAOF cannot be used with replica instances. Please also note that writes to replicas are "
        b"just local and are not propagated."
    )
