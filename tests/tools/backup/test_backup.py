"""Tests `starling backup` against real servers and clusters."""

from __future__ import annotations

import errno
import hashlib
import json
import os
import subprocess
import threading
from contextlib import closing
from itertools import count

import pytest

from starling.protocol.keyslot import key_slot
from starling.protocol.rdb.file_records import KeyRecord
from starling.tools.backup.subcommands import BACKUP_RULES
from starling.tools.lib.bulk.reading import pause, shard_copy
from starling.tools.lib.bulk.reading.shard_copy import ShardCopy
from starling.tools.lib.bulk.reading.snapshot import SnapshotConnection
from starling.tools.lib.nodes.topology import view
from starling.tools.lib.storage.folder import BackupFolder
from starling.tools.testing.node import key_in
from tests.support.rdb_files import decode_file
from tests.support.server_process import STARLING
from tests.support.waiting import repeating, until
from tests.tools.backup.helpers import (
    COMMAND,
    TIMEOUT_S,
    assert_equal,
    at,
    before,
    commands,
    connect,
    contents,
    field,
    fill,
    ports,
)

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("backup")]


def manifest(folder):
    return json.loads((folder / "manifest.json").read_text())


def names(folder):
    return sorted(path.name for path in folder.iterdir())


def strings(folder):
    parts = (part for path in folder.glob("*.rdb") for part in decode_file(path.read_bytes()))
    return {part.key: part.record for part in parts if isinstance(part, KeyRecord)}


def key_of(node):
    return key_in(view(node.admin)[0].slots).encode()


def replica_of(server, primary, *args):
    replica = server("--replicaof", "127.0.0.1", str(primary.port), *args)
    until("the replica to sync", lambda: "state=online" in field(primary, "replication", "slave0"), TIMEOUT_S)
    until("the link", lambda: field(replica, "replication", "master_link_status") == "up", TIMEOUT_S)
    return replica


def test_a_cluster_is_copied_from_its_replicas_and_described_in_the_manifest(nodes, starling, tmp_path):
    fill(ports(nodes), commands(200))
    output = starling("backup", at(nodes.entry().port), tmp_path / "new" / "backup")
    folder = tmp_path / "new" / "backup"
    written = manifest(folder)
    assert "Backed up 200 keys of 3 shards" in output
    assert (written["format"], written["version"], written["consistent"]) == ("starling-backup", 1, False)
    assert names(folder) == ["manifest.json", "shard-0.rdb", "shard-1.rdb", "shard-2.rdb"]
    primaries = {view(node.admin)[0].id: node for node in nodes.primaries()}
    for shard in written["shards"]:
        data, primary = (folder / shard["file"]).read_bytes(), primaries[shard["node_id"]]
        assert (shard["bytes"], shard["sha256"]) == (len(data), hashlib.sha256(data).hexdigest())
        assert (shard["keys"], shard["source_role"]) == (primary.admin.call("DBSIZE"), "replica")
        assert [shard["source"]] == [at(node.port) for node in nodes.shard_of(primary) if node is not primary]
        assert {s for a, b in shard["slots"] for s in range(a, b + 1)} == view(primary.admin)[0].slots
    assert {path.stat().st_mode & 0o777 for path in folder.iterdir()} == {0o600}
    assert folder.stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize("delay", [0, 600])
def test_consistent_snapshots_show_one_moment_whatever_the_sync_delay(nodes, delay, starling, tmp_path):
    keys = {key_of(node): connect(node.port) for node in nodes.primaries()}
    numbers = count()

    def write_in_turn():
        number = next(numbers)
        for key, client in keys.items():
            client.call("SET", key, number)

    try:
        for node in nodes.nodes:
            node.admin.call("CONFIG", "SET", "repl-diskless-sync-delay", delay)
        write_in_turn()
        with repeating(write_in_turn):
            assert "Writes were paused" in starling(
                "backup", at(nodes.entry().port), tmp_path, "--consistent"
            )
    finally:
        for node in nodes.nodes:
            node.admin.call("CONFIG", "SET", "repl-diskless-sync-delay", 0)
        for client in keys.values():
            client.close()
    first, second, third = (int(strings(tmp_path)[key]) for key in keys)
    assert first >= second >= third >= first - 1
    assert manifest(tmp_path)["consistent"]


