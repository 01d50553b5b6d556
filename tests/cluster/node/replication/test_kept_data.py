"""A standalone replica keeps its keys from a primary that has returned without its data."""

import pytest

from starling.tools.sim.nodes.cluster import PORT
from tests.cluster.node.replication.pairs import keys, start_replica
from tests.cluster.node.simulated import info_fields, logged, restart, standalone


def configure_primary(cluster, replica, primary):
    """A simulated host's settings take only one argument each."""
    build = cluster.options

    def options(replicaof=None, **settings):
        built = build(**settings)
        built.replicaof = replicaof
        return built

    cluster.options, replica.settings["replicaof"] = options, (primary.host, PORT)


def synced(**settings):
    cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0", **settings)
    primary.call("SET", "old", "1")
    start_replica(cluster, replica, primary)
    configure_primary(cluster, replica, primary)
    cluster.run(500)
    return cluster, primary, replica


def return_with(host, files):
    host.crash()
    host.disk.contents.clear()
    host.disk.contents.update(files)
    host.start()


def is_held(replica):
    return "master_sync_held" in info_fields(replica.call("INFO", "replication"))


def follows(cluster, primary, replica):
    cluster.until(lambda: replica.node.server.replica_side.link_up, 5000)
    cluster.run(200)
    has_file = "dump.rdb.held" in replica.disk.contents
    return keys(replica.node) == keys(primary.node) and not is_held(replica) and not has_file


def test_a_replica_keeps_its_keys_through_restarts_until_replicaof_is_repeated():
    cluster, primary, replica = synced()
    return_with(primary, {})
    primary.call("MSET", "new", "1", "newer", "1")
    for restarted in ((), (replica,), (primary,), (primary, replica)):
        restart(*restarted)
        cluster.run(2200)
        assert keys(replica.node) == {b"old"}
        assert is_held(replica)
    assert logged(replica, "MASTER has started without its data")
    assert replica.call("REPLICAOF", primary.host, str(PORT)) == b"OK"
    assert follows(cluster, primary, replica)
    assert keys(replica.node) == {b"new", b"newer"}


def test_a_replica_that_was_down_keeps_its_keys_until_the_primary_has_its_files_again():
    cluster, primary, replica = synced()
    files = dict(primary.disk.contents)
    replica.crash()
    return_with(primary, {})
    replica.start()
    cluster.run(1200)
    assert is_held(replica)
    return_with(primary, files)
    assert follows(cluster, primary, replica)
    assert keys(replica.node) == {b"old"}


def test_a_held_replica_can_be_promoted_and_refill_its_primary():
    cluster, primary, replica = synced()
    return_with(primary, {})
    cluster.until(lambda: is_held(replica), 5000)
    replica.call("REPLICAOF", "NO", "ONE")
    start_replica(cluster, primary, replica)
    assert keys(primary.node) == {b"old"}


def test_a_cache_follows_its_empty_primary():
    cluster, primary, replica = synced(appendonly="no", save="")
    return_with(primary, {})
    cluster.run(100)
    assert follows(cluster, primary, replica)
    assert not keys(replica.node)


@pytest.mark.parametrize("restarts", [0, 2])
def test_a_replica_follows_a_flushall_that_it_has_missed(restarts):
    cluster, primary, replica = synced(repl_backlog_ttl="1")
    replica.crash()
    cluster.run(3000)
    primary.call("FLUSHALL")
    for _ in range(restarts):
        restart(primary)
        cluster.run(200)
    replica.start()
    assert follows(cluster, primary, replica)


@pytest.mark.parametrize("by", ["command", "directive"])
def test_a_first_replicaof_replaces_the_keys(by):
    cluster, (primary, replica) = standalone(2, real_defaults=True, repl_diskless_sync_delay="0")
    replica.call("SET", "own", "1")
    if by == "command":
        replica.call("REPLICAOF", primary.host, str(PORT))
    else:
        configure_primary(cluster, replica, primary)
        restart(replica)
    assert follows(cluster, primary, replica)
    assert not keys(replica.node)


def test_a_replica_follows_a_new_primary_that_it_is_sent_to():
    cluster, (first, second, replica) = standalone(3, real_defaults=True, repl_diskless_sync_delay="0")
    first.call("SET", "old", "1")
    start_replica(cluster, replica, first)
    replica.call("REPLICAOF", second.host, str(PORT))
    assert follows(cluster, second, replica)
