"""Tests an end of input that arrives after a pause, but before the postponed requests are retried."""

from tests.cluster.node.endpoints import Connection
from tests.cluster.node.simulated import standalone


def test_a_pause_that_has_ended_cancels_nothing():
    cluster, (host,) = standalone(1)
    admin, client = Connection(cluster, host), Connection(cluster, host)
    admin.call("CLIENT", "PAUSE", 60_000, "WRITE")
    client.send_all(("INCR", "n"), ("INCR", "n"))
    cluster.run(10)
    host.world.pause()  # The node then reads both events before any new timer.
    admin.send("CLIENT", "UNPAUSE")
    cluster.run(2)
    client.half_close()
    cluster.run(2)
    host.world.resume()
    cluster.until(lambda: client.is_closed, 1000)
    assert client.replies == [1, 2]