def test_a_write_after_a_lapsed_pause_discards_the_attempt(redis_nodes, starling, tmp_path, monkeypatch):
    keys = {key_of(node): node for node in redis_nodes.primaries()}

    def write_once_the_pauses_end():
        for key, node in keys.items():
            node.admin.call("SET", key, "late", timeout_s=60)
            node.admin.call("WAIT", 1, 0, timeout_s=60)

    before(monkeypatch, SnapshotConnection, "start", write_once_the_pauses_end)
    assert "retrying" in starling("backup", at(redis_nodes.entry().port), tmp_path, "--consistent")
    assert strings(tmp_path) == dict.fromkeys(keys, b"late")


def test_a_longer_pause_by_the_operator_stays_in_force(redis_nodes, starling, tmp_path):
    primary = redis_nodes.primaries()[0]
    primary.admin.call("CLIENT", "PAUSE", 600_000, "WRITE")
    with closing(connect(primary.port)) as client:
        writer = threading.Thread(target=client.call, args=("SET", key_of(primary), 1))
        writer.start()
        try:
            starling("backup", at(primary.port), tmp_path, "--consistent")
            writer.join(2 * pause.PAUSE_LEASE_S)
            assert writer.is_alive()
        finally:
            primary.admin.call("CLIENT", "UNPAUSE")
            writer.join()


def test_the_pause_ends_by_itself_and_no_backup_is_left_if_the_tool_dies(redis_nodes, starling, tmp_path):
    program = (
        "import os, sys; from starling.tools.lib.bulk.reading.snapshot import SnapshotConnection as S; "
        "from starling.tools.cli import main; S.start = lambda *_: os.kill(os.getpid(), 9); "
        "main(sys.argv[1:])"
    )
    where = at(redis_nodes.entry().port)
    killed = subprocess.run(
        [COMMAND[0], "-c", program, "backup", where, tmp_path, "--consistent"], check=False
    )
    assert killed.returncode == -9
    for node in redis_nodes.primaries():
        node.admin.call("SET", key_of(node), 1, timeout_s=30)
    assert "not a complete backup" in starling("restore", where, tmp_path, "--yes", code=1)


def test_the_pause_waits_for_a_running_snapshot(redis_nodes, starling, tmp_path, monkeypatch):
    primary = redis_nodes.primaries()[0]
    [replica] = [node for node in redis_nodes.shard_of(primary) if node is not primary]
    primary.admin.call_all([("SET", key_of(primary), "old"), ("WAIT", 1, 0)])
    replica.admin.call_all([("CONFIG", "SET", "rdb-key-save-delay", 700_000), ("BGSAVE",)])
    replica.admin.call("CONFIG", "SET", "rdb-key-save-delay", 0)
    primary.admin.call("SET", key_of(primary), "new")
    saving = []
    before(
        monkeypatch,
        pause.PauseLease,
        "_send",
        lambda: saving.append(field(replica.admin, "persistence", "rdb_bgsave_in_progress")),
    )
    starling("backup", at(primary.port), tmp_path, "--consistent")
    assert saving == ["0"]
    assert strings(tmp_path) == {key_of(primary): b"new"}


