"""Tests that an unsharded cluster keeps data that is only in a database other than 0, on simulated nodes."""

import os
import random

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.protocol.resp.types import ErrorReply
from starling.tools.sim.nodes.world import SimDisk
from tests.cluster.core.discovery.seeded import remove
from tests.cluster.node.autopilot.stability import until_stable
from tests.cluster.node.replication.shard import AOF, KEY, data_files, put_files
from tests.cluster.node.replication.unsharded import Unsharded

pytestmark = pytest.mark.slow

DATABASE = "9"


class InOtherDatabase(Unsharded):
    def __init__(self, count=3, seed=1, **settings):
        super().__init__(count, seed, **settings)
        self.write()
        self.run(1000)

    def selecting(self, host, database=DATABASE):
        client = self.client(host.host)
        assert client.call("SELECT", database) == b"OK"
        return client

    def write(self, count=3):
        client = self.selecting(self.owner())
        for _ in range(count):
            value = b"%d" % len(self.written)
            assert client.call("RPUSH", KEY, value) == len(self.written) + 1
            self.written.append(value)
        self.run(50)

    def held_by(self, host):
        assert not host.node.server.databases[0]
        client = self.selecting(host)
        client.call("READONLY")
        return client.call("LRANGE", KEY, "0", "-1")


def keys(host):
    return {each.index: sorted(each.keys()) for each in host.node.server.databases if len(each)}


@pytest.mark.parametrize("is_saved", [False, True])
def test_a_restarted_primary_with_less_data_hands_over(is_saved):
    cluster = InOtherDatabase(cluster_fast_failover="no")
    if is_saved:
        cluster.primary.call("SAVE")
        cluster.write()
    cluster.restart(cluster.primary)
    cluster.until(lambda: cluster.owner() is not cluster.primary, 10_000)
    cluster.assert_nothing_lost()


def test_after_a_restart_of_all_nodes_the_one_with_the_data_wins():
    cluster = InOtherDatabase()
    cluster.replica.call("SAVE")
    cluster.restart(*cluster.hosts)
    cluster.until(lambda: cluster.owner() is cluster.replica, 20_000)
    cluster.assert_nothing_lost()


@pytest.mark.parametrize("preamble", ["yes", "no"])
def test_all_nodes_restart_from_their_append_only_files(preamble):
    cluster = InOtherDatabase(aof_use_rdb_preamble=preamble, **AOF)
    for host in cluster.hosts:
        host.call("BGREWRITEAOF")
    cluster.run(500)
    cluster.write()
    cluster.restart(*cluster.hosts)
    cluster.assert_nothing_lost()


def test_a_partial_resync_continues_in_the_selected_database():
    cluster = InOtherDatabase()
    cluster.replica.call("SAVE")
    cluster.replica.crash()
    cluster.write()
    full_syncs = cluster.primary.node.server.primary_side.full_syncs
    cluster.replica.start()
    cluster.assert_nothing_lost()
    assert cluster.primary.node.server.primary_side.full_syncs == full_syncs


@pytest.mark.parametrize("seed", range(int(os.environ.get("STARLING_DATABASE_RUNS", "1"))))
def test_random_failovers_and_restarts_lose_nothing(seed):
    draw = random.Random(seed)
    cluster = InOtherDatabase(seed=seed, **(AOF if seed % 3 == 2 else {}))
    for _ in range(6):
        host, fault = draw.choice(cluster.hosts), draw.choice(["crash", "save", "wipe", "failover", "cut"])
        if fault == "failover":
            host.call("CLUSTER", "FAILOVER")
        elif fault == "cut":
            cluster.isolate(host)
        else:
            if fault == "save":
                host.call("SAVE")
                cluster.write(draw.randrange(2))
            host.crash()
        cluster.run(draw.choice([20, 1000, 7000]))
        cluster.network.heal()
        if not host.world.alive:
            if fault == "wipe":
                put_files(host, {})
            host.start()
        cluster.run(3000)
        cluster.assert_nothing_lost()
        cluster.write(draw.randrange(3))
    cluster.assert_nothing_lost()


def test_a_primary_with_keys_cannot_be_reset_and_a_reset_replica_keeps_none():
    cluster = InOtherDatabase(**AOF)
    assert isinstance(cluster.primary.call("CLUSTER", "RESET", "HARD"), ErrorReply)
    cluster.replica.call("SAVE")
    cluster.isolate(cluster.replica)
    assert cluster.replica.call("CLUSTER", "RESET", "HARD") == b"OK"
    cluster.restart(cluster.replica)
    cluster.run(100)
    assert keys(cluster.replica) == {}
    assert cluster.held_by(cluster.primary) == cluster.written


def test_a_released_replica_keeps_no_keys():
    cluster = InOtherDatabase(4, **AOF)
    me = cluster.replica.node.core.me.node_id
    assert cluster.primary.call("CLUSTER", "DRAIN", me) == b"OK"
    cluster.until(lambda: cluster.replica.node.core.management.saved.is_released, 20_000)
    cluster.isolate(cluster.replica)
    cluster.restart(cluster.replica)
    cluster.run(100)
    assert keys(cluster.replica) == {}


