"""Tests that upgraded nodes can return to the latest release after a crash, with the files that it left."""

import signal

import pytest

from starling.tools.lib.errors import AdminError
from tests.e2e.mixed import MixedUnshardedCluster
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

OPTIONS = {"enable-debug-command": "yes", "shutdown-on-sigterm": "nosave"}


def upgrade_all_but_one(cluster):
    """Returns the ports of the new primary, the new replica and the old replica."""
    old, replicas = cluster.wait_for_roles()
    for port in replicas:
        cluster.replace(port, upgrade=True)
    cluster.fail_over_to(replicas[0])
    assert cluster.wait_for_roles()[0] == replicas[0]
    return *replicas, old


def serving_primary(cluster):
    client = cluster.client(cluster.wait_for_roles()[0])
    until("the read lease", lambda: client.call("KEYS", "none") == [], despite=AdminError)
    return client


@pytest.mark.parametrize(("acks", "fsync"), [("0", "everysec"), ("1", "always")])
@pytest.mark.ci_cases(1)
def test_a_replica_with_older_data_is_not_elected(tmp_path, acks, fsync):
    """Each release must find the position of the last write in the files of the other's killed nodes."""
    options = OPTIONS | {"cluster-write-acks": acks, "appendfsync": fsync}
    with MixedUnshardedCluster(tmp_path, **options) as cluster:
        primary, replica, old = upgrade_all_but_one(cluster)
        client = serving_primary(cluster)
        for port in (primary, replica):  # The cron would end the AOF with a full trailer.
            cluster.client(port).call("DEBUG", "PAUSE-CRON", "1")
        for count in range(1, 41):
            assert client.call("INCR", "n") == count
            if count == 20:
                cluster.terminate(old)
        cluster.kill(primary, replica)
        for count, upgraded in enumerate((set(), {*cluster.ports}), 41):
            cluster.upgraded = upgraded
            cluster.restart(old, replica, primary)
            assert serving_primary(cluster).call("INCR", "n") == count
            owner, replicas = cluster.wait_for_roles()
            cluster.kill(owner, *replicas)


def test_a_damaged_copy_is_not_elected(tmp_path):
    with MixedUnshardedCluster(tmp_path, **OPTIONS | {"cluster-write-acks": "0"}) as cluster:
        primary, *replicas = upgrade_all_but_one(cluster)
        client = serving_primary(cluster)
        until("the AOFs", lambda: client.call_all([("INCR", "n"), ("WAITAOF", 1, 2, 2000)])[1] == [1, 2])
        for port in cluster.ports:
            cluster.client(port).call("CONFIG", "SET", "appendfsync", "always")
        client.call("DEBUG", "PAUSE-CRON", "1")
        for value in ["other"] * 20 + ["intact"]:
            client.call_all([("SET", "key", value), ("WAITAOF", 1, 2, 0)])
        cluster.signal(primary, signal.SIGSTOP)
        cluster.kill(*replicas, primary)
        files = cluster.node_dir(primary).folder.glob("appendonlydir/*.incr.aof")
        (file,) = (each for each in files if b"intact" in each.read_bytes())
        file.write_bytes(file.read_bytes().replace(b"intact", b"broken"))
        cluster.upgraded = set()
        cluster.restart(primary, *replicas)
        assert serving_primary(cluster).call("GET", "key") == b"intact"
