"""T-digests in files, replication, slot moves and imports, between real servers."""

from contextlib import closing

import pytest

from starling.testing import Cluster
from starling.tools.lib.client.connection import Client
from tests.support.documents import MODULE
from tests.support.documents import launch_with_json as launch_with_module
from tests.support.server_process import STARLING
from tests.support.types.tdigest import Requests
from tests.support.waiting import repeating
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}


def fill(*nodes):
    """`large86`, in slot 1, has 30,000 nodes. `usual` is in the middle of its buffer."""
    requests = [
        ("TDIGEST.CREATE", "large86", "COMPRESSION", 10_000),
        ("TDIGEST.ADD", "large86", *range(30_000)),
        *(("TDIGEST.CREATE", key) for key in ("usual", "sole", "empty")),
        ("TDIGEST.ADD", "usual", *(number * number % 1009 for number in range(1500))),
        ("TDIGEST.ADD", "sole", 7),
    ]
    for node in nodes:  # Each node redirects the requests that are not for it.
        Side(nodes).ask(node, *requests)


def digests(*servers, exact=True):
    """RedisBloom's estimates depend on when it was read or saved, so they are left out unless `exact`."""
    found = {}
    for server in servers:
        with closing(Client(("127.0.0.1", server.port), timeout_s=60)) as client:
            for key in client.call("SCAN", 0, "COUNT", 100_000, "TYPE", "TDIS-TYPE")[1]:
                info = client.call("TDIGEST.INFO", key)
                found[key] = [
                    info[1],
                    info[13],
                    client.call("TDIGEST.MIN", key),
                    client.call("TDIGEST.MAX", key),
                ]
                if exact:
                    found[key] += info, client.call("TDIGEST.QUANTILE", key, "0.1", "0.5", "0.99")
    return found


@pytest.mark.parametrize(
    ("writer", "reader"),
    [
        (STARLING, STARLING),
        pytest.param(STARLING, MODULE, marks=pytest.mark.modules),
        pytest.param(MODULE, STARLING, marks=pytest.mark.modules),
    ],
)
def test_replication_and_restarts(launch, writer, reader):
    source, exact = launch_with_module(launch, writer, "--appendfsync", "always"), writer == reader
    fill(source)
    target = launch_with_module(launch, reader)
    target.replicate(source)
    requests = Requests(1)
    for step in range(300):
        source.do(*requests.request())
        source.do("TDIGEST.ADD", "usual", requests.value())
        (source if step % 3 else target).do("TDIGEST.QUANTILE", "usual", "0.5")
        if step == 150:
            source.rewrite_aof()
    target.catch_up(source)
    wanted = digests(source, exact=exact)
    assert digests(target, exact=exact) == wanted and len(wanted) > 4
    assert "Failed to apply" not in target.log
    restarted = launch_with_module(launch, reader, "--appendonly", "yes", files=source.folder)
    assert digests(restarted, exact=exact) == wanted


@pytest.mark.release
def test_slot_moves_keep_a_large_digest_that_is_being_changed(tmp_path, starling):
    with Cluster(tmp_path, replicas=1, **OPTIONS) as cluster, cluster.client(socket_timeout=60) as client:
        primaries, added = cluster.primaries(), []
        fill(*primaries)
        address = f"127.0.0.1:{primaries[0].port}"
        for method in ("atomic", "keys"):
            [owner] = (each for each in primaries if b"large86" in digests(each))
            target = next(each for each in primaries if each is not owner)
            source_id, target_id = (Side([each]).run("CLUSTER MYID").decode() for each in (owner, target))
            ends = "--from", source_id, "--to", target_id
            with repeating(lambda: added.append(client.tdigest().add("large86", [len(added)])), 0.002):
                starling("reshard", address, *ends, "--slots", 200, "--method", method, "--yes")
        client.tdigest().create("unmoved", 10_000)
        client.tdigest().add("unmoved", [*range(30_000), *range(len(added))])
        assert digests(target)[b"large86"] == digests(*primaries)[b"unmoved"]
        starling("check", address, "--data")


@pytest.mark.modules
def test_import(launch, tmp_path, starling, before):  # noqa: F811
    source, wanted = launch_with_module(launch, MODULE, config=""), {}
    fill(source)

    def write():
        source.run("TDIGEST.ADD large86 -1", "TDIGEST.ADD sole 9", "TDIGEST.MERGE {usual}2 1 usual")
        wanted.update(digests(source, exact=False))

    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as cluster:
        before("CLUSTER IMPORTAPPLY", write)
        starling("import", source.address, Side(cluster.nodes).address, "--yes")
        assert digests(*cluster.primaries(), exact=False) == wanted and len(wanted) == 5
