"""Imports a source that sends the formats of a later Redis."""

import pytest

from starling.testing import Cluster
from starling.tools.lib.bulk.reading.snapshot import SnapshotConnection
from tests.support.newer_rdb import NewerRedis
from tests.tools.importing.sides import Side

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(
    ("version", "check"), [(15, "strict"), pytest.param(16, "relaxed", marks=pytest.mark.release)]
)
def test_template_hashes_arrive(version, check, launch, tmp_path, starling, before, monkeypatch):
    redis, receive = NewerRedis(launch, version), SnapshotConnection._receive
    monkeypatch.setattr(SnapshotConnection, "_receive", lambda *args: redis.translate(receive(*args)))
    before("CLUSTER IMPORTAPPLY", redis.himport)
    with Cluster(tmp_path / "target", replicas=0, rdb_version_check=check) as cluster:
        target = Side(cluster.nodes)
        starling("import", redis.server.address, target.address, "--yes")
        assert target.run("HGET saved name") == target.run("HGET streamed name") == b"ann"
