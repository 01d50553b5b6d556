"""`starling archive` and `restore --at` with real processes."""

import json
import shutil
import signal
import stat
from functools import partial
from pathlib import Path

import pytest

from starling.testing import Cluster, Server
from starling.tools.archive.subcommands import RULES
from starling.tools.lib.archives import names, segments
from tests.support.waiting import until
from tests.tools.archive.conftest import WAIT_S

pytestmark = pytest.mark.e2e

SAMPLE = Path(__file__).with_name("version_1")
LIBRARY = "#!lua name=lib\nredis.register_function('one', function() return 1 end)"


@pytest.fixture
def source():
    with Server() as server:
        yield server


@pytest.fixture
def restore(starling):
    with Server() as target:

        def run(place, *options, code=0):
            target.client().flushall()
            return starling("restore", f"127.0.0.1:{target.port}", str(place), "--yes", *options, code=code)

        run.client = target.client
        yield run


def tick(server):
    return partial(server.client().incr, "tick")


def test_a_flush_can_be_undone_in_all_databases(source, archiver, restore, starling):
    client, running = source.client(), archiver(source.port)
    other = source.client(db=3)
    other.set("k", 0)
    running.mark(partial(other.incr, "tick"))
    other.set("k", 1, pxat=4_000_000_000_000)
    client.function_load(LIBRARY)
    client.execute_command("FT.CREATE", "i", "SCHEMA", "t", "TAG")
    client.mset(dict.fromkeys(range(50), 1))
    before = running.mark(tick(source))
    client.flushall()
    running.mark(tick(source))
    running.stop()
    assert "flush: the keys fell from 53 to" in starling("archive", "list", running.place).out
    assert "warning: this point comes after a flush" in restore(running.place)
    restore(running.place, "--at", before)
    restored = restore.client(db=3)
    assert (restored.get("k"), restored.pexpiretime("k"), restore.client().dbsize()) == (b"1", 4 * 10**12, 51)
    assert (restored.fcall("one", 0), [*restore.client().execute_command("FT._LIST")]) == (1, [b"i"])
    restore(running.place)
    assert restore.client().keys() == [b"tick"]
    modes = {
        stat.S_IMODE(each.stat().st_mode) for each in (Path(running.place), *Path(running.place).rglob("*"))
    }
    assert modes == {0o600, 0o700}
    for time, error in {
        before[:-1]: "needs a time zone",
        "yesterday": "needs a time such as",
        "2001-01-01T00:00+01:00": "before the oldest",
        "2999-01-01T00:00Z": "in the future",
    }.items():
        assert error in restore(running.place, "--at", time, code=1).err


def test_an_archive_has_one_writer_and_one_cluster(source, archiver, restore):
    first = archiver(source.port)
    first.mark(tick(source))
    second = archiver(source.port)
    assert second.process.wait(WAIT_S) == 1 and "another archiver is writing" in second.output
    first.process.send_signal(signal.SIGSTOP)
    source.client().execute_command("CLIENT KILL TYPE replica")
    third = archiver(source.port)
    third.mark(tick(source))
    third.stop()
    source.client().set("late", 1)
    first.process.send_signal(signal.SIGCONT)
    assert first.process.wait(WAIT_S) == 1 and "another archiver has written" in first.output
    with Server() as other:
        foreign = archiver(other.port)
        assert foreign.process.wait(WAIT_S) == 1 and "archive of another cluster" in foreign.output
        assert "archive_lag_ms" not in other.client().info("everything")
    restore(first.place)
    assert restore.client().keys() == [b"tick"]


def test_a_restart_needs_no_snapshot_and_an_idle_server_no_segments(source, archiver):
    first = archiver(source.port)
    first.mark(tick(source))
    first.process.kill()
    first.process.wait()
    source.client().set("k", 1)
    second = archiver(source.port)
    second.mark(tick(source))

    def reports():
        return source.client().info("commandstats")["cmdstat_replconf"]["calls"]

    count, goal = second.catalog().newest().serial, reports() + 40
    until("more readings", lambda: reports() > goal, WAIT_S)
    second.stop()
    catalog = second.catalog()
    assert catalog.newest().serial < count + 8
    assert sum(name.startswith("snapshots") for name in catalog.files) == 1


def test_retention_and_verify(source, archiver, restore, starling):
    source.client().set("soon", 1, px=1500)
    running = archiver(source.port, "--keep", "2s")
    running.mark(tick(source))
    until(
        "old segments to be deleted",
        lambda: tick(source)() and running.catalog().extents[0].first > 5,
        WAIT_S,
    )
    running.stop()
    assert "intact" in starling("archive", "verify", running.place).out
    restore(running.place)
    assert restore.client().get("tick") == source.client().get("tick")


def test_a_lifecycle_rule_causes_a_new_snapshot(source, archiver, restore):
    running = archiver(source.port, "--keep", "4s")
    running.mark(tick(source))
    for path in (*Path(running.place, "snapshots").glob("*.rdb"), Path(running.place, "archive.json")):
        path.unlink()
    running.mark(tick(source))
    restore(running.place)
    assert restore.client().exists("tick")


