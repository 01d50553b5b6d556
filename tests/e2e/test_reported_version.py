"""Tests that the reported Redis version changes nothing for files."""

import pytest

from tests.peers.workloads import EVERY_TYPE

pytestmark = pytest.mark.e2e


def test_files_name_redis_7_4_whatever_the_node_reports(launch):
    node = launch("starling", "--appendonly", "yes")
    node.run(*EVERY_TYPE, "SAVE")
    node.rewrite_aof()
    files = node.folder / "dump.rdb", *node.folder.glob("appendonlydir/*.base.rdb")
    assert node.info("server", "redis_version") == "8.4.0"
    assert [b"redis-ver\x057.4.7" in each.read_bytes() for each in files] == [True, True]
