"""Tests `cluster-write-acks`, which delays replies until replicas have acknowledged the writes. Checks on
simulated nodes which replies clients get, and when.
"""

from __future__ import annotations

import pytest

from starling.tools.sim.nodes.cluster import PORT, SimCluster, SimHost
from tests.cluster.node.endpoints import Raw
from tests.cluster.node.simulated import Cluster, formed_cluster, restart
from tests.support.managed import id_of

TIMEOUT_MS = 1000
KEY_ON_FIRST_PRIMARY = "b"
"""A key in slot 3300, which the first of three primaries owns."""


def formed(replicas: int = 1, **settings: str) -> tuple[Cluster, list[SimHost]]:
    """Returns three shards with `cluster-write-acks` on, and the nodes of the first. Waits until all replicas
    are in sync and every primary can answer reads.
    """
    settings = {"cluster_write_acks": "1", "cluster_node_timeout": "1000"} | settings
    cluster = formed_cluster(3 + 3 * replicas, primaries=3, seed=5, **settings)
    cluster.until(lambda: all(len(in_sync(host)) == replicas for host in cluster.hosts[:3]), 10_000)
    cluster.until(lambda: all(host.node.write_acks.read_lease_ends_ms() for host in cluster.hosts[:3]), 1000)
    return cluster, cluster.hosts[::3]


def in_sync(host: SimHost) -> tuple[str, ...]:
    return host.node.core.agreed_in_sync or ()


def test_a_reply_waits_for_the_replica_without_blocking_other_clients() -> None:
    cluster, (first, replica) = formed()
    writer, other = Raw(cluster, first), Raw(cluster, first)
    assert writer.send("SET b 1") == b"+OK\r\n"
    replica.world.pause()
    assert writer.send("SET b 2", "PING", "SET b 3", "GET b") == b""
    assert other.send("PING", "INCR {b}other") == b"+PONG\r\n"
    replica.world.resume()
    assert writer.take(30) == b"+OK\r\n+PONG\r\n+OK\r\n$1\r\n3\r\n"
    assert other.take(30) == b":1\r\n"


def test_an_unacknowledged_write_times_out_as_uncertain() -> None:
    cluster, (first, replica) = formed()
    writer, reader = Raw(cluster, first), Raw(cluster, first)
    replica.world.pause()
    assert writer.send("SET b 2", "PING", wait_ms=TIMEOUT_MS - 50) == b""
    assert reader.send("GET b") == b""
    replies = writer.take(200)
    assert replies.startswith(b"-UNCERTAIN Not enough replicas have acknowledged the write in time.")
    assert replies.endswith(b"+PONG\r\n")
    assert reader.take(TIMEOUT_MS).startswith(b"-NOREPLICAS What this node holds could not be confirmed")
    assert writer.send("SET b 3") == b"-NOREPLICAS Not enough good replicas to write.\r\n"
    replica.world.resume()
    cluster.until(lambda: not first.node.server.lacks_in_sync_replicas, 10_000)
    assert reader.send("GET b") == b"$1\r\n2\r\n"
    assert writer.send("SET b 4") == b"+OK\r\n"


def test_reads_wait_for_unacknowledged_writes() -> None:
    cluster, (first, replica) = formed()
    writer, reader = Raw(cluster, first), Raw(cluster, first)
    replica.world.pause()
    writer.send("SET b 2")
    assert reader.send("GET b", "EXISTS b") == b""
    replica.world.resume()
    assert reader.take(30) == b"$1\r\n2\r\n:1\r\n"


@pytest.mark.parametrize(
    "read", ["TS.GET {b}sums latest", "TS.RANGE {b}sums - + LATEST", "TS.MGET LATEST FILTER l=v"]
)
def test_a_read_of_an_open_bucket_waits_for_the_write_of_its_source(read: str) -> None:
    cluster, (first, replica) = formed()
    writer, reader = Raw(cluster, first), Raw(cluster, first)
    writer.send("TS.CREATE b", "TS.CREATE {b}sums LABELS l v", "TS.CREATERULE b {b}sums AGGREGATION sum 10")
    replica.world.pause()
    writer.send("TS.ADD b 1 7")
    assert reader.send("TS.GET {b}sums", read, wait_ms=100) == b"*0\r\n"
    replica.world.resume()
    assert reader.take(100).endswith(b":0\r\n+7\r\n")


def test_a_read_asks_for_the_acks_of_a_writer_that_has_gone() -> None:
    cluster, (first, _) = formed()
    reader = Raw(cluster, first)
    for count in (1, 2):  # The replica's periodic ack could release one of the reads.
        connection = first.node.clients.connections[int(Raw(cluster, first).send("CLIENT ID")[1:])]
        first.world.run(lambda gone=connection: (gone.received(b"INCR b\r\n"), gone.closed("")))
        assert reader.send("GET b") == b"$1\r\n%d\r\n" % count


