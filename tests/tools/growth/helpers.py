"""Starts, grows and reads clusters in which only database 1 gets spread."""

from contextlib import closing

from starling.protocol.spread import Spread
from starling.testing import Cluster
from starling.tools.lib.client.connection import checked
from starling.tools.lib.nodes.keyspace import in_database
from starling.tools.lib.nodes.topology import own_view
from tests.tools.backup.helpers import connect, contents

DATABASES = (0, 1, 2)
SPREAD = Spread((1,))
NAMES = [b"key:%d" % number for number in range(60)]


def one_shard(folder, node_timeout_ms=15_000):
    """Without replicas, so that three shards need only three processes."""
    options = {"write_acks": 0, "cluster_settle_ms": 300, "node_timeout_ms": node_timeout_ms}
    return Cluster(folder, unsharded=True, replicas=0, **options)


def owner(cluster, slot):
    return next(node for node in cluster.primaries() if slot in own_view(node.admin).slots)


def run(port, database, *requests):
    with closing(connect(port)) as client:
        return checked(in_database(client, database, requests))


def fill(port, value=b"first"):
    """The port must take all keys."""
    for database in DATABASES:
        run(port, database, *(("SET", name, b"%b %d" % (value, database)) for name in NAMES))


def held(*ports):
    """Fails if two servers have the same key."""
    return {database: contents(*ports, database=database) for database in DATABASES}


def placed(cluster, spread=SPREAD):
    """Returns the keys of a cluster, after checking that each is on its owner."""
    primaries = cluster.primaries()
    for node in primaries:
        slots = own_view(node.admin).slots
        for database, keys in held(node.port).items():
            assert all(spread.slot(database, key) in slots for key in keys), (node, database)
    return held(*(node.port for node in primaries))
