"""Cuts the power after every system call of each operation that replaces files, and restarts the node."""

import copy
import os
import random
import re

import pytest

from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.cluster import SimCluster
from starling.tools.sim.nodes.disk import SimDisk
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.replication.shard import AOF, KEY
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.shared.cluster import Sharing, user
from tests.cluster.node.simulated import crash_all

pytestmark = pytest.mark.slow

CUTS_PER_CALL = int(os.environ.get("STARLING_CUTS_PER_CALL", "4"))
NEVER_READ = re.compile(r"temp-|\.(tmp|spare|reserve)$")


class Images:
    """Copies a machine's disk after each system call, together with what `promised()` returns then."""

    def __init__(self, host, promised=lambda: None):
        self._host, self._promised, self._images = host, promised, []
        host.disk.count_change = self._take

    def _take(self):
        self._images.append((copy.deepcopy(self._host.disk.contents), self._promised()))

    def cuts(self):
        """Yields each different disk that a cut can leave, with the promise."""
        self._take()
        del self._host.disk.count_change
        assert len(self._images) > 4
        rng, seen = random.Random(1), set()
        for image, promise in self._images:
            for _ in range(CUTS_PER_CALL):
                disk = SimDisk(copy.deepcopy(image))
                disk.cut_power(rng)
                files = frozenset(each for each in disk.contents.items() if not NEVER_READ.search(each[0]))
                if (key := (files, promise)) not in seen:
                    seen.add(key)
                    yield disk, promise

    def restarts(self, cluster):
        """Starts the node alone on each of those disks, and yields the promise."""
        cuts, host = list(self.cuts()), self._host
        crash_all(cluster.hosts)
        for host.disk, promise in cuts:
            host.start()
            cluster.until(lambda: not host.node.server.loading, 10_000)
            yield promise
            host.crash()


def standalone(**settings):
    cluster = SimCluster(1, 1, cluster_enabled="no", databases="1", **settings)
    return cluster, cluster.hosts[0]


def call(host, *args):
    reply = host.call(*args)
    assert not isinstance(reply, ErrorReply), reply
    return reply


def push(host, acked, count=1):
    for _ in range(count):
        value = b"%0300d" % len(acked)
        call(host, "RPUSH", KEY, value)
        acked.append(value)


def assert_has(host, acked, count):
    found = call(host, "LRANGE", KEY, "0", "-1")
    assert found == acked[: max(count, len(found))]


@pytest.mark.parametrize("command", ["SAVE", "BGSAVE"])
def test_a_save(command):
    (cluster, host), acked, saved = standalone(), [], 0
    images = Images(host, lambda: saved)
    for _ in range(2):
        push(host, acked, 3)
        call(host, command)
        cluster.until(lambda: not host.node.server.dirty, 1000)
        saved = len(acked)
    for count in images.restarts(cluster):
        assert_has(host, acked, count)


def rewrite(cluster, host, acked, *command):
    host.disk.rewrite_ms = 10
    call(host, *command)
    while b"aof_rewrite_in_progress:0\r\naof_rewrite_scheduled:0" not in call(host, "INFO", "persistence"):
        push(host, acked)
        cluster.simulation.run_for(10)


@pytest.mark.parametrize("policy", ["always", "everysec", "no"])
def test_an_aof_rewrite(policy):
    (cluster, host), acked, synced = standalone(appendonly="yes", appendfsync=policy), [], 0
    images = Images(host, lambda: len(acked) if policy == "always" else synced)
    push(host, acked, 3)
    rewrite(cluster, host, acked, "BGREWRITEAOF")
    synced = 3
    push(host, acked)
    cluster.simulation.run_for(1500)
    synced = 3 if policy == "no" else len(acked)
    for count in images.restarts(cluster):
        assert_has(host, acked, count)


def test_a_rewrite_among_overlapping_batches():
    cluster, host = standalone(**AOF)
    host.disk.fault, host.disk.slow_ms, host.disk.rewrite_ms = "slow", 20, 10
    writer, sent = Connection(cluster, host), []
    images = Images(host, lambda: len(writer.replies))
    while len(sent) < 5 or host.node.persistence.aof_rewriter.is_running:
        sent.append(b"%d" % len(sent))
        writer.send("RPUSH", KEY, sent[-1])
        if len(sent) == 3:
            cluster.send(host.host, "BGREWRITEAOF")
        cluster.simulation.run_for(13)
    cluster.simulation.run_for(100)
    assert writer.replies == list(range(1, len(sent) + 1))
    for count in images.restarts(cluster):
        assert_has(host, sent, count)


