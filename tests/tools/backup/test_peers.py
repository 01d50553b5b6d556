"""Moves a cluster of each Redis and Valkey release into five Starling shards, and back.

STARLING_BACKUP_KEYS sets the number of keys. STARLING_RESTORE_KEYS sets it for the test that measures a
restore, whose figures `pytest -s` shows.
"""

from __future__ import annotations

import json
import os
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import psutil
import pytest

from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.rdb.records import HashRecord
from starling.testing import Cluster, Options
from tests.support.peers import PEERS, peer_program
from tests.support.rdb_files import DatabaseRecord, encode_file
from tests.tools.backup.helpers import (
    COMMAND,
    FAR_MS,
    LIBRARY,
    assert_equal,
    at,
    commands,
    contents,
    field,
    fill,
    ports,
)

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup_peers")]

KEYS = int(os.environ.get("STARLING_BACKUP_KEYS", "400"))
RESTORE_KEYS = int(os.environ.get("STARLING_RESTORE_KEYS", "10000"))


@pytest.fixture(scope="module")
def _five_shards(tmp_path_factory):
    with Cluster(
        tmp_path_factory.mktemp("five"), Options(primaries=5, replicas=0, node_timeout_ms=60_000)
    ) as it:
        yield it


@pytest.fixture
def five_shards(_five_shards):
    _five_shards.reset()
    return _five_shards


@pytest.fixture(scope="module")
def peer_clusters(tmp_path_factory):
    """A cluster of each peer. They are formed side by side, because that is mostly waiting."""
    clusters = {
        peer: Cluster(
            tmp_path_factory.mktemp(peer),
            Options(replicas=0, server=peer_program(peer), node_timeout_ms=60_000),
        )
        for peer in PEERS
    }
    with ExitStack() as stack:
        with ThreadPoolExecutor(len(clusters)) as pool:
            started = [pool.submit(stack.enter_context, each) for each in clusters.values()]
        yield {peer: each.result() for peer, each in zip(clusters, started, strict=True)}


@pytest.mark.timeout(120 + KEYS // 100)
@pytest.mark.parametrize("peer", PEERS)
@pytest.mark.ci_cases(1)
def test_three_shards_of_a_peer_arrive_equal_in_five_and_go_back(
    peer, peer_clusters, five_shards, starling, tmp_path
):
    source = peer_clusters[peer]
    fill(ports(source), commands(KEYS, field_ttls=peer != "redis-7.2"))
    for node in source.nodes:
        node.admin.call("FUNCTION", "LOAD", LIBRARY)
    expected = contents(*ports(source))
    assert len(expected) == KEYS

    starling("backup", at(source.entry().port), tmp_path / "in", "--consistent")
    shards = json.loads((tmp_path / "in" / "manifest.json").read_text())["shards"]
    assert sum(shard["keys"] for shard in shards) == KEYS
    output = starling("restore", at(five_shards.entry().port), tmp_path / "in", "--yes")
    assert f"Restored and verified {KEYS:,} keys and 1 function library." in output
    assert_equal(contents(*ports(five_shards)), expected)
    assert all(node.admin.call("FCALL", "hello", 0) == b"hello" for node in five_shards.nodes)

    for node in source.nodes:
        node.admin.call("FLUSHALL", timeout_s=60)
    starling("backup", at(five_shards.entry().port), tmp_path / "out")
    starling("restore", at(source.entry().port), tmp_path / "out", "--yes")
    assert_equal(contents(*ports(source)), expected)


def _records():
    """Yields strings of 100 bytes, and a hash of five fields for every tenth key. A third have a TTL."""
    for number in range(RESTORE_KEYS):
        text = b"%020d" % number
        fields = HashRecord({b"field%d" % each: text for each in range(5)}, "listpack")
        value = os.urandom(50).hex().encode() if number % 10 else fields
        yield KeyRecord(0, b"key:%d" % number, value, 0 if number % 3 else FAR_MS)


def _cpu_s(cluster):
    pids = (int(field(node.admin, "server", "process_id")) for node in cluster.nodes)
    return sum(sum(psutil.Process(pid).cpu_times()[:2]) for pid in pids)


@pytest.mark.timeout(120 + RESTORE_KEYS // 1000)
def test_a_restore_stays_below_200_mb(five_shards, tmp_path):
    with (tmp_path / "dump.rdb").open("wb") as file:
        file.writelines(encode_file([DatabaseRecord(0, RESTORE_KEYS, 0, _records())], {}, compress=False))
    began_s, nodes_s, peak_bytes, tool_s = time.monotonic(), _cpu_s(five_shards), 0, 0.0
    with subprocess.Popen([*COMMAND, "restore", at(five_shards.entry().port), file.name, "--yes"]) as tool:
        process = psutil.Process(tool.pid)
        while tool.poll() is None:
            peak_bytes, tool_s = max(peak_bytes, process.memory_info().rss), sum(process.cpu_times()[:2])
            time.sleep(0.05)
    print(
        f"{RESTORE_KEYS} keys in {time.monotonic() - began_s:.1f} s; CPU: tool {tool_s:.1f} s, "
        f"nodes {_cpu_s(five_shards) - nodes_s:.1f} s; tool RSS {peak_bytes / 1e6:.0f} MB"
    )
    assert tool.returncode == 0
    assert sum(node.admin.call("DBSIZE") for node in five_shards.nodes) == RESTORE_KEYS
    assert peak_bytes < 200e6
