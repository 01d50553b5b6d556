"""The tools on a standalone primary with chained replicas."""

import re

import pytest

from starling.testing import Cluster
from tests.support.server_process import REDIS_7_0, STARLING
from tests.tools.importing.sides import Side

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("standalone")]

LIMIT = "min-replicas-to-write"
each_kind = pytest.mark.parametrize("kind", [STARLING, REDIS_7_0, "valkey-9.1"])


@pytest.fixture
def kind():
    return REDIS_7_0


@pytest.fixture
def chain(launch, kind):
    """A primary, its replica, and that one's replica."""
    servers = [launch(kind, "--repl-diskless-sync-delay", "0", config="") for _ in range(3)]
    servers[0].run("SET a 1")
    servers[1].replicate(servers[0])
    servers[2].replicate(servers[1])
    return servers


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"node_timeout_ms": 60_000, "cluster_settle_ms": 200, "write_acks": 0}
    with Cluster(tmp_path_factory.mktemp("target"), unsharded=True, **options) as started:
        yield started


@pytest.fixture
def target(cluster):
    (side := Side([cluster.primary()])).run("CLUSTER IMPORT END FORCE")
    cluster.reset()
    return side.address


def limits(servers):
    return [int(each.do("CONFIG", "GET", LIMIT).split()[-1]) for each in servers]


@each_kind
def test_settings_reach_the_server_and_all_replicas_below_it(chain, starling):
    assert "on 3 nodes" in starling("config", "set", chain[0].address, LIMIT, 1)
    assert limits(chain) == [1, 1, 1]
    assert "on 2 nodes" in starling("config", "set", chain[1].address, LIMIT, 2)
    assert limits(chain) == [1, 2, 2]
    starling("acl", "setuser", chain[0].address, "billing", "on", ">secret")
    assert b"billing" in chain[2].do("ACL", "USERS")
    chain[1].run(f"CONFIG SET {LIMIT} 1")
    assert chain[2].address in starling("config", "diff", chain[0].address, code=1)


def test_a_replica_that_cannot_be_asked_for_its_replicas_fails_a_change(chain, starling):
    chain[1].run("ACL SETUSER default -info")
    output = starling("config", "set", chain[0].address, LIMIT, 1, code=1)
    assert f"Not applied: {chain[1].address}: NOPERM" in output
    assert limits(chain) == [1, 0, 0]


def test_a_server_at_the_announced_address_of_a_chained_replica_is_spared(chain, launch, starling):
    bystander = launch(REDIS_7_0)
    launch(REDIS_7_0, "--replica-announce-port", str(bystander.port)).replicate(chain[2])
    assert "different replication id" in starling("config", "set", chain[0].address, LIMIT, 1, code=1)
    assert limits([*chain, bystander]) == [1, 1, 1, 0]


@pytest.mark.parametrize("kind", [STARLING])
def test_the_data_check_finds_the_whole_chain_from_any_name_of_any_server(chain, starling):
    for server in chain:
        assert starling("check", f"localhost:{server.port}", "--data").count("[OK]") == 2


@each_kind
def test_an_import_closes_the_whole_chain_and_a_rehearsal_changes_nothing(chain, target, starling):
    arguments = "import", chain[0].address, target, "--yes", "--database", 0
    for server in chain:
        server.run("CONFIG RESETSTAT")
    starling(*arguments, "--rehearse")
    for server in chain:
        assert not re.search(rb"config\|(set|rewrite)|replicaof|pause", server.do("INFO", "commandstats"))
    starling(*arguments)
    assert min(limits(chain)) > 1000


@each_kind
def test_a_backup_reads_a_direct_replica_and_a_restore_reaches_the_chain(chain, starling, tmp_path):
    assert f"from replica {chain[1].address}" in starling("backup", chain[0].address, tmp_path / "backup")
    chain[0].run("FLUSHALL")
    starling("restore", chain[0].address, tmp_path / "backup", "--yes")
    chain[2].catch_up(chain[0])
    assert chain[2].do("GET", "a") == b"$1\r\n1\r\n"