def test_an_older_snapshot_that_the_request_joins_is_not_accepted(server, starling, tmp_path, monkeypatch):
    source = server("--repl-diskless-sync", "no", "--rdb-key-save-delay", "700000")
    source.call("SET", "key", "old")
    with closing(SnapshotConnection(source.address)) as other:

        def start_another_snapshot():
            other.prepare(diskless=True)
            other.start(lambda: None)
            source.call_all([("SET", "key", "new"), ("CONFIG", "SET", "rdb-key-save-delay", 0)])

        before(monkeypatch, ShardCopy, "_primary_position", start_another_snapshot)
        starling("backup", at(source.port), tmp_path / "backup")
    assert strings(tmp_path / "backup") == {b"key": b"new"}


def test_a_standalone_server_is_copied_from_its_replica(server, starling, tmp_path):
    primary = server()
    replica = replica_of(server, primary)
    primary.call("SET", "key", "value")
    assert f"from replica {at(replica.port)}" in starling("backup", at(primary.port), tmp_path / "one")
    starling("backup", at(replica.port), tmp_path / "two", "--consistent")
    assert strings(tmp_path / "one") == strings(tmp_path / "two") == {b"key": b"value"}


@pytest.mark.parametrize("fault", ["lags", "refuses", "password"])
def test_a_useless_replica_is_passed_over(fault, server, starling, tmp_path, monkeypatch):
    monkeypatch.setattr(shard_copy, "CATCH_UP_S", 0.1)
    primary = server()
    replica = replica_of(server, primary)
    faults = {
        "lags": ("CLIENT", "PAUSE", 600_000, "WRITE"),
        "refuses": ("ACL", "SETUSER", "default", "-psync"),
        "password": ("CONFIG", "SET", "requirepass", "other"),
    }
    replica.call(*faults[fault])
    primary.call("SET", "key", "value")
    output = starling("backup", at(primary.port), tmp_path / "backup")
    assert f"a replica was not used: {at(replica.port)}" in output
    assert f"from primary {at(primary.port)}" in output
    assert strings(tmp_path / "backup") == {b"key": b"value"}


def test_a_disconnected_replica_is_not_backed_up(server, starling, tmp_path):
    primary = server()
    replica = replica_of(server, primary)
    primary.call_all([("CONFIG", "SET", "requirepass", "new"), ("CLIENT", "KILL", "TYPE", "replica")])
    until(
        "the link to break", lambda: field(replica, "replication", "master_link_status") == "down", TIMEOUT_S
    )
    assert "NOMASTERLINK" in starling("backup", at(replica.port), tmp_path / "b", "--timeout", 0, code=1)


def test_a_dead_replica_is_passed_over_and_a_dead_primary_needs_partial(redis_nodes, starling, tmp_path):
    fill(ports(redis_nodes), commands(60))
    primary = redis_nodes.primaries()[0]
    [replica] = [node for node in redis_nodes.shard_of(primary) if node is not primary]
    where, lost = at(redis_nodes.primaries()[1].port), primary.admin.call("DBSIZE")
    replica.kill()
    assert "Backed up 60 keys" in starling("backup", where, tmp_path / "whole")
    primary.kill()
    assert "pass --partial" in starling("backup", where, tmp_path / "part", "--timeout", 0, code=1)
    assert not names(tmp_path / "part")
    output = starling("backup", where, tmp_path / "part", "--partial")
    assert "the backup is partial" in output
    assert f"Backed up {60 - lost} keys of 2 shards" in output


def move_slot(cluster, key, source, target):
    slot, (source_id, target_id) = key_slot(key), (view(each.admin)[0].id for each in (source, target))
    target.admin.call("CLUSTER", "SETSLOT", slot, "IMPORTING", source_id)
    source.admin.call("CLUSTER", "SETSLOT", slot, "MIGRATING", target_id)
    yield
    source.admin.call("MIGRATE", "127.0.0.1", target.port, key, 0, 60_000, timeout_s=60)
    for node in (target, source):
        node.admin.call("CLUSTER", "SETSLOT", slot, "NODE", target_id)
    cluster.wait_agreed()