def test_a_removed_node_sets_its_files_aside():
    cluster = InOtherDatabase(4, cluster_replace_after_ms="500", **AOF)
    old_id, files = cluster.replica.node.core.me.node_id, data_files(cluster.replica)
    cluster.replica.crash()
    cluster.until(lambda: cluster.replica not in cluster.voters(), 30_000)
    remove(cluster, cluster.replica)
    cluster.replica.start()
    cluster.until(lambda: cluster.replica.node.core.me.node_id != old_id, 30_000)
    cluster.run(1000)
    assert keys(cluster.replica) == {}
    kept = data_files(cluster.replica)
    del files["appendonlydir.owner"]  # It names the server, which stays.
    assert all(kept[f"removed-1/{name}"].startswith(data) for name, data in files.items())


def test_a_new_node_that_holds_keys_takes_no_slot_and_is_not_overwritten():
    cluster = InOtherDatabase()
    cluster.primary.call("SAVE")
    host = cluster.replica
    host.crash()
    host.disk = SimDisk()
    put_files(host, data_files(cluster.primary))
    host.start()
    cluster.run(4000)
    core = host.node.core
    assert not (core.me.claims or core.members.others)
    assert "keys" in core.discovery.reason
    assert keys(host) == {9: [KEY.encode()]}


def test_the_usage_report_counts_the_keys():
    assert InOtherDatabase().primary.node.cluster.autopilot._meter.usage().keys == 1


@pytest.mark.parametrize(
    ("write", "database", "key"),
    [
        ("SET new 1", DATABASE, "new"),
        (f"MOVE {KEY} 2", DATABASE, KEY),
        (f"MOVE {KEY} 2", "2", KEY),
        (f"COPY {KEY} new DB 2", "2", "new"),
        (f"SWAPDB {DATABASE} 2", "2", KEY),
        ("FLUSHDB", DATABASE, KEY),
    ],
)
def test_a_read_never_sees_a_write_that_the_replicas_lack(write, database, key):
    cluster = InOtherDatabase(cluster_node_timeout="15000", cluster_write_acks="2")
    writer, reader = cluster.selecting(cluster.primary), cluster.selecting(cluster.primary, database)
    cluster.replica.world.pause()
    assert writer.call(*write.split()).startswith(b"UNCERTAIN")
    assert reader.call("EXISTS", key).startswith(b"NOREPLICAS")
    if write.startswith(("SET", "MOVE", "COPY")):
        assert reader.call("EXISTS", "other", "keys") == 0
        assert reader.call("EXISTS", "other", key).startswith(b"NOREPLICAS")


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_a_replica_that_lacks_a_database_keeps_its_data_and_is_not_elected(load):
    cluster = Unsharded(repl_diskless_load=load)
    cluster.write()
    small = cluster.replica
    cluster.changed = {"databases": "4"}
    cluster.restart(small)
    cluster.settle()
    cluster.write()
    client = cluster.client(cluster.primary.host)
    client.call("SELECT", DATABASE)
    assert client.call("SET", KEY, "nine") == b"OK"
    assert b"raise the 'databases' directive" in small.call("INFO", "replication")
    assert cluster.held_by(small) == cluster.written
    cluster.until(lambda: b"more than 4 databases" in small.call("INFO", "replication"), 20_000)
    assert cluster.held_by(small) == cluster.written
    cluster.primary.crash()
    cluster.until(lambda: any(host.node.core.me.owned for host in cluster.alive()), 10_000)
    assert cluster.owner() is cluster.replicas[1]
    cluster.changed = {}
    cluster.restart(small)
    cluster.assert_nothing_lost()
    assert keys(small) == {0: [KEY.encode()], 9: [KEY.encode()]}


def test_a_replica_with_fewer_databases_does_not_resume_in_a_missing_one():
    cluster = InOtherDatabase()
    client = cluster.selecting(cluster.primary)
    client.call("DEL", KEY)
    cluster.replica.call("SAVE")
    cluster.changed = {"databases": "4"}
    cluster.restart(cluster.replica)
    cluster.settle()
    assert client.call("SET", KEY, "nine") == b"OK"
    cluster.run(100)
    assert keys(cluster.replica) == {}
    assert cluster.replica.node.replication.divergence.error


@pytest.mark.parametrize("line", ["SELECT 9", "MOVE k 9", "COPY k k REPLACE DB 9", "SWAPDB 9 0"])
def test_a_node_does_not_start_from_an_append_only_file_with_a_missing_database(line):
    cluster = Unsharded(**AOF)
    client = cluster.client(cluster.primary.host)
    for each in ("SET k 0", line, "SET k 1"):
        client.call(*each.split())
    cluster.run(100)
    cluster.changed = {"databases": "4"}
    with pytest.raises(StartError, match="uses database 9, but 'databases' is 4"):
        cluster.restart(cluster.replica)


def test_a_replica_that_skipped_writes_does_not_win_after_a_restart_of_all_nodes():
    cluster = Unsharded(**AOF)
    small, cluster.changed = cluster.replica, {"databases": "4"}
    cluster.restart(small)
    cluster.settle()
    client, cluster.changed = cluster.client(cluster.primary.host), {}
    for line in ("SELECT 9", "SET nine 1", "SELECT 0", "SET zero 1"):
        assert client.call(*line.split()) == b"OK"
    put_files(cluster.primary, {})
    cluster.restart(*cluster.hosts)
    cluster.settle()
    assert [keys(host) for host in cluster.hosts] == [{0: [b"zero"], 9: [b"nine"]}] * 3


@pytest.mark.parametrize("balance", ["memory", "load"])
def test_the_autopilot_does_not_wait_for_slot_measurements(balance):
    until_stable(InOtherDatabase(cluster_balance=balance))
