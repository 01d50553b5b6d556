"""Documents survive slot moves, backups, restores and imports."""

import json
from random import Random

import pytest

from starling.testing import Cluster
from tests.support.documents import MODULE, document_requests, documents, launch_with_json
from tests.support.server_process import REDIS_7_0, STARLING
from tests.support.waiting import repeating
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
either_server = pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}


def node_id(node):
    return Side([node]).run("CLUSTER MYID").decode()


def fill(*nodes):
    """Each node redirects the requests that are not for it."""
    for node in nodes:
        Side(nodes).ask(node, *document_requests())


def test_slot_moves_keep_a_large_document_that_is_being_changed(tmp_path, starling):
    # In pure Python, compressing the document takes seconds, and redis-py repeats a write that times out.
    with Cluster(tmp_path, replicas=1, **OPTIONS) as cluster, cluster.client(socket_timeout=60) as client:
        primaries, counts = cluster.primaries(), []
        fill(*primaries)
        wanted, address = documents(*primaries), f"127.0.0.1:{primaries[0].port}"
        for method in ("atomic", "keys"):
            [owner] = (each for each in primaries if b"large86" in documents(each))
            target = next(each for each in primaries if each is not owner)
            ends = "--from", node_id(owner), "--to", node_id(target)
            with repeating(lambda: counts.append(client.json().numincrby("large86", "$.n", 1)), 0.002):
                starling("reshard", address, *ends, "--slots", 200, "--method", method, "--yes")
            assert b"large86" in documents(target)
        assert client.json().numincrby("large86", "$.n", -len(counts)) == [0]
        assert documents(*primaries) == wanted
        starling("check", address, "--data")


@either_server
def test_backup_and_restore(kind, launch, tmp_path, starling):
    first, second, third = launch(STARLING), launch_with_json(launch, kind), launch(STARLING)
    fill(first)
    wanted, random = documents(first), Random(1)
    first.ok("JSON.SET", "doubles", "$", json.dumps([random.lognormvariate(0, 30) for _ in range(5000)]))
    for source, target in ((first, second), (second, third)):
        folder = tmp_path / str(source.port)
        assert "warning" not in starling("backup", source.address, folder)
        starling("restore", target.address, folder, "--yes")
        assert documents(target).items() > wanted.items()
    third.run("JSON.NUMINCRBY large86 $.n 1")
    assert "large86" in starling("restore", third.address, folder, "--yes", code=1)


def test_a_restore_refuses_what_the_target_cannot_hold_before_it_writes(launch, starling):
    source, plain = launch(STARLING), launch(REDIS_7_0)
    fill(source)
    source.run("SET text 1", "SAVE", "FLUSHDB", "CONFIG SET proto-max-bulk-len 1mb")
    file = source.folder / "dump.rdb"
    assert "proto-max-bulk-len" in starling("restore", source.address, file, code=1)
    assert "ReJSON-RL, which the target lacks" in starling("restore", plain.address, file, code=1)
    assert source.do("DBSIZE") == plain.do("DBSIZE") == b":0\r\n"
    starling("restore", plain.address, file, "--skip-unsupported", "--yes")
    assert plain.do("DBSIZE") == b":1\r\n"


@either_server
@pytest.mark.parametrize("unsharded", [False, pytest.param(True, marks=pytest.mark.release)])
def test_import(kind, unsharded, launch, tmp_path, starling, before):  # noqa: F811
    source = launch_with_json(launch, kind, config="")
    fill(source)
    writes = "JSON.MSET a $ 1 b $ [] a $ 2", "JSON.MSET large86 $.n 5 c $ 1", "JSON.ARRAPPEND b $ 1"
    with Cluster(tmp_path / "target", replicas=0, unsharded=unsharded, **OPTIONS) as cluster:
        address = Side(cluster.nodes).address
        starling("import", source.address, address, "--rehearse", "--database", 0)
        wanted = {}
        before("CLUSTER IMPORTAPPLY", lambda: (source.run(*writes), wanted.update(documents(source))))
        starling("import", source.address, address, "--yes")
        assert documents(*cluster.primaries()) == wanted
