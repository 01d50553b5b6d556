"""Tests that the end of a client's input queues behind its requests, on each kind of port."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.standalone.clients import Client, unsharded
from tests.cluster.node.standalone.ports import KINDS, Port
from tests.cluster.node.standalone.routing.cluster import Routed

pytestmark = pytest.mark.slow

ENDLESS = ("EVAL", "while true do end", 0)


@pytest.fixture(params=KINDS)
def port(request):
    return Port(request.param)


def test_requests_that_wait_for_a_script_outlast_their_client(port):
    ended, closed, reset, worker = clients = [port.connect() for _ in range(4)]
    assert port.admin.call("CONFIG", "SET", "busy-reply-threshold", 0) == b"OK"
    port.admin.send(*ENDLESS)
    port.cluster.until(lambda: port.owner.node.server.scripting.is_suspended, 1000)
    worker.send("BLPOP", f"{{{port.key}}}jobs", 0)
    for client in clients:
        client.send_all(("INCR", port.key), ("INCR", port.key))
    port.cluster.run(50)
    ended.half_close(), closed.close(), reset.reset(), worker.half_close()
    port.cluster.run(100)
    port.owner.node.server.scripting.running.killed = b"ERR killed"
    assert b"killed" in port.admin.reply()
    assert (len(port.rest(ended)), port.rest(worker)) == (2, [])
    assert port.admin.call("GET", port.key) == b"6"
    port.cluster.until(lambda: not (port.entry.node.clients.ended or port.owner.node.clients.ended), 1000)


def test_only_a_command_that_blocks_is_cancelled(port):
    client, key = port.connect(), port.key
    client.send_all(("ACL", "SETUSER", "a"), ("ACL", "SETUSER", "b"), ("RPUSH", key, "job"), ("WAIT", 0, 0))
    client.send_all(("WATCH", f"{{{key}}}w"), ("BLPOP", key, 0), ("MULTI",), ("LLEN", key), ("EXEC",))
    client.send_all(("BLPOP", key, 0), ("RPUSH", key, "late"))
    client.half_close()
    first, second, _, _, _, popped, _, _, executed = port.rest(client)
    assert (first, second, popped[1], executed) == (b"OK", b"OK", b"job", [0])
    assert port.admin.call("RPUSH", key, "kept") == port.admin.call("LLEN", key) == 1


def test_a_load_waits_for_a_shard_that_stalls():
    port = Port("routed")
    client = port.connect()
    port.owner.world.pause()
    client.send_all(*[("SET", number, 1) for number in range(1000)])
    client.half_close()
    port.cluster.run(2000)
    port.owner.world.resume()
    assert port.rest(client) == [b"OK"] * 1000


def test_clients_that_gave_up_on_a_hung_shard_make_room_at_maxclients():
    port = Port("routed")
    assert port.connect().call("CONFIG", "SET", "maxclients", 4) == b"OK"
    clients = [port.connect() for _ in range(3)]
    port.owner.world.pause()
    for client in clients:
        client.send("GET", port.key).close()
    assert port.cluster.plain().call("PING") == b"MASTERDOWN max number of clients reached"
    port.cluster.run(1100)
    assert port.cluster.plain().call("PING") == b"PONG"


def test_a_blocked_command_of_a_client_that_has_gone_is_not_resent():
    cluster = Routed(6, 1)
    owner, key = cluster.shards[1], cluster.shard_keys()[1]
    assert Client(cluster, owner, PORT).call("RPUSH", key, "job") == 1
    owner.world.pause()
    worker = cluster.plain().send("BLPOP", key, 0)
    cluster.run(200)
    worker.close()
    assert cluster.plain().call("LLEN", key) == 1
    cluster.run(1000)
    assert cluster.plain().call("LLEN", key) == 1


@pytest.mark.parametrize("kind", ["relayed", "routed"])
@pytest.mark.parametrize("has_tunnel", [False, True])
def test_a_new_client_that_ends_late_waits_for_a_primary_that_is_only_slow(kind, has_tunnel):
    port = Port(kind)
    if has_tunnel:
        port.connect()
    port.owner.world.pause()
    client = Client(port.cluster, port.entry).send("INCR", port.key)
    port.cluster.run(100)
    client.half_close()
    port.cluster.run(1300)
    port.owner.world.resume()
    assert port.rest(client) == [1]


@pytest.mark.parametrize("is_sharded", [False, True])
def test_the_requests_of_clients_that_timed_out_do_not_reach_the_next_primary(is_sharded):
    cluster = Routed(6, 1, cluster_write_acks="0") if is_sharded else unsharded()
    entry, owner = cluster.shards[:2] if is_sharded else (cluster.replica, cluster.primary)
    key = cluster.key_on(owner) if is_sharded else "k"
    assert Client(cluster, entry).call("EXISTS", key) == 0
    owner.world.pause()
    gone, patient = Client(cluster, entry).send("INCR", key), Client(cluster, entry).send("INCRBY", key, 10)
    patient.half_close()
    cluster.run(50)
    gone.send_all(("PING",), ("INCR", key))
    gone.half_close()
    assert gone.reply().startswith(b"MASTERDOWN")
    assert (gone.reply(), patient.reply()) == (None, 10)
    assert Client(cluster, entry).call("GET", key) == b"10"


@pytest.mark.parametrize("size", [1, 20_000])
def test_a_relay_drops_a_client_that_timed_out_as_soon_as_it_has_no_primary(size):
    cluster = unsharded()
    cluster.isolate(cluster.replica)
    cluster.run(6000)
    gone, patient = (Client(cluster, cluster.replica).send("SET", "k", "x" * size) for _ in range(2))
    patient.half_close()
    cluster.run(100)
    gone.send("QUIT").half_close()
    cluster.run(50)
    assert (gone.is_closed, patient.is_closed) == (True, False)


@pytest.mark.parametrize(("end", "value"), [("close", b"new"), ("half_close", b"old")])
def test_after_a_long_stall_only_a_client_that_still_reads_runs_the_rest_of_its_pipeline(end, value):
    port = Port("routed")
    client, other, healthy = port.connect(), port.connect(), port.cluster.shard_keys()[2]
    port.owner.world.pause()
    client.send_all(("GET", port.key), ("PUBLISH", "c", "m"), ("SET", healthy, "old"))
    port.cluster.run(100)
    getattr(client.send("QUIT"), end)()
    port.cluster.run(2000)
    assert other.call("SET", healthy, "new") == b"OK"
    port.owner.world.resume()
    port.cluster.until(lambda: not port.entry.node.clients.ended, 1000)
    assert other.call("GET", healthy) == value


def test_a_pause_cancels_a_long_pipeline_whose_client_has_closed(port):
    client = port.connect()
    assert port.admin.call("CLIENT", "PAUSE", 60_000, "WRITE") == b"OK"
    for _ in range(30):
        client.send_all(*[("INCR", port.key)] * 1000)
    client.close()
    port.cluster.run(100)
    assert port.admin.call("CLIENT", "UNPAUSE") == b"OK"
    port.cluster.run(2000)
    assert port.admin.call("GET", port.key) is None


def test_a_stalled_shard_gets_no_more_of_a_long_pipeline_whose_client_has_closed():
    port = Port("routed")
    client = port.connect()
    port.owner.world.stall(1_500_000)
    for _ in range(30):
        client.send_all(*[("INCR", port.key)] * 1000)
    client.close()
    port.cluster.run(3500)
    assert int(port.admin.call("GET", port.key)) == 128  # That many were outstanding.