def test_exec_and_woken_clients_wait_for_acks_too() -> None:
    cluster, (first, replica) = formed()
    waiter, writer = Raw(cluster, first), Raw(cluster, first)
    assert waiter.send("BLPOP b 0") == b""
    replica.world.pause()
    assert writer.send("MULTI", "RPUSH b x y", "EXEC") == b"+OK\r\n+QUEUED\r\n"
    assert waiter.take(50) == b""
    replica.world.resume()
    assert writer.take(30) == b"*1\r\n:2\r\n"
    assert waiter.take(30) == b"*2\r\n$1\r\nb\r\n$1\r\nx\r\n"


def test_quit_closes_the_connection_after_the_held_replies() -> None:
    cluster, (first, replica) = formed()
    writer = Raw(cluster, first)
    replica.world.pause()
    assert writer.send("SET b 2", "QUIT") == b""
    assert not writer.is_closed
    replica.world.resume()
    assert writer.take(50) == b"+OK\r\n+OK\r\n"
    assert writer.is_closed


def test_a_lagging_replica_leaves_the_in_sync_set_and_rejoins() -> None:
    cluster, (first, slow, _) = formed(replicas=2)
    both = in_sync(first)
    writer = Raw(cluster, first)
    slow.world.pause()
    assert writer.send("SET b 2") == b""
    # The replica is removed before the write times out.
    assert writer.take(TIMEOUT_MS - 100) == b"+OK\r\n"
    assert in_sync(first) == tuple(each for each in both if each != id_of(slow))
    assert writer.send("SET b 3") == b"+OK\r\n"
    slow.world.resume()
    cluster.until(lambda: in_sync(first) == both, 10_000)


@pytest.mark.slow
def test_an_out_of_sync_replica_is_not_promoted_even_as_the_last_one() -> None:
    cluster, (first, one, other) = formed(replicas=2)
    cluster.isolate(one)
    writer = Raw(cluster, first)
    writer.send("SET b 2")
    cluster.until(lambda: in_sync(first) == (id_of(other),), 10_000)
    other.crash()
    first.crash()
    cluster.network.heal()
    cluster.simulation.run_for(10_000)
    assert one.node.core is not None
    assert one.node.core.me.is_replica
    other.start()
    first.start()
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.hosts), 30_000)


def test_a_primary_that_restarts_without_data_hands_over_to_its_replica() -> None:
    cluster, (first, replica) = formed()
    cluster.set("b", "kept")
    restart(first)
    cluster.until(lambda: first.node.core is not None and first.node.core.me.is_replica, 20_000)
    cluster.until(lambda: bool(in_sync(replica)) and cluster.is_ok(first), 20_000)
    assert cluster.get("b") == b"kept"


def test_a_manual_failover_keeps_the_data_and_forms_a_new_in_sync_set() -> None:
    cluster, (first, replica) = formed()
    cluster.set("b", "kept")
    assert replica.call("CLUSTER", "FAILOVER") == b"OK"
    cluster.until(lambda: in_sync(replica) == (id_of(first),), 20_000)
    assert cluster.get("b") == b"kept"


def test_write_acks_can_be_disabled_and_enabled_again() -> None:
    cluster, (first, replica) = formed()
    assert first.call("CONFIG", "SET", "cluster-write-acks", "0") == b"OK"
    cluster.until(lambda: in_sync(first) == (), 10_000)
    replica.world.pause()
    assert Raw(cluster, first).send("SET b 1") == b"+OK\r\n"
    replica.world.resume()
    assert first.call("CONFIG", "SET", "cluster-write-acks", "1") == b"OK"
    cluster.until(lambda: in_sync(first) == (id_of(replica),), 10_000)


def test_enabling_write_acks_applies_to_the_next_request() -> None:
    cluster = formed_cluster(6, primaries=3, seed=5)
    raw = Raw(cluster, cluster.hosts[0])
    replies = raw.send("CONFIG SET cluster-write-acks 1", f"SET {KEY_ON_FIRST_PRIMARY} 1", wait_ms=2)
    assert replies == b"+OK\r\n"
    assert raw.take(2000) == b"+OK\r\n"


def test_a_restarted_replica_resumes_from_its_rdb_and_can_be_promoted_once_caught_up() -> None:
    cluster, (first, replica) = formed()
    writer = Raw(cluster, first)
    writer.send("SET b 1")
    replica.node.persistence.rdb.save_in_background()
    cluster.simulation.run_for(200)
    assert writer.send("SET b 2") == b"+OK\r\n"
    full_syncs = first.node.server.primary_side.full_syncs
    restart(replica)
    core = replica.node.core
    assert core is not None
    assert not core.local_copy.data.state.is_complete
    cluster.until(lambda: core.local_copy.data.state.is_complete, 10_000)
    assert replica.node.server.databases[0].slots[3300][b"b"].value == b"2"
    assert first.node.server.primary_side.full_syncs == full_syncs
    first.crash()
    cluster.until(lambda: not core.me.is_replica, 20_000)
    cluster.simulation.run_for(3000)
    assert Raw(cluster, replica).send("GET b") == b"$1\r\n2\r\n"