def test_a_restricted_user_follows_a_rotation_and_archives_the_users(archiver, starling, tmp_path):
    (password := tmp_path / "password").write_text("one\n")
    with Cluster(unsharded=True, node_timeout_ms=30_000, cluster_settle_ms=100) as cluster:
        client, address = cluster.client(), f"127.0.0.1:{cluster.nodes[0].port}"
        starling("acl", "setuser", address, "archiver", "on", ">one", *RULES.split())
        port = cluster.nodes[0].standalone_port
        running = archiver(cluster.nodes[0].port, "--user", "archiver", "--password-file", str(password))
        running.mark(partial(client.incr, "tick"))
        password.write_text("two\n")
        starling("acl", "setuser", address, "archiver", "resetpass", ">two")
        starling("acl", "setuser", address, "app", "on", ">secret")
        starling("call", address, "CLIENT", "KILL", "USER", "archiver")
        running.mark(partial(client.incr, "tick"))
        shared = lambda: running.catalog().objects.shared(running.catalog().point_at(None).shared)  # noqa: E731
        until("the new user", lambda: b'"app"' in shared(), WAIT_S)
        running.stop()
        starling("acl", "deluser", address, "app")
        starling("restore", f"127.0.0.1:{port}", running.place, "--with-settings", "--replace", "--yes")
        assert "user app " in starling("call", address, "ACL", "LIST").out


def test_object_storage_and_its_outage(source, archiver, restore, object_storage):
    running = archiver(source.port, place=object_storage.url)
    running.mark(tick(source))
    with object_storage.frozen():
        source.client().set("k", 1)
        until("the lag", lambda: source.client().info()["archive_lag_ms"] > 1000, WAIT_S)
    time = running.mark(tick(source))
    restore(running.place, "--at", time)
    assert restore.client().get("k") == b"1"


def test_a_detached_replica_is_not_archived(source, archiver, restore):
    with Server(replicaof=f"127.0.0.1 {source.port}") as replica:
        until("the sync", lambda: replica.client().info()["master_link_status"] == "up", WAIT_S)
        running = archiver(source.port)
        running.mark(tick(source))
        replica.client().execute_command("REPLICAOF NO ONE")
        replica.client().set("k", "replica")
        source.client().set("k", "primary")
        restore(running.place, "--at", running.mark(tick(source)))
    assert restore.client().get("k") == b"primary"


def test_a_server_that_has_restarted_without_data_keeps_its_archive(source, archiver):
    first = archiver(source.port)
    first.mark(tick(source))
    first.stop()
    source.kill()
    source.restart()
    archiver(source.port).mark(tick(source))


def test_the_stored_sample_of_version_1(restore, starling, monkeypatch):
    """It is from three shards. At its last point, the slot of {b} is moving key by key."""
    monkeypatch.setenv("STARLING_REQUIREPASS", "not for the temporary nodes")
    assert "intact" in starling("archive", "verify", str(SAMPLE), "--max-age", "off").out
    restore(SAMPLE)
    client = restore.client()
    assert client.mget("a", "c", "{b}1", "{b}2", "{b}3") == [b"2", b"2", b"2", b"2", None]
    assert (client.fcall("one", 0), [*client.execute_command("FT._LIST")]) == (1, [b"i"])


@pytest.mark.parametrize("harm", ["deleted", "flipped"])
@pytest.mark.parametrize("folder", [names.LOG, names.SNAPSHOTS])
def test_a_damaged_object_is_named(starling, tmp_path, folder, harm):
    place = Path(shutil.copytree(SAMPLE, tmp_path / "copy"))
    path = sorted((place / folder).iterdir())[-2]
    data = bytearray(path.read_bytes())
    data[-40] ^= 1
    path.write_bytes(data) if harm == "flipped" else path.unlink()
    result = starling("archive", "verify", str(place), code=1)
    assert f"{folder}/{path.name} is" in result.err
    assert ("restorable" in result.out) == (folder == names.LOG)


def test_a_later_version_is_refused(starling, tmp_path):
    (tmp_path / "archive.json").write_text(json.dumps({"format": segments.FORMAT, "version": 4, "id": "x"}))
    assert "version 4" in starling("archive", "list", str(tmp_path), code=1).err


def test_a_key_that_leaves_the_cluster_is_logged_as_deleted(source, archiver, starling):
    with Cluster(primaries=1, replicas=0, write_acks=0) as cluster:
        client, running = cluster.client(), archiver(cluster.nodes[0].port)
        client.set("k", 1)
        running.mark(tick(cluster))
        cluster.nodes[0].admin.call("MIGRATE", "127.0.0.1", source.port, "k", 0, 5000)
        running.mark(tick(cluster))
    assert '"DEL" "k"' in starling("archive", "log", running.place)
