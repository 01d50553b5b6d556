"""Imports and restores keep the LFU counters and idle times of keys."""

import pytest

from starling.protocol.rdb.encode import dump_payload
from starling.protocol.rdb.records import HashRecord, ListRecord, SetRecord, SortedSetRecord
from starling.testing import Cluster
from tests.support.server_process import REDIS_7_0
from tests.tools.importing.sides import Side

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("key_usage"), pytest.mark.timeout(300)]

POLICIES = {"FREQ": "allkeys-lfu", "IDLETIME": "allkeys-lru"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    options = {"lfu_decay_time": 0, "lfu_log_factor": 0, "cluster_settle_ms": 200}
    with Cluster(tmp_path_factory.mktemp("target"), unsharded=True, replicas=0, **options) as started:
        yield started


@pytest.fixture
def new(cluster):
    cluster.reset()
    return Side(cluster.nodes)


@pytest.fixture
def old(launch):
    options = "--lfu-decay-time", "0", "--repl-diskless-sync-delay", "0", "--rdbcompression", "no"
    return Side([launch(REDIS_7_0, *options, config="")])


def fill(old, measure):
    """Returns the names of small and large keys of each type, whose measure is 50."""
    node, payloads = old.nodes[0], []
    old.run(f"CONFIG SET maxmemory-policy {POLICIES[measure]}")
    for count in (2, 300):
        items = [b"%02000d" % number for number in range(count)]
        records = [
            b"".join(items),
            ListRecord(items),
            SetRecord(items),
            HashRecord(dict.fromkeys(items, b"v")),
        ]
        payloads += map(dump_payload, [*records, SortedSetRecord([(item, 1.5) for item in items])])
        additions = [("XADD", "stream", "*", "f", item) for item in items]
        payloads.append(old.ask(node, *additions, ("DUMP", "stream"))[-1])
    payloads.append(dump_payload(ListRecord([b"1"] * 20_000)))  # It is large only in memory.
    old.ask(
        node, *(("RESTORE", key, key % 2 * 10**7, each, measure, 50) for key, each in enumerate(payloads))
    )
    return range(len(payloads))


@pytest.mark.parametrize("measure", POLICIES)
@pytest.mark.parametrize("tool", ["import", "restore"])
def test_keys_of_all_types_and_sizes_keep_their_usage(tool, measure, old, new, starling, tmp_path):
    keys = fill(old, measure)
    new.run(f"CONFIG SET maxmemory-policy {POLICIES[measure]}")
    if tool == "import":
        starling("import", old.address, new.address, "--yes", "--database", "0")
    else:
        starling("backup", old.address, tmp_path / "backup")
        starling("restore", new.address, tmp_path / "backup", "--yes")
    found = [new.run(f"OBJECT {measure} {key}") for key in keys]
    assert all(49 <= each < 350 if measure == "IDLETIME" else each == 50 for each in found), found


def test_a_write_during_the_import_counts_as_a_use(old, new, starling, before):
    fill(old, "FREQ")
    new.run("CONFIG SET maxmemory-policy allkeys-lfu")
    before("CLUSTER IMPORT START", lambda: old.run("RPUSH 1 more"))
    starling("import", old.address, new.address, "--yes", "--database", "0")
    assert new.run("OBJECT FREQ 1") == 51


def test_strings_still_reach_a_server_without_restore(old, launch, starling, tmp_path):
    hosted = launch(REDIS_7_0, config='rename-command RESTORE ""')
    old.run("CONFIG SET maxmemory-policy allkeys-lfu", "SET small 1", "SETRANGE large 900000 x")
    starling("backup", old.address, tmp_path / "backup")
    assert "verified 2 keys" in starling("restore", hosted.address, tmp_path / "backup", "--yes")


def test_counters_are_kept_if_the_policy_arrives_after_the_keys(old, new, starling):
    fill(old, "FREQ")
    new.run("CONFIG SET maxmemory-policy noeviction")
    starling("import", old.address, new.address, "--yes", "--database", "0")
    assert new.run("CONFIG SET maxmemory-policy allkeys-lfu", "OBJECT FREQ 1") == 50