def test_the_old_primary_takes_over_again_if_its_successor_restarts_without_data() -> None:
    cluster, (first, successor) = formed()
    first_core, successor_core = first.node.core, successor.node.core
    assert first_core is not None and successor_core is not None
    cluster.set("b", "1")
    cluster.isolate(first)
    cluster.until(lambda: not successor_core.me.is_replica, 10_000)
    cluster.network.heal()
    cluster.until(lambda: first_core.me.is_replica, 10_000)
    # The successor crashes before the old primary has done a full sync from it.
    successor.crash()
    cluster.simulation.run_for(10)
    successor.start()
    cluster.until(lambda: not first_core.me.is_replica, 10_000)
    cluster.until(lambda: all(cluster.is_ok(host) for host in cluster.hosts), 10_000)
    assert cluster.get("b") == b"1"


@pytest.mark.slow
def test_writes_wait_for_a_new_primarys_first_replica() -> None:
    cluster, _ = formed(replicas=2)
    cluster.simulation.run_for(2000)  # until the primaries' config epochs differ
    cluster.hosts[0].crash()

    def new() -> SimHost | None:
        served = (host for host in cluster.hosts[3:] if host.node.core and host.node.core.serving[3300])
        return next(served, None)

    cluster.until(lambda: new() is not None, 10_000)
    host = new()
    assert host is not None
    assert host.node.server.lacks_in_sync_replicas
    assert Raw(cluster, host).send("SET b 1", wait_ms=500) == b"+OK\r\n"


@pytest.mark.slow
def test_keys_migrated_to_a_new_shard_survive_its_failover() -> None:
    cluster = formed_cluster(8, primaries=3, seed=5, cluster_write_acks="1", cluster_node_timeout="1000")
    source, new, replica = cluster.hosts[0], cluster.hosts[6], cluster.hosts[7]
    assert new.call("CLUSTER", "RESET") == b"OK"
    assert source.call("CLUSTER", "MEET", new.host, str(PORT)) == b"OK"
    cluster.until(lambda: cluster.agree() and cluster.is_ok(new), 10_000)
    assert replica.call("CLUSTER", "REPLICATE", id_of(new)) == b"OK"
    cluster.set("b", "1")
    cluster.simulation.run_for(2000)
    assert new.call("CLUSTER", "SETSLOT", "3300", "IMPORTING", id_of(source)) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", "3300", "MIGRATING", id_of(new)) == b"OK"
    replica.world.pause()
    migrate = "MIGRATE", new.host, str(PORT), "b", "0", "5000"
    mover = Raw(cluster, source)
    assert mover.send(" ".join(migrate), wait_ms=500) == b"", "no replica has it yet"
    replica.world.resume()
    assert mover.take(500) == b"+OK\r\n"
    client = Raw(cluster, new)
    assert client.send("ASKING", "GET b", "ASKING", "SET b 2") == b"+OK\r\n$1\r\n1\r\n+OK\r\n+OK\r\n"
    for voter in cluster.hosts[1:3]:
        voter.world.pause()
    assert mover.send(f"CLUSTER SETSLOT 3300 NODE {id_of(new)}") == b"+OK\r\n"
    assert client.send(f"CLUSTER SETSLOT 3300 NODE {id_of(new)}", wait_ms=300) == b"", "no epoch granted yet"
    for voter in cluster.hosts[1:3]:
        voter.world.resume()
    assert client.take(500) == b"+OK\r\n"
    assert in_sync(new) == (id_of(replica),)
    assert client.send("SET b 4") == b"+OK\r\n"
    new.crash()
    core = replica.node.core
    cluster.until(lambda: core is not None and not core.me.is_replica, 20_000)
    cluster.simulation.run_for(3000)
    assert Raw(cluster, replica).send("GET b") == b"$1\r\n4\r\n"


def test_a_new_node_without_slots_or_replicas_serves_commands_without_keys():
    """A new node must accept FUNCTION RESTORE, because `redis-cli --cluster add-node` loads the cluster's
    functions into it.
    """
    cluster = SimCluster(5, 1, cluster_write_acks="1")
    cluster.simulation.run_for(2000)
    (host,) = cluster.hosts
    assert host.call("DBSIZE") == 0
    assert host.call("FUNCTION", "RESTORE", host.call("FUNCTION", "DUMP")) == b"OK"
    assert host.call("CLUSTER", "ADDSLOTSRANGE", "0", "16383") == b"OK"
    cluster.until(lambda: cluster.is_ok(host), 10_000)
    assert host.call("SET", "k", "v").startswith(b"NOREPLICAS")