def test_an_open_slot_is_refused_and_a_slot_that_moves_causes_a_retry(nodes, starling, tmp_path, monkeypatch):
    source, target = nodes.primaries()[:2]
    key = key_of(source)
    source.admin.call("SET", key, "value")
    steps = move_slot(nodes, key, source, target)
    next(steps)
    assert "are being migrated" in starling("backup", at(source.port), tmp_path, "--timeout", 0, code=1)
    next(steps, None)
    before(monkeypatch, SnapshotConnection, "prepare", lambda: [*move_slot(nodes, key, target, source)])
    assert "failover or reshard happened" in starling("backup", at(source.port), tmp_path)
    assert sum(shard["keys"] for shard in manifest(tmp_path)["shards"]) == 1
    assert strings(tmp_path) == {key: b"value"}


def test_a_failover_while_the_snapshots_start_causes_a_retry(starling_nodes, starling, tmp_path, monkeypatch):
    primary = starling_nodes.primaries()[0]
    [replica] = [node for node in starling_nodes.shard_of(primary) if node is not primary]
    key = key_of(primary)

    def fail_over():
        replica.admin.call("CLUSTER", "FAILOVER")
        until("the failover", lambda: view(replica.admin)[0].is_primary, TIMEOUT_S)
        replica.admin.call("SET", key, "new", timeout_s=60)

    before(monkeypatch, SnapshotConnection, "prepare", fail_over)
    assert "retrying" in starling("backup", at(primary.port), tmp_path)
    assert strings(tmp_path) == {key: b"new"}


def test_keys_in_slots_of_another_shard_are_not_restored(redis_nodes, server, starling, tmp_path):
    owner, other = redis_nodes.primaries()[:2]
    key, slot = key_of(owner), key_slot(key_of(owner))
    owner.admin.call("SET", key, "current")
    other.admin.call("CLUSTER", "SETSLOT", slot, "IMPORTING", view(owner.admin)[0].id)
    other.admin.call_all([("ASKING",), ("SET", key, "stale"), ("CLUSTER", "SETSLOT", slot, "STABLE")])
    folder = tmp_path / "backup"
    assert "holds 1 key in slots that its shard does not own" in starling("backup", at(owner.port), folder)
    target = server()
    for paths in ([folder], sorted(folder.glob("*.rdb"))):
        starling("restore", at(target.port), *paths, "--yes", "--replace")
        assert target.call("GET", key) == b"current"


@pytest.mark.parametrize("kind", ["starling", "redis-7.0"])
@pytest.mark.parametrize("diskless", ["yes", "no"])
def test_the_connection_does_not_count_for_wait(kind, diskless, server, starling, tmp_path, monkeypatch):
    source, acks = server("--repl-diskless-sync", diskless, kind=kind), []
    fill([source.port], commands(40))
    chunks = SnapshotConnection.chunks

    def then_wait(self, tick):
        yield from chunks(self, tick)
        with closing(connect(source.port)) as fresh:
            acks.append(fresh.call("WAIT", 1, 50))

    monkeypatch.setattr(SnapshotConnection, "chunks", then_wait)
    starling("backup", at(source.port), tmp_path / "backup")
    assert acks == [0]
    expected = contents(source.port)
    source.call("FLUSHALL")
    starling("restore", at(source.port), tmp_path / "backup", "--yes")
    assert_equal(contents(source.port), expected)


def test_a_directory_with_a_backup_or_other_shard_files_is_left_alone(server, starling, tmp_path):
    where, folder = at(server().port), tmp_path / "backup"
    starling("backup", where, folder)
    original = (folder / "shard-0.rdb").read_bytes()
    assert "already holds a backup" in starling("backup", where, folder, code=1)
    (folder / "manifest.json").unlink()
    assert "shard-0.rdb already exists" in starling("backup", where, folder, code=1)
    assert (folder / "shard-0.rdb").read_bytes() == original
    assert "is not a directory" in starling("backup", where, folder / "shard-0.rdb", code=1)
    with BackupFolder(tmp_path / "busy"):
        assert "another backup is writing" in starling("backup", where, tmp_path / "busy", code=1)


