"""Tests that Redis 7.0 loads the AOF of both sides of an atomic slot migration."""

import pytest

from starling.cluster.node.migration.atomic import snapshot
from starling.cluster.store import large_streams
from tests.cluster.node.migration.atomic.every_type import every_type
from tests.cluster.node.migration.moving import OTHER_SLOT, Moving
from tests.parity.corrections import digests_of_redis_7_0
from tests.support.server_process import ServerProcess

pytestmark = pytest.mark.parity


def test_redis_loads_what_the_source_and_the_target_have_logged(monkeypatch, tmp_path):
    monkeypatch.setattr(snapshot, "WHOLE_ELEMENTS_MAX", 20)
    monkeypatch.setattr(large_streams, "WHOLE_PENDING_MAX", 20)
    moving = Moving(appendonly="yes")
    writes = [argv for argv in every_type() if argv[0] != "HPEXPIREAT"]
    moving.client(moving.source).pipeline(*writes, ["SET", OTHER_SLOT, "here"])
    moving.move()
    moving.run(1100)
    for host in (moving.source, moving.target):
        with ServerProcess("redis-server", tmp_path / host.host) as redis:
            redis.shutdown()
            (redis.folder / "appendonlydir").mkdir()
            for name, data in host.disk.contents.items():
                if "appendonlydir/" in name:
                    (redis.folder / "appendonlydir" / name.rpartition("/")[2]).write_bytes(data)
            redis.start("--appendonly", "yes", "--enable-debug-command", "yes")
            with digests_of_redis_7_0():
                assert redis.client.call("DEBUG", "DIGEST").text == host.call("DEBUG", "DIGEST")
