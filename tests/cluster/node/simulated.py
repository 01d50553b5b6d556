"""Starts simulated nodes, inspects them and injects faults."""

from greenlet import getcurrent

from starling.protocol.resp.types import ErrorReply
from starling.tools.lib.client.connection import parse_fields
from starling.tools.sim.nodes.cluster import SimCluster


class Cluster(SimCluster):
    def run(self, duration_ms):
        self.simulation.run_for(duration_ms)

    def isolate(self, *hosts):
        names = [host.host for host in hosts]
        self.network.cut(names, [host.host for host in self.hosts if host not in hosts])


def formed_cluster(count, *, primaries, seed=1, **settings):
    cluster = Cluster(seed, count, **settings)
    cluster.form(primaries)
    return cluster


def synced_pair(**settings):
    """Returns a cluster of one shard, its primary and its replica."""
    cluster = formed_cluster(2, primaries=1, **settings)
    primary, replica = cluster.hosts
    cluster.until(lambda: replica.node.server.replica_side.link_up, 10_000)
    return cluster, primary, replica


def standalone(count, seed=7, **settings):
    """Starts nodes with cluster mode disabled."""
    cluster = Cluster(seed, count, cluster_enabled="no", **settings)
    return cluster, cluster.hosts


def owns_slots(host):
    return bool(host.node.core.me.owned)


def logged(host, text):
    """Counts the log lines that contain `text`."""
    return sum(text in line for line in host.world.lines)


def info_fields(reply):
    return parse_fields(reply.decode().splitlines())


def is_error(reply, prefix):
    return isinstance(reply, ErrorReply) and reply.startswith(prefix)


def config_set(hosts, *args):
    for host in hosts:
        assert host.call("CONFIG", "SET", *args) == b"OK"


def crash_all(hosts):
    for host in hosts:
        host.crash()


def start_all(hosts):
    for host in hosts:
        host.start()


def restart(*hosts, **settings):
    """Kills each node and starts it at once, with `settings` as further directives."""
    for host in hosts:
        host.crash()
        host.settings |= settings
        host.start()


def power_off(hosts, rng):
    for host in hosts:
        host.crash()
        host.disk.cut_power(rng)


def set_fault(hosts, fault, slow_ms=0):
    for host in hosts:
        host.disk.fault, host.disk.slow_ms = fault, slow_ms


def break_link(replica):
    """Keeps a replica from syncing until its `masterauth` is cleared."""
    replica.call("CONFIG", "SET", "masterauth", "wrong")
    replica.call("CLIENT", "KILL", "TYPE", "master")


def hold_children(host):
    """Keeps the node's saves and AOF rewrites from ending. Returns a function that lets them."""
    fork_save, children = host.world.fork_save, []

    def fork_paused(*args):
        children.append(fork_save(*args))
        children[-1].pause_reading()
        return children[-1]

    def release():
        del host.world.fork_save
        for child in children:
            child.resume_reading()

    host.world.fork_save = fork_paused
    return release


def hold_batches(host):
    """Delays the writes of `appendfsync always`, but no other use of the disk. Returns a function that ends
    the delay.
    """
    world, threads = host.world, set()
    in_background, is_delayed = world.in_background, world._is_delayed

    def start(work, done):
        def marked():
            threads.add(getcurrent())
            work()

        return in_background(marked if "store_soon" in repr(work) else work, done)

    def release():
        del world.in_background, world._is_delayed

    world.in_background = start
    world._is_delayed = lambda thread: thread in threads or is_delayed(thread)
    return release