def test_the_files_of_a_killed_backup_are_replaced(server, starling, tmp_path):
    folder = tmp_path / "backup"
    folder.mkdir()
    for name in ("shard-0.rdb", "shard-1.rdb.partial", "manifest.json.partial", "notes.txt"):
        (folder / name).write_text("left over")
    starling("backup", at(server().port), folder)
    assert names(folder) == ["manifest.json", "notes.txt", "shard-0.rdb"]


@pytest.mark.parametrize("failing", [0, 1, 2])
def test_a_full_disk_leaves_nothing_behind(failing, server, starling, tmp_path, monkeypatch):
    calls = count()

    def fsync(_):
        if next(calls) == failing:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    where = at(server().port)
    monkeypatch.setattr(os, "fsync", fsync)
    assert "No space left on device. Free some" in starling("backup", where, tmp_path / "backup", code=1)
    assert not names(tmp_path / "backup")


def test_missing_permissions_are_named_and_the_named_ones_suffice(nodes, starling, tmp_path):
    def grant(*rules):
        for node in nodes.nodes:
            node.admin.call("ACL", "SETUSER", "saver", "reset", "on", ">secret", *rules)

    args = ("backup", at(nodes.entry().port), tmp_path, "--consistent", "--user", "saver", "-a", "secret")
    grant(*BACKUP_RULES.split(), "-client|pause")
    output = starling(*args, code=1)
    assert "NOPERM" in output
    assert BACKUP_RULES in output
    grant(*BACKUP_RULES.split())
    assert "warning" not in starling(*args)


def test_module_types_are_backed_up_but_named_before_a_restore_writes(server, starling, tmp_path):
    source, target, folder = server(kind="redis-8.8"), server(), tmp_path / "backup"
    source.call_all([("SET", "plain", 1), ("ARSET", "row", 0, "x"), ("VADD", "v", "VALUES", 2, 1, 2, "e")])
    output = starling("backup", at(source.port), folder)
    assert "'v' (vectorset)" in output
    assert "Backed up 3 keys" in output
    output = starling("restore", at(target.port), folder, "--yes", code=1)
    assert "'row' (array, which the target lacks)" in output
    assert "'v' (vectorset)" in output
    assert target.call("DBSIZE") == 0
    starling("restore", at(target.port), folder, "--yes", "--skip-unsupported")
    assert target.call("KEYS", "*") == [b"plain"]


@pytest.mark.parametrize("kinds", [("redis-8.8", STARLING), (STARLING, "redis-8.8")])
def test_large_arrays_are_restored_in_pieces_with_their_cursors(kinds, server, starling, tmp_path):
    source, target, folder = server(kind=kinds[0]), server(kind=kinds[1]), tmp_path / "backup"
    target.call("CONFIG", "SET", "proto-max-bulk-len", "1mb")
    values = [b"%d" % number if number % 2 else b"%x" % 7**number for number in range(500)]
    for key, repeats, cursor in (("small", 1, 7), ("medium", 10, 1 << 63), ("large", 100, (1 << 64) - 1)):
        source.call_all([("ARSET", key, each << 56, *values) for each in range(repeats)])
        source.call("ARSEEK", key, cursor)
    starling("backup", at(source.port), folder)
    older = server()
    assert "3 keys of unsupported types" in starling("restore", at(older.port), folder, "--yes", code=1)
    starling("restore", at(older.port), folder, "--yes", "--skip-unsupported")
    starling("restore", at(target.port), folder, "--yes")
    assert "cmdstat_armset" in target.call("INFO", "commandstats").decode()
    for key in ("small", "medium", "large"):
        for request in (("ARSCAN", key, 0, 1 << 63), ("ARNEXT", key)):
            assert target.call(*request) == source.call(*request)
