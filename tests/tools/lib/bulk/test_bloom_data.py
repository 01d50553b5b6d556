"""Bloom filters move between real servers in files, payloads, streams, slots, backups and imports."""

from contextlib import closing
from functools import partial
from hashlib import sha1
from random import Random

import pytest

from starling.testing import Cluster
from starling.tools.check_files.rdb import check_rdb
from starling.tools.lib.client.connection import Client
from tests.support.documents import MODULE
from tests.support.documents import launch_with_json as launch_with_module
from tests.support.server_process import STARLING
from tests.support.types.bloom import Requests, early_payload
from tests.support.waiting import repeating
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
either_server = pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}


def fill(*nodes):
    """`large86`, in slot 1, has 1.4 MB, half of which does not compress."""
    requests = [
        ("BF.RESERVE", "large86", "0.01", 1_000_000),
        ("BF.LOADCHUNK", "large86", 700_001, Random(1).randbytes(700_000)),
        ("PEXPIREAT", "large86", 4_000_000_000_000),
        ("BF.INSERT", "full", "CAPACITY", 1, "NONSCALING", "ITEMS", "a"),
        *(("RESTORE", f"version{number}", 0, early_payload(number, 9, 0.01, 4)) for number in range(5)),
        *(("BF.MADD", f"version{number}", *range(100)) for number in range(5)),
    ]
    for node in nodes:  # Each node redirects the requests that are not for it.
        Side(nodes).ask(node, *requests)


def filters(*servers):
    """Returns a digest of each filter's chunks, and whether it has a TTL."""
    found = {}
    for server in servers:
        with closing(Client(("127.0.0.1", server.port), timeout_s=60)) as client:
            for key in client.call("SCAN", 0, "COUNT", 100_000, "TYPE", "MBbloom--")[1]:
                digest, (iterator, chunk) = sha1(), client.call("BF.SCANDUMP", key, 0)
                while iterator:
                    digest.update(chunk)
                    iterator, chunk = client.call("BF.SCANDUMP", key, iterator)
                found[key] = digest.hexdigest(), client.call("TTL", key) > 0
    return found


@pytest.mark.parametrize(
    ("writer", "reader"),
    [
        (STARLING, STARLING),
        pytest.param(STARLING, MODULE, marks=pytest.mark.modules),
        pytest.param(MODULE, STARLING, marks=pytest.mark.modules),
    ],
)
def test_files_payloads_and_replication(launch, writer, reader):
    source = launch_with_module(launch, writer, "--appendfsync", "always")
    start = partial(launch_with_module, launch, reader)
    fill(source)
    wanted = filters(source)
    source.run("DEBUG RELOAD")
    assert check_rdb(source.folder / "dump.rdb", 0, print).keys == len(wanted) == 7
    target = start(files=source.folder)
    assert filters(target) == filters(source) == wanted
    target.reset()
    source.ok("MIGRATE", "127.0.0.1", target.port, "", 0, 30_000, "COPY", "KEYS", *wanted)
    assert filters(target) == wanted
    target.replicate(source)
    requests = Requests(1)
    for _ in range(1000):
        source.do(*requests.request())
    source.do("BF.ADD", "full", "b")
    target.catch_up(source)
    assert filters(target) == filters(source)
    assert "Failed to apply" not in target.log
    for preamble in ("yes", "no"):
        source.run(f"CONFIG SET aof-use-rdb-preamble {preamble}")
        source.rewrite_aof()
        source.run(f"BF.ADD large86 {preamble}")
        assert filters(start("--appendonly", "yes", files=source.folder)) == filters(source)


def test_slot_moves_keep_a_large_filter_that_is_being_changed(tmp_path, starling):
    with Cluster(tmp_path, replicas=1, **OPTIONS) as cluster, cluster.client(socket_timeout=60) as client:
        primaries, added = cluster.primaries(), []
        fill(*primaries)
        address = f"127.0.0.1:{primaries[0].port}"
        for method in ("atomic", "keys"):
            [owner] = (each for each in primaries if b"large86" in filters(each))
            target = next(each for each in primaries if each is not owner)
            source_id, target_id = (Side([each]).run("CLUSTER MYID").decode() for each in (owner, target))
            ends = "--from", source_id, "--to", target_id
            with repeating(lambda: added.append(client.bf().add("large86", len(added))), 0.002):
                starling("reshard", address, *ends, "--slots", 200, "--method", method, "--yes")
            assert filters(target)[b"large86"][1]
        assert all(client.bf().mexists("large86", *range(len(added))))
        assert client.bf().card("large86") == sum(added)
        starling("check", address, "--data")


@either_server
def test_backup_and_restore(kind, launch, tmp_path, starling):
    first, second, third = launch(STARLING), launch_with_module(launch, kind), launch(STARLING)
    fill(first)
    for source, target in ((first, second), (second, third)):
        folder = tmp_path / str(source.port)
        assert "warning" not in starling("backup", source.address, folder)
        starling("restore", target.address, folder, "--yes")
        assert filters(target) == filters(first)
    third.run("BF.ADD large86 new")
    assert "large86" in starling("restore", third.address, folder, "--yes", code=1)


@either_server
def test_import(kind, launch, tmp_path, starling, before):  # noqa: F811
    source, wanted = launch_with_module(launch, kind, config=""), {}
    fill(source)

    def write():
        source.run("BF.MADD large86 a b", "BF.RESERVE new 0.1 1", "BF.MADD new a b c", "BF.LOADCHUNK new 2 x")
        assert b"is full" in source.do("BF.ADD", "full", "b")
        wanted.update(filters(source))

    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as cluster:
        before("CLUSTER IMPORTAPPLY", write)
        starling("import", source.address, Side(cluster.nodes).address, "--yes")
        assert filters(*cluster.primaries()) == wanted and len(wanted) == 8


def test_filters_count_toward_maxmemory_and_are_freed(launch):
    node = launch(STARLING)
    used = int(node.info("memory", "used_memory"))
    node.run(f"CONFIG SET maxmemory {used + 20_000_000}")
    replies = [node.do("BF.RESERVE", number, "0.01", 4_000_000)[:4] for number in range(6)]  # 5.5 MB each
    assert replies == [b"+OK\r"] * 3 + [b"-OOM"] * 3
    node.run("CONFIG SET maxmemory-policy allkeys-lru", "UNLINK 0 1 2")
    node.run("BF.RESERVE a 0.01 10500000")
    assert int(node.info("memory", "used_memory")) - used == pytest.approx(14_500_000, rel=0.1)
