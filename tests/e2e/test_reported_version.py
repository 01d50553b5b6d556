"""Tests that the reported Redis version changes nothing for files, replicas, or release 1.3 and its tools."""

import pytest

from starling.testing import Cluster
from starling.tools.up.local import HOST
from tests.e2e.mixed import MixedUnshardedCluster
from tests.peers.content import content
from tests.peers.workloads import EVERY_TYPE, FIELD_EXPIRY
from tests.support import releases
from tests.support.process import output_of

pytestmark = pytest.mark.e2e

DIRECTIVE = "reported-redis-version"


def old_tool():
    return releases.node_command(releases.LATEST)[:-1]


def heading(path):
    """Returns the RDB version and the auxiliary fields up to the file's time."""
    return path.read_bytes().partition(b"ctime")[0]


def test_files_begin_as_those_of_1_3(launch):
    old = releases.node_command(releases.LATEST)
    found = []
    for command in (None, old):
        node = launch("starling", "--appendonly", "yes", command=command)
        node.run(*EVERY_TYPE, "SAVE")
        node.rewrite_aof()
        files = node.folder / "dump.rdb", *node.folder.glob("appendonlydir/*.base.rdb")
        found.append((node.info("server", "redis_version"), [*map(heading, files)]))
    assert found == [(version, found[1][1]) for version in ("8.4.0", "7.4.7")]
    assert [b"redis-ver\x057.4.7" in each for each in found[0][1]] == [True, True]


def test_the_tools_of_1_3_move_data_through_this_release(launch, tmp_path):
    source, restored = launch("starling"), launch("starling")
    replica = launch("starling", command=releases.node_command(releases.LATEST))
    replica.replicate(restored)
    source.run(*EVERY_TYPE, "PERSIST number", *FIELD_EXPIRY)
    output_of(*old_tool(), "backup", f"{HOST}:{source.port}", tmp_path / "backup")
    output_of(*old_tool(), "restore", f"{HOST}:{restored.port}", tmp_path / "backup", "--yes")
    replica.catch_up(restored)
    assert content(replica) == content(restored) == content(source)
    with Cluster(unsharded=True, write_acks=0, node_timeout_ms=30_000) as cluster:
        target = cluster.primary()
        output_of(*old_tool(), "import", f"{HOST}:{source.port}", f"{target.host}:{target.port}", "--yes")
        assert source.do("DBSIZE") == b":%d\r\n" % cluster.client().dbsize()


@pytest.mark.release
def test_the_directive_can_be_shared_and_unset_beside_nodes_of_1_3(tmp_path, by_tls):
    with MixedUnshardedCluster(tmp_path / "cluster", releases.LATEST, tls=by_tls) as cluster:
        cluster.wait_for_status("a stable cluster", lambda status: status.is_stable)
        new, *old = cluster.ports

        def versions():
            return [cluster.client(port).call("HELLO")[3] for port in cluster.ports]

        def share(*change):
            return cluster.client(new).pipeline([("CLUSTER", "SHARED", "CONFIG", *change)])[0]

        cluster.replace(new, upgrade=True)
        assert versions() == [b"8.4.0", b"7.4.7", b"7.4.7"]
        assert "PARTIAL" in str(share("SET", DIRECTIVE, "7.4"))
        assert versions() == [b"7.4.7"] * 3
        for port, upgrade in zip(old, (True, False), strict=True):
            for tool in (old_tool(), cluster.command_of("starling")):
                output_of(*tool, "status", f"{HOST}:{new}", "--can-stop", f"{HOST}:{port}", "--wait")
            cluster.replace(port, upgrade=upgrade)
        assert versions() == [b"7.4.7"] * 3
        assert share("UNSET", DIRECTIVE) == b"OK"
        assert versions() == [b"8.4.0", b"8.4.0", b"7.4.7"]
        assert DIRECTIVE not in output_of(*old_tool(), "check", f"{HOST}:{new}")
