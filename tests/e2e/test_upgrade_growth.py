"""Tests that an unsharded cluster of the latest release can grow once it is upgraded."""

import subprocess
from contextlib import closing
from datetime import UTC, datetime

import pytest

from starling.testing import Server
from starling.tools.lib.archives.catalog import open_catalog
from starling.tools.lib.errors import AdminError
from starling.tools.lib.storage.locations import Folder
from tests.e2e.mixed import MixedSeededCluster
from tests.e2e.unsharded import OPTIONS
from tests.support import releases
from tests.support.process import CLI, output_of
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(900)]

KEYS = [f"key:{number}" for number in range(200)]


def write(cluster, value):
    with closing(cluster.plain_client(cluster.port)) as client:
        for database in (0, 1):
            client.call_all([("SELECT", database), *(("SET", key, value) for key in KEYS)])
    return datetime.now(UTC)


def point_after(archive, time):
    """Waits for a restore point that has the writes before `time`, and returns its time."""

    def found():
        point = open_catalog(Folder(archive)).point_at(None)
        return point.time_ms > time.timestamp() * 1000 and point.time_ms

    time_ms = until("a restore point", found, 120, pause_s=0.1, despite=(AdminError, FileNotFoundError))
    return datetime.fromtimestamp(time_ms / 1000, UTC).isoformat(timespec="milliseconds")


def test_it_grows_and_its_archive_restores_a_point_from_before_and_after(tmp_path):
    archive, options = tmp_path / "archive", OPTIONS | {"real_defaults": True, "cluster-node-timeout": "5000"}
    with MixedSeededCluster(tmp_path / "cluster", nodes=4, tls=False, **options) as cluster:
        cluster.wait_for_status("three voters", lambda status: status.is_stable and len(status.voters) == 3)
        points, run = {}, ("archive", "run", cluster.address, archive, "--interval", "100ms")
        with subprocess.Popen([*releases.cli_command(), *run]) as archiver:
            try:
                points[b"before"] = point_after(archive, write(cluster, "before"))
            finally:
                archiver.terminate()
        with subprocess.Popen([*CLI, *run]) as archiver:
            try:
                growth = "scale", cluster.address, "--shards", "2", "--replicas", "1", "--spread", "1"
                for port in cluster.remaining():
                    if len(cluster.remaining()) == 1:
                        refused = subprocess.run([*CLI, *growth], capture_output=True, text=True)
                        assert refused.returncode and "upgrade" in refused.stderr
                    cluster.replace_by_the_guide(port)
                cluster.starling(*growth)
                cluster.wait_for_shape(2, spares=0)
                cluster.starling("check", cluster.address, "--data")
                points[b"after"] = point_after(archive, write(cluster, "after"))
            finally:
                archiver.terminate()
    for value, time in points.items():
        with Server() as target:
            output_of(*CLI, "restore", f"{target.host}:{target.port}", archive, "--at", time, "--yes")
            assert [target.client(db=each).mget(KEYS) for each in (0, 1)] == [[value] * len(KEYS)] * 2
