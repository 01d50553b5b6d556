"""Tests redis-py, node-redis and ioredis with default settings through slot migrations and failovers."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from itertools import count
from subprocess import PIPE, Popen
from threading import Event

import pytest
from redis.cluster import LoadBalancingStrategy, RedisCluster

from starling.protocol.keyslot import key_slot
from starling.testing import Cluster
from starling.tools.lib.client.connection import Client
from tests.apps.javascript import PROGRAMS, javascript_environment
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("apps")]

STABLE, MOVING, FAILING = "bar", "b", "foo"
"""Keys whose slot stays on the first primary, leaves the first primary, and is failed over."""
JOBS = f"{{{STABLE}}}jobs"


@contextmanager
def javascript_clients(node, _pool):
    command = ["node", PROGRAMS / "default_clients.cjs", str(node.port), STABLE]
    with Popen(command, env=javascript_environment(), stdin=PIPE, stdout=PIPE, text=True) as process:

        def use(key, was_killed=False):
            # node-redis queues commands for a lost connection, and fails them when it reloads its slot map.
            print(f"{key} retry" if was_killed else key, file=process.stdin, flush=True)
            assert process.stdout.readline() == "done\n"

        try:
            assert process.stdout.readline() == "ready\n"
            yield use, 2
            process.stdin.close()
            assert process.wait(90) == 0
        finally:
            process.kill()


@contextmanager
def python_clients(node, pool):
    def listen(read):
        messages = []
        while messages[-1:] != [b"end"]:
            message = read(timeout=60)
            if message and message["type"].endswith("message"):
                messages.append(message["data"])
        return messages[:-1]

    def use(key, was_killed=False):
        value = b"%d" % next(values)
        assert client.set(key, value)
        until("the write to be read", lambda: reader.get(key) == value)

    with ExitStack() as stack:

        def connect(**options):
            return stack.enter_context(RedisCluster(host="127.0.0.1", port=node.port, **options))

        client, values = connect(), count()
        reader = connect(load_balancing_strategy=LoadBalancingStrategy.ROUND_ROBIN_REPLICAS)
        killed = client.get_node_from_key(FAILING, replica=True)
        plain = [client.pubsub(), *(client.pubsub(each) for each in client.get_nodes() if each != killed)]
        for each in plain:
            each.subscribe(STABLE)
            assert each.get_message(timeout=60)["type"] == "subscribe"
        sharded = client.pubsub()
        sharded.ssubscribe(STABLE)
        until("the subscription", lambda: node.admin.call("PUBSUB", "SHARDNUMSUB", STABLE)[1] == 1)
        reads = [sharded.get_sharded_message, *(each.get_message for each in plain)]
        listeners = [pool.submit(listen, read) for read in reads]
        # redis-py gives up on a reply after 5 s by default.
        popped = pool.submit(connect(socket_timeout=None).blpop, JOBS)
        yield use, 1
        assert popped.result(60)[1] == b"job"
        for listener in listeners:
            messages = listener.result(60)
            assert messages == [b"%d" % number for number in range(len(messages))]


def publish(client, has_ended):
    """Publishes the numbers from 0 on a channel and a shard channel, and finally "end"."""
    for number in count():
        message = "end" if has_ended.wait(0.005) else number
        client.call_all([("PUBLISH", STABLE, message), ("SPUBLISH", STABLE, message)])
        if message == "end":
            return


def subscribers(node):
    """Returns the ids of a node's subscribed and blocked connections."""
    rows = [
        dict(field.split("=", 1) for field in line.split())
        for line in node.admin.text("CLIENT", "LIST").splitlines()
    ]
    return {row["id"] for row in rows if set(row["flags"]) & set("Pb")}


@pytest.mark.parametrize("clients", [python_clients, javascript_clients])
def test_moves_and_failovers_disturb_no_subscriber_or_reader_of_other_slots(clients):
    has_ended, pool = Event(), ThreadPoolExecutor(16)
    # By default, as in Redis, a dead primary ends the blocked commands of all shards with CLUSTERDOWN.
    partial = {"cluster-require-full-coverage": False}
    with ExitStack() as stack:
        cluster = stack.enter_context(
            Cluster(replicas=1, write_acks=0, node_timeout_ms=3000, directives=partial)
        )
        home, failing = cluster.primary_of(STABLE), cluster.primary_of(FAILING)
        (other,) = set(cluster.primaries()) - {home, failing}
        assert cluster.primary_of(MOVING) is home
        use, blocked = stack.enter_context(clients(home, pool))
        until(
            "the clients to block", lambda: f"blocked_clients:{blocked}" in home.admin.text("INFO", "clients")
        )
        before = subscribers(home)
        publisher = pool.submit(publish, stack.enter_context(closing(Client(home.admin.address))), has_ended)
        stack.callback(has_ended.set)
        for key in (STABLE, MOVING, FAILING):
            use(key)

        slot = key_slot(MOVING.encode())
        other.admin.call("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
        until("the keys to move", lambda: other.admin.call("CLUSTER", "COUNTKEYSINSLOT", slot))
        cluster.heal()
        assert cluster.primary_of(MOVING) is other
        use(MOVING)
        cluster.move_slots(1, other, home, method="keys")
        assert cluster.primary_of(MOVING) is home
        use(MOVING)

        (replica,) = cluster.replicas_of(FAILING)
        replica.admin.call("CLUSTER", "FAILOVER")
        until("the promotion", lambda: replica in cluster.primaries())
        cluster.heal()
        use(FAILING)
        replica.kill()
        cluster.wait_failover()
        cluster.heal()
        for key in (STABLE, MOVING, FAILING):
            use(key, was_killed=key == FAILING)

        assert before <= subscribers(home)
        home.admin.call("RPUSH", JOBS, *["job"] * blocked)
        has_ended.set()
        publisher.result(60)
