"""Tests a replica whose primary does not follow the replication protocol."""

from __future__ import annotations

from tests.cluster.node.endpoints import FakeServer
from tests.cluster.node.single import SingleNode


def test_garbage_from_a_primary_keeps_the_data_and_causes_a_reconnect(single: SingleNode) -> None:
    single.connect().send(b"SET k v\r\n")
    history = b"a" * 40
    primary = FakeServer(
        single,
        "10.0.0.66",
        6379,
        [b"nonsense\r\n", b"+PONG\r\n", b"+OK\r\n+OK\r\n", b"+FULLRESYNC " + history + b" 5\r\n$4\r\nJUNK"],
    )
    single.connect().send(b"REPLICAOF 10.0.0.66 6379\r\n", 100)
    assert single.logged("Error reply to PING from master: 'nonsense'")
    single.simulation.run_for(1500)
    assert primary.connections == 2
    assert single.logged("Failed trying to load the MASTER synchronization DB")
    assert set(single.node.server.databases[0].keys()) == {b"k"}
    assert single.node.replication.id != history.decode()
