"""A simulated cluster in the middle of a key-by-key slot migration."""

from __future__ import annotations

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import PORT, NoReplyError
from tests.cluster.node.simulated import Cluster
from tests.support.managed import id_of

KEY, OTHER, THIRD = "{06S}k", "{06S}other", "{06S}third"
"""These keys hash to slot 0, which the first primary owns."""


def is_primary(host):
    return host.world.alive and not host.node.core.me.is_replica


class Migrating:
    """A simulated three-shard cluster that is ready to migrate slot 0 to another shard. With `new_shard`, the
    slot moves to an added fourth shard that has no slots yet.
    """

    def __init__(self, acks, *, replicas=1, new_shard=False, seed=7, **settings):
        count = 3 + 3 * replicas
        self.cluster = cluster = Cluster(
            seed,
            count + new_shard * (1 + replicas),
            cluster_node_timeout="1000",
            cluster_write_acks=str(acks),
            **settings,
        )
        everyone, cluster.hosts = cluster.hosts, cluster.hosts[:count]
        cluster.form(primaries=3)
        cluster.hosts = everyone
        self.source, self.target, self.third = everyone[:3]
        self.source_replica, self.target_replica = everyone[3:5] if replicas else (None, None)
        if new_shard:
            self.target, self.target_replica = everyone[count : count + 2]
            for host in everyone[count:]:
                assert host.call("CLUSTER", "MEET", self.source.host, str(PORT)) == b"OK"
            self.until(lambda: all(len(host.node.core.members.ids) == len(everyone) for host in everyone))
            for host in everyone[count + 1 :]:
                assert host.call("CLUSTER", "REPLICATE", id_of(self.target)) == b"OK"
        self.settle()

    def until(self, condition, timeout_ms=30_000):
        self.cluster.until(condition, timeout_ms)

    def run(self, duration_ms):
        self.cluster.simulation.run_until(lambda: False, duration_ms)

    def settle(self):
        """Waits until the cluster is healthy, and every running replica is in sync."""

        def is_settled(host):
            core, node = host.node.core, host.node
            if core.me.is_replica:
                return core.is_ok and node.server.replica_side.link_up
            running = {id_of(each) for each in self.cluster.alive()}
            replicas = {peer.node_id for peer in core.members.replicas_of(core.me.node_id)} & running
            needs_agreement = node.write_acks.is_on and core.slot_map.can_be_failed_over()
            is_agreed = core.agreed_in_sync is not None and replicas <= {*core.agreed_in_sync}
            return core.is_ok and (is_agreed or not needs_agreement)

        self.until(lambda: all(map(is_settled, self.cluster.alive())) and self.cluster.agree())

    def open(self, source=None, target=None):
        source, target = source or self.source, target or self.target
        assert target.call("CLUSTER", "SETSLOT", "0", "IMPORTING", id_of(source)) == b"OK"
        assert source.call("CLUSTER", "SETSLOT", "0", "MIGRATING", id_of(target)) == b"OK"

    def migrate(self, *keys, source=None, target=None, timeout_ms=5000):
        source, target = source or self.source, target or self.target
        return source.call("MIGRATE", target.host, str(PORT), "", "0", str(timeout_ms), "KEYS", *keys)

    def finish(self, source=None, target=None):
        """Completes the migration of slot 0 as redis-cli does: MIGRATEs the remaining keys, then sends
        CLUSTER SETSLOT NODE to both primaries.
        """
        source, target = source or self.source, target or self.target
        while keys := source.call("CLUSTER", "GETKEYSINSLOT", "0", "10"):
            assert self.migrate(*keys, source=source, target=target) == b"OK"
        for host in (target, source):
            assert host.call("CLUSTER", "SETSLOT", "0", "NODE", id_of(target)) == b"OK"
        self.until(lambda: self.owners() == {id_of(target)})

    def owners(self):
        return {host.node.core.owners.id_of(0) for host in self.cluster.alive()}

    def open_slots(self):
        return [host.host for host in self.cluster.alive() if b"[" in host.call("CLUSTER", "NODES")]

    def fail_over(self, primary, replica, how="crash"):
        if how == "manual":
            assert replica.call("CLUSTER", "FAILOVER") == b"OK"
        else:
            primary.crash()
        self.until(lambda: is_primary(replica))
        self.settle()

    def isolate(self, *hosts):
        self.cluster.isolate(*hosts)

    def call(self, *args):
        """Sends a command and follows MOVED and ASK like a cluster client.

        Raises NoReplyError on a redirect loop.
        """
        address, asking = self.third.host, False
        for _ in range(5):
            client = self.cluster.client(address)
            if asking:
                client.call("ASKING")
            reply = client.call(*args)
            client.close()
            if not isinstance(reply, ErrorReply) or not reply.startswith((b"MOVED", b"ASK")):
                return reply
            address, asking = reply.split()[2].decode().rpartition(":")[0], reply.startswith(b"ASK")
        raise NoReplyError(f"too many redirects: {reply!r}")
