"""Time series and their rules in files, replication, slot moves and imports, between real servers."""

from contextlib import closing, suppress

import pytest
from redis.exceptions import TryAgainError

from starling.testing import Cluster
from starling.tools.lib.client.connection import Client
from tests.support.documents import MODULE
from tests.support.documents import launch_with_json as launch_with_module
from tests.support.server_process import STARLING
from tests.support.types.timeseries import AGGREGATORS
from tests.support.waiting import repeating
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e
OPTIONS = {"write_acks": 0, "node_timeout_ms": 15_000, "cluster_settle_ms": 200}
LARGE, COUNT = "large86", 70_000
"""This key is in slot 1, and too large for one step."""


def fill(*nodes):
    requests = [("TS.CREATE", key) for key in (LARGE, "empty")]
    requests.append(
        ("TS.CREATE", "plain", "ENCODING", "UNCOMPRESSED", "IGNORE", 1, "0.5", "LABELS", "a", "b")
    )
    requests += [("TS.ADD", "plain", time**5, f"{time / 7}") for time in range(200)]
    for name in AGGREGATORS.split():
        requests.append(("TS.CREATE", f"{{{LARGE}}}{name}"))
        requests.append(("TS.CREATERULE", LARGE, f"{{{LARGE}}}{name}", "AGGREGATION", name, 1000, 3))
    for first in range(0, COUNT, 1000):
        times = range(first, first + 1000)
        requests.append(("TS.MADD", *(each for time in times for each in (LARGE, time, time * time % 1009))))
    for node in nodes:  # Each node redirects the requests that are not for it.
        Side(nodes).ask(node, *requests)


def content(*servers):
    found = {}
    for server in servers:
        with closing(Client(("127.0.0.1", server.port), timeout_s=60)) as client:
            for key in client.call("SCAN", 0, "COUNT", 100_000, "TYPE", "TSDB-TYPE")[1]:
                rows = client.call("TS.RANGE", key, "-", "+", "LATEST")
                info = client.call("TS.INFO", key)
                info[17] = info[17] or b"block"  # Redis 8 names the default policy.
                found[key] = info[4:10], info[12:], [(time, round(float(value), 6)) for time, value in rows]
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
    source = launch_with_module(launch, writer, "--appendfsync", "always")
    fill(source)
    target = launch_with_module(launch, reader)
    target.replicate(source)
    for step in range(40):
        source.do("TS.INCRBY", LARGE, step, "TIMESTAMP", COUNT + 77 * step)
        source.do("TS.MADD", "plain", 5 + step, 1, "plain", "x", 1, "missing", 1, 1)
        if step == 20:
            source.rewrite_aof()
    source.run(f"TS.ADD {LARGE} 5500 -4 ON_DUPLICATE SUM", f"TS.DEL {LARGE} 9100 9200", "TS.ADD now * 1")
    source.run(f"RENAME {{{LARGE}}}max renamed", f"TS.DELETERULE {LARGE} {{{LARGE}}}min")
    target.catch_up(source)
    wanted = content(source)
    assert content(target) == wanted and len(wanted) == 17
    assert "Failed to apply" not in target.log and "CRITICAL" not in target.log
    restarted = launch_with_module(launch, reader, "--appendonly", "yes", files=source.folder)
    assert content(restarted) == wanted


@pytest.mark.release
def test_slot_moves_lose_no_bucket_of_a_series_that_is_being_written(tmp_path, starling):
    with Cluster(tmp_path, replicas=1, **OPTIONS) as cluster, cluster.client(socket_timeout=60) as client:
        primaries, added = cluster.primaries(), []
        fill(*primaries)

        def write():
            with suppress(TryAgainError):
                added.append(client.execute_command("TS.ADD", LARGE, COUNT + 400 * len(added), len(added)))

        address = f"127.0.0.1:{primaries[0].port}"
        for method in ("atomic", "keys"):
            [owner] = (each for each in primaries if LARGE.encode() in content(each))
            target = next(each for each in primaries if each is not owner)
            source_id, target_id = (Side([each]).run("CLUSTER MYID").decode() for each in (owner, target))
            ends = "--from", source_id, "--to", target_id
            with repeating(write, 0.002):
                starling("reshard", address, *ends, "--slots", 200, "--method", method, "--yes")
        wanted = client.execute_command("TS.RANGE", LARGE, "-", "+", "ALIGN", 3, "AGGREGATION", "sum", 1000)
        assert client.execute_command("TS.RANGE", f"{{{LARGE}}}sum", "-", "+", "LATEST") == wanted
        assert len(content(target)[LARGE.encode()][2]) == COUNT + len(added)
        starling("check", address, "--data")


@pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
def test_import(kind, launch, tmp_path, starling, before):  # noqa: F811
    source, wanted = launch_with_module(launch, kind, config=""), {}
    fill(source)

    def write():
        source.run(f"TS.ADD {LARGE} 80000 1", "TS.INCRBY empty 6 TIMESTAMP 5")
        source.run(f"TS.MADD plain 3 4 {LARGE} 81000 2 empty 9 1 plain 4 5")
        wanted.update(content(source))

    with Cluster(tmp_path / "target", replicas=0, **OPTIONS) as cluster:
        before("CLUSTER IMPORTAPPLY", write)
        starling("import", source.address, Side(cluster.nodes).address, "--yes")
        assert content(*cluster.primaries()) == wanted and len(wanted) == 16
