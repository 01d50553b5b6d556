"""Starts the clusters that each format version has left: stopped, crashed, or in the middle of their work."""

import pytest
from redis import RedisError

from starling.tools.cli import main
from tests.stored.opened import each_sample, each_version, read_data
from tests.stored.reading import connect, info, members, shards
from tests.stored.samples import versions
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]


def assert_whole(cluster):
    assert cluster.data() == cluster.record["data"]
    cluster.assert_nodes_as_recorded()
    for port in cluster.ports:
        assert shards(members(cluster.raw(port))) == shards(cluster.record["members"])
    cluster.assert_writes()


def login(cluster):
    tls = cluster.local.tls.cli_args() if cluster.local.tls else []
    return [*tls, *(["-a", cluster.record["password"]] if "password" in cluster.record else [])]


def restore(cluster, *flags):
    """Empties the cluster, and restores the sample's backup."""
    for owner in cluster.owners():
        until("a flush", lambda owner=owner: owner.execute_command("FLUSHALL"), despite=RedisError)
    backup = str(cluster.local.folder / "backup")
    assert main(["restore", cluster.address, backup, "--yes", "--replace", *flags]) == 0


@each_sample("sharded", "unsharded")
@pytest.mark.ci_cases(6)
def test_up_starts_a_folder_whole(unpacked, version, sample):
    alone = unpacked(version, sample)
    alone.restart(alone.port)  # Without its peers, a node shows the roles that it has loaded.
    assert members(alone.raw(alone.port)) == alone.record["members"]
    alone.stop()

    cluster = unpacked(version, sample)
    cluster.up()
    assert_whole(cluster)
    assert main(["check", cluster.address, "--data", *login(cluster)]) == 0
    if sample == "unsharded":
        with connect(cluster.port + 3) as standalone:
            assert standalone.execute_command("GET", "n") == b"40"


@each_sample("sharded", "unsharded")
@pytest.mark.ci_cases(2)
def test_a_folder_is_still_whole_after_this_release_has_saved_it(unpacked, version, sample):
    cluster = unpacked(version, sample)
    cluster.up()
    cluster.assert_writes()
    cluster.down()
    cluster.up()
    assert_whole(cluster)


@pytest.mark.parametrize("version", [each for each in versions("unsharded") if each >= 5])
@pytest.mark.ci_cases(2)
def test_two_crashed_replicas_serve_without_their_primary(unpacked, version):
    cluster = unpacked(version, "unsharded")
    cluster.restart(*set(cluster.ports) - {*cluster.recorded_primaries()})
    [elected] = until("an election", cluster.owners)
    until("a write", lambda: elected.execute_command("SET", "n", 40), despite=RedisError)
    assert read_data(elected) == cluster.record["data"]
    cluster.assert_nodes_as_recorded()


@each_version("unsharded")
@pytest.mark.ci_cases(2)
def test_the_backup_of_an_unsharded_cluster_restores_with_its_settings(unpacked, version):
    cluster = unpacked(version, "unsharded")
    cluster.up()
    [primary] = cluster.recorded_primaries()
    if version >= 6:
        assert "has every write that this node has acknowledged" in cluster.log(primary)
    if version >= 5:
        cluster.client(primary).call("CLUSTER", "SHARED", "ACL", "DELUSER", "app")
        cluster.client(primary).call("CLUSTER", "SHARED", "CONFIG", "SET", "slowlog-max-len", 1)
    restore(cluster, *["--with-settings", "--replace-passwords"] * (version >= 5))
    assert cluster.data() == cluster.record["backup"]
    cluster.assert_nodes_as_recorded()


@each_sample("moving-in-snapshots", "moving")
def test_an_undecided_hand_over_finishes_and_the_backup_restores(unpacked, version, sample):
    cluster = unpacked(version, sample)
    record = cluster.record
    for port in cluster.recorded_primaries():
        cluster.restart(port)
        offset = int(info(cluster.raw(port), "replication")["master_repl_offset"])
        assert offset >= cluster.recorded[port]["offset"] > 0
    cluster.start_all()
    [spare] = (cluster.raw(port) for port, node in cluster.recorded.items() if node["id"] == record["spare"])
    until("the hand-over", lambda: members(spare)[record["spare"]][1] == [record["moving"]])
    cluster.assert_nodes_as_recorded()
    views = "".join(cluster.client(port).text("CLUSTER", "NODES") for port in cluster.ports)
    assert f"[{record['open_slot']}->-" in views
    assert main(["fix", cluster.address]) == 0
    cluster.wait_until_ok()
    assert cluster.data() == record["data"]

    spare.execute_command("CONFIG", "SET", "cluster-write-acks", "0")  # It has no replica.
    restore(cluster)
    assert cluster.data() == record["data"]


@each_version("volumes")
def test_the_charts_volumes_open_in_new_pods(unpacked, version):
    cluster = unpacked(version, "volumes")
    for _ in range(2):
        cluster.start_all()
        cluster.wait_until_ok(60)
        assert_whole(cluster)
        cluster.kill(*cluster.ports)


@each_sample("import-in-aofs", "import-in-snapshots", "import-in-shards")
def test_an_unfinished_import_keeps_its_stage_and_data(unpacked, version, sample):
    cluster = unpacked(version, sample)
    primaries = cluster.recorded_primaries()
    # The replicas start first, so that they show what they have loaded.
    for port in sorted(cluster.ports, key=lambda port: port in primaries):
        cluster.restart(port)
        assert info(cluster.raw(port), "cluster")["import_stage"] == cluster.record["stage"]
        assert len(info(cluster.raw(port), "keyspace")) == (3 if len(primaries) == 1 else 1)
    cluster.wait_until_ok(60)
    cluster.assert_nodes_as_recorded()
    for owner in cluster.owners():
        end = "CLUSTER", "IMPORT", "END", "FORCE"
        until("the end", lambda owner=owner, end=end: owner.execute_command(*end), despite=RedisError)
    assert cluster.data() == cluster.record["data"]
    cluster.assert_writes()