def test_enabling_the_aof():
    (cluster, host), acked, is_on = standalone(appendfsync="always"), [], False
    images = Images(host, lambda: len(acked) * is_on)
    push(host, acked)
    rewrite(cluster, host, acked, "CONFIG", "SET", "appendonly", "yes")
    is_on = True
    push(host, acked, 2)
    host.settings["appendonly"] = "yes"
    for count in images.restarts(cluster):
        assert_has(host, acked, count)


def test_a_cut_after_a_restart_from_a_kill_during_a_rewrite():
    for changes in range(30):
        (cluster, host), acked = standalone(**AOF), []
        push(host, acked)
        host.disk.changes_left = changes
        cluster.send(host.host, "BGREWRITEAOF")
        cluster.simulation.run_for(200)
        host.crash()
        host.disk.changes_left = None
        host.start()
        push(host, acked)
        host.crash()
        host.disk.cut_power(random.Random(2))  # This seed loses all unsynced names.
        host.start()
        assert_has(host, acked, 2)


@pytest.mark.parametrize(("command", "name"), [("CONFIG REWRITE", "redis.conf"), ("ACL SAVE", "users.acl")])
def test_a_rewritten_text_file(command, name):
    (_, host), is_done = standalone(), False
    host.disk.contents[name] = old = b"\n"
    host.node.options.aclfile, host.node.server.host.config_path = "users.acl", "redis.conf"
    images = Images(host, lambda: is_done)
    call(host, *command.split())
    is_done, new = True, host.disk.contents[name]
    assert new != old
    for disk, was_done in images.cuts():
        assert disk.contents[name] in ((new,) if was_done else (old, new))


def test_the_first_start():
    cluster = SimCluster(1, 1, **AOF)
    (host,), node_id = cluster.hosts, None
    host.crash()
    host.disk = SimDisk()
    images = Images(host, lambda: node_id)
    host.start()
    node_id = call(host, "CLUSTER", "MYID")
    for promised in images.restarts(cluster):
        assert promised in (None, call(host, "CLUSTER", "MYID"))


def assert_same_node_with_data(shard, host, images):
    node_id = host.node.core.me.node_id
    for promise in images.restarts(shard):
        assert host.node.core.me.node_id == node_id
        assert host.node.server.stored_count() == 1
        yield promise


def written_shard(**settings):
    shard = Unsharded(**AOF, cluster_write_acks="1", **settings)
    shard.write()
    shard.run(1500)
    return shard


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
@pytest.mark.ci_cases(1)
def test_a_full_sync(load):
    shard = written_shard(repl_diskless_load=load)
    host = shard.replica
    images = Images(host)
    host.node.server.replica_side.link.wants_full_sync = True
    call(host, "CLIENT", "KILL", "TYPE", "master")
    shard.run(2000)
    assert list(assert_same_node_with_data(shard, host, images))


def test_marking_a_node_as_failed():
    shard = written_shard()
    images = Images(shard.primary)
    shard.replica.crash()
    shard.run(6000)
    assert list(assert_same_node_with_data(shard, shard.primary, images))


@pytest.mark.parametrize("index", [0, 1])
@pytest.mark.ci_cases(1)
def test_an_election(index):
    shard = written_shard()
    host = shard.replicas[index]
    other = shard.replicas[1 - index].node.core
    # The winner needs this node's vote, so an epoch in which the other node knows a winner is on this disk.
    images = Images(host, lambda: max(peer.config_epoch for peer in other.peers.values()))
    shard.primary.crash()
    shard.until(lambda: any(each.node.core.me.owned for each in shard.replicas), 20_000)
    shard.run(1500)
    for epoch in assert_same_node_with_data(shard, host, images):
        assert host.node.core.current_epoch >= epoch


def test_nodes_conf_on_a_full_disk():
    (_, host), saved = standalone(), 0
    texts = [b"%d" % number * size for number, size in enumerate((900, 1200, 600, 700))]
    host.world.files.replace("nodes.conf", texts[0], durable=True)
    images = Images(host, lambda: saved)
    host.disk.fault = "full"
    for text in texts[1:]:
        host.world.files.replace("nodes.conf", text, durable=True)
        saved += 1
    for disk, number in images.cuts():
        assert disk.contents["nodes.conf"] in texts[number : number + 2]


def test_a_shared_change():
    shard, is_done = Sharing(**AOF, cluster_write_acks="1"), False
    shard.write()
    assert shard.standalone().call("ACL", "SETUSER", "old") == b"OK"
    shard.run(1500)
    host, absent = shard.replicas
    images = Images(host, lambda: is_done)
    absent.crash()  # The change then needs the disks of both other nodes.
    assert shard.standalone().call("ACL", "SETUSER", "new") == b"OK"
    shard.run(200)
    is_done = True
    for was_done in assert_same_node_with_data(shard, host, images):
        assert user(host, "old")
        assert user(host, "new") or not was_done
