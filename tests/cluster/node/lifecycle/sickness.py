"""Makes simulated nodes sick with failing saves or stuck scripts, and waits for their replacement."""

from starling.protocol.data_state import DataState
from tests.cluster.node.replication.shard import Shard

COUNTER = "{06S}counter"
ENDLESS = ("EVAL", "redis.call('INCR', KEYS[1]) while true do end", "1", COUNTER)
SETTINGS = {"cluster_sick_failover": "yes", "cluster_script_timeout_ms": "500"}


def sharded(**settings):
    return Shard(replicas=2, **{"cluster_sick_failover": "yes"} | settings)


def health(host):
    return host.call("CLUSTER", "INFO").split(b"cluster_node_health:")[1].split()[0].decode()


def fail_saves(cluster, *hosts):
    for host in hosts:
        host.disk.errors.fail("EIO", ["child"])
        host.call("CONFIG", "SET", "save", "3600 1")
        host.call("BGSAVE")
    cluster.until(lambda: all(host.node.server.save_failed for host in hosts), 2000)
    cluster.run(200)


def repair(host):
    host.disk.fault = None
    host.disk.errors.clear()


def await_owner(cluster, hosts, timeout_ms):
    cluster.until(lambda: any(each.world.alive and each.node.core.me.owned for each in hosts), timeout_ms)
    cluster.run(1500)
    cluster.write()
    assert cluster.owner() in hosts


def set_priority(cluster, host, priority):
    assert host.call("CONFIG", "SET", "slave-priority", str(priority)) == b"OK"
    cluster.run(50)


def await_replacement(cluster, host, timeout_ms=5000):
    cluster.until(lambda: host.node.replication.data.state is DataState.TORN, timeout_ms)
