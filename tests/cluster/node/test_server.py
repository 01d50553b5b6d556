from __future__ import annotations

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.cluster.replication.replica_side import CONNECTED
from starling.protocol.data_state import DataEvent
from starling.protocol.history import Offer
from starling.protocol.keyslot import key_slot
from starling.protocol.position import Position
from starling.protocol.resp.primitives import encode_command
from starling.tools.sim.nodes.cluster import SimHost
from tests.cluster.node.simulated import formed_cluster
from tests.cluster.node.single import SingleNode


def test_the_log_shows_startup_and_the_role() -> None:
    single = SingleNode(cluster_enabled="yes")
    texts = [line.partition(" * ")[2] or line.partition(" # ")[2] for line in single.world.lines]
    assert single.node.core is not None
    assert texts[:3] == [
        f"No cluster configuration found, I'm {single.node.core.me.node_id}",
        "Server initialized",
        "Ready to accept connections",
    ]
    assert all(":M " in line for line in single.world.lines)


def test_a_bus_port_too_high_is_refused() -> None:
    with pytest.raises(StartError, match="port number too high for cluster mode"):
        SingleNode(cluster_enabled="yes", port="60000")


def test_keys_of_an_unassigned_slot_are_dropped_once_they_are_set_aside() -> None:
    single = SingleNode(cluster_enabled="yes")
    raw = single.connect()
    raw.send(b"CLUSTER ADDSLOTSRANGE 0 16383\r\n", wait_ms=3000)
    for name in (b"{a}1", b"{a}2", b"b"):
        assert raw.send(encode_command([b"SET", name, b"x"])) == b"+OK\r\n"
    raw.send(b"CLUSTER DELSLOTS %d\r\n" % key_slot(b"a"))
    single.node.cluster.core_host.slots_dropped((key_slot(b"a"),), ())
    single.simulation.run_for(2000)
    assert raw.send(b"DBSIZE\r\n") == b":1\r\n"


def test_event_loop_lag_is_measured(single: SingleNode) -> None:
    single.world.pause()
    single.simulation.run_for(3000)
    single.world.resume()
    assert 2000 < single.node.cron.lag_ms <= 3000
    single.simulation.run_for(1000)
    assert single.node.cron.lag_ms == 0
    fields = single.node.engine_host.info_fields("cluster")
    assert fields["cluster_loop_lag_ms"] == 0
    assert 2000 < int(fields["cluster_loop_lag_max_ms"]) <= 3000


def test_the_log_prefix_shows_the_replica_role(single: SingleNode) -> None:
    single.node.replicate_from(("10.0.0.9", 7000))
    single.node.log("notice", "something")
    assert ":S " in single.world.lines[-1]
    single.node.replicate_from(None)
    single.node.log("notice", "something")
    assert ":M " in single.world.lines[-1]


def test_the_link_counts_as_down_while_data_loaded_from_disk_is_behind() -> None:
    node = SingleNode().node
    node.server.replica_side.replicate_from("10.0.0.2", 7000, 0)
    node.replication.resume(Offer(Position("a" * 40, 500), 500), 0, as_replica=True)
    node.server.replica_side.link.state = CONNECTED
    node.server.replica_side.catch_up_to(501)
    assert node.server.replica_side.info_fields(0)["master_link_status"] == "down"
    node.replication.data.apply(DataEvent.CATCH_UP)
    assert node.server.replica_side.info_fields(0)["master_link_status"] == "up"


def test_a_failed_startup_leaves_no_port_open() -> None:
    single = SingleNode(cluster_enabled="yes")
    single.node.engine_host.save()
    single.world.kill()
    single.disk.contents["dump.rdb"] = b"REDIS"
    with pytest.raises(StartError):
        single.start()
    assert not single.network.streams
    assert not single.network.datagrams


def test_a_changed_address_is_announced_at_once() -> None:
    cluster = formed_cluster(4, primaries=3, seed=5)
    first, other, third, replica = cluster.hosts
    assert first.call("CONFIG", "SET", "port", "7100") == b"OK"
    cluster.until(lambda: b" 10.0.0.1:7100@17000 " in nodes(third), 500)
    cluster.until(lambda: replica.node.replication.primary == ("10.0.0.1", 7100), 500)
    cluster.until(lambda: replica.node.server.replica_side.link_up, 5000)
    args = (
        "cluster-announce-ip",
        "10.1.1.1",
        "cluster-announce-port",
        "1",
        "cluster-announce-bus-port",
        "2",
    )
    assert other.call("CONFIG", "SET", *args) == b"OK"
    assert b" 10.1.1.1:1@2 myself,master" in nodes(other)
    cluster.until(lambda: b" 10.1.1.1:1@2 master" in nodes(third), 500)
    args = (
        "cluster-announce-ip",
        "10.0.0.2",
        "cluster-announce-port",
        "0",
        "cluster-announce-bus-port",
        "0",
    )
    assert other.call("CONFIG", "SET", *args) == b"OK"
    cluster.until(lambda: b" 10.0.0.2:7000@17000 master" in nodes(third), 5000)


def nodes(host: SimHost) -> bytes:
    reply = host.call("CLUSTER", "NODES")
    assert isinstance(reply, bytes)
    return reply


def test_config_set_tcp_keepalive_is_applied(single: SingleNode) -> None:
    assert single.connect().send(b"CONFIG SET tcp-keepalive 7\r\n") == b"+OK\r\n"
    assert single.world.keepalive_s == 7


def test_write_acks_are_enforced_from_startup() -> None:
    raw = SingleNode(cluster_enabled="yes", cluster_write_acks="1").connect()
    replies = raw.send(b"CLUSTER ADDSLOTS 0\r\nFLUSHALL\r\n", wait_ms=3000)
    assert replies.startswith(b"+OK\r\n-NOREPLICAS")
