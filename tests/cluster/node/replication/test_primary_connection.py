"""Tests a replica whose primary does not follow the replication protocol."""

from __future__ import annotations

from starling.tools.sim.nodes.world import SimDisk, SimWorld
from tests.cluster.node.single import SingleNode


class ScriptedPrimary:
    """A fake primary that answers each request with the next scripted reply."""

    def __init__(self, single: SingleNode, host: str, port: int, answers: list[bytes]) -> None:
        self.connections = 0
        self._answers = answers
        world = SimWorld(single.simulation, single.network, host, SimDisk(), 0)
        world.listen("*", port, self._accept)

    def _accept(self) -> ScriptedPrimary:
        self.connections += 1
        return self

    def connected(self, link: object) -> None:
        self._link = link

    def received(self, data: bytes) -> None:
        if self._answers:
            self._link.write(self._answers.pop(0))  # type: ignore[attr-defined]

    def closed(self, reason: str) -> None:
        pass


def test_garbage_from_a_primary_keeps_the_data_and_causes_a_reconnect(single: SingleNode) -> None:
    single.connect().send(b"SET k v\r\n")
    history = b"a" * 40
    primary = ScriptedPrimary(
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
