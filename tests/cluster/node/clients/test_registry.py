"""Tests the periodic check of a large number of clients."""

from collections import Counter

from starling.cluster.session.session import SESSION_BYTES, Connection
from tests.cluster.node.clients.info_field import info
from tests.cluster.node.single import SingleNode


def test_many_clients_are_measured_in_slices_and_not_by_info():
    single, measured_ms = SingleNode(timeout="2"), []
    clients = [single.connect_soon() for _ in range(500)]
    single.simulation.run_for(50)

    class Measured(Connection):
        def output_bytes(self):
            measured_ms.append(single.world.now_ms())
            return 1000

    for session in single.node.server.sessions.values():
        session.connection = Measured()
    single.simulation.run_for(1200)
    assert int(info(clients[0], "mem_clients_normal")) == 500 * (SESSION_BYTES + 1000)
    assert list(Counter(measured_ms).values()) == [200, 200, 100]
    single.simulation.run_for(4000)
    assert all(each.is_closed for each in clients)
