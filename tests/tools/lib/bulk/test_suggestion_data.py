"""Suggestion dictionaries survive an import, a slot move, a backup and a restore."""

import pytest
from redis import Redis
from redis.commands.search.suggestion import Suggestion

from starling.testing import Cluster
from tests.support.documents import MODULE, launch_with_json
from tests.support.server_process import STARLING
from tests.tools.importing.conftest import before  # noqa: F401 - a fixture
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e

OPTIONS = {"replicas": 0, "write_acks": 0, "node_timeout_ms": 30_000, "cluster_settle_ms": 100}
KEYS = "a", "b", "c"
"""Each is on another of three shards."""


@pytest.mark.parametrize("kind", [STARLING, pytest.param(MODULE, marks=pytest.mark.modules)])
def test_import_reshard_and_the_way_back(kind, launch, tmp_path, starling, before):  # noqa: F811
    def contents(client):
        replies = (client.execute_command("FT.SUGGET", key, "", "WITHPAYLOADS", "MAX", 9999) for key in KEYS)
        return [dict(zip(each[::2], each[1::2], strict=True)) for each in replies]

    source, back = launch_with_json(launch, kind, config=""), launch_with_json(launch, kind)
    with Redis(port=source.port) as origin, Cluster(tmp_path / "target", **OPTIONS) as cluster:
        for key in KEYS:
            origin.ft().sugadd(key, *(Suggestion(f"Wört {n}", n / 7, "p" * n) for n in range(1600)))
        wanted, address = [], f"127.0.0.1:{cluster.nodes[0].port}"
        writes = "FT.SUGADD a new 1 INCR PAYLOAD p", "FT.SUGADD b ignored 0", "FT.SUGDEL c none"
        before("CLUSTER IMPORTAPPLY", lambda: (source.run(*writes), wanted.extend(contents(origin))))
        assert "target refuses" not in starling("import", source.address, address, "--yes")
        ids = [Side([cluster.primary_of(key)]).run("CLUSTER MYID").decode() for key in "bc"]
        starling("reshard", address, "--from", ids[0], "--to", ids[1], "--slots", 4000, "--yes")
        assert cluster.primary_of("b") is cluster.primary_of("c")
        assert contents(cluster.client()) == wanted
        starling("backup", address, tmp_path / "backup")
    starling("restore", back.address, tmp_path / "backup", "--yes")
    with Redis(port=back.port) as client:
        assert contents(client) == wanted
