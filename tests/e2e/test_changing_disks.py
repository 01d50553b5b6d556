"""Tests a real node whose disk is small, or whose directory is taken away while it runs."""

import os
import shutil
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@pytest.fixture
def mount():
    folders = []

    def mount_tmpfs(folder, size="50m"):
        if (
            os.geteuid()
            or subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "none", folder]).returncode
        ):
            pytest.skip("needs the right to mount")
        folders.append(folder)

    yield mount_tmpfs
    for folder in folders:
        subprocess.run(["umount", "--lazy", folder], check=True)


def start(launch, folder):
    server = launch("starling", "--dir", str(folder), real_defaults=True)
    return server, redis.Redis(port=server.port, retry=None)


@pytest.mark.parametrize(("keys", "has_replica"), [(10, False), (10, True), (120, False)])
def test_overwriting_keys_never_fills_a_small_disk(launch, tmp_path_factory, mount, keys, has_replica):
    mount(folder := tmp_path_factory.mktemp("data"))
    server, client = start(launch, folder)
    with client:
        if has_replica:
            launch("starling", "--replicaof", "127.0.0.1", str(server.port))
            until("the replica", lambda: client.execute_command("WAIT", 1, 100))
        client.config_set("rdb-key-save-delay", 2000)
        for index in range(800):
            assert client.set(f"key{index % keys}", os.urandom(100_000))
        info = client.info("persistence")
        assert info["aof_rewrites"] >= 1
        assert info["aof_last_bgrewrite_status"] == "ok"
        assert client.flushall()


def test_overwriting_keys_after_a_restart_never_fills_a_small_disk(launch, tmp_path_factory, mount):
    mount(folder := tmp_path_factory.mktemp("data"))
    server, client = start(launch, folder)
    with client:
        for index in range(150):
            client.set(f"key{index}", os.urandom(100_000))
        client.bgrewriteaof()
        server.wait_for_log("Background AOF rewrite finished successfully")
        server.kill()
    server, client = start(launch, folder)
    with client:
        until("the data", lambda: not client.info("persistence")["loading"])
        for index in range(800):
            assert client.set(f"key{index % 150}", os.urandom(100_000))


@pytest.mark.parametrize("fault", ["deleted", "replaced", "hidden"])
def test_the_keys_outlast_the_loss_of_the_directory(launch, tmp_path_factory, mount, fault):
    folder = tmp_path_factory.mktemp("parent") / "data"
    folder.mkdir()
    server, client = start(launch, folder)
    with client:
        client.set("key", "value")
        if fault == "deleted":
            shutil.rmtree(folder / "appendonlydir")
        elif fault == "replaced":
            folder.rename(folder.with_name("old"))
            folder.mkdir()
        else:
            mount(folder)
        server.wait_for_log("Background AOF rewrite finished successfully")
        until("a write", lambda: client.set("later", "value"))
        server.kill()
        server.start()
        assert client.mget("key", "later") == [b"value", b"value"]


@pytest.mark.parametrize("is_back", [False, True])
def test_a_node_without_its_directory_names_it_and_still_stops(launch, tmp_path_factory, is_back):
    server, client = start(launch, folder := tmp_path_factory.mktemp("data"))
    with client:
        client.set("key", "value")
    shutil.rmtree(folder)
    server.wait_for_log(f"{folder} is gone, so create it again")
    if is_back:
        folder.mkdir()
    server.process.send_signal(signal.SIGTERM)
    until("the exit", lambda: server.process.poll() is not None)
    assert server.process.poll() == 0
    assert (folder / "dump.rdb").exists() is is_back


@pytest.mark.parametrize("command", ["BGSAVE", "BGREWRITEAOF"])
def test_more_space_ends_the_wait_for_a_slow_child(launch, tmp_path_factory, mount, command):
    mount(folder := tmp_path_factory.mktemp("data"), "20m")
    server, client = start(launch, folder)
    with client, ThreadPoolExecutor() as pool:
        client.set("key", "value")
        client.config_set("rdb-key-save-delay", 600_000_000)
        client.execute_command(command)
        writes = pool.submit(lambda: all(client.set("key", bytes(100_000)) for _ in range(250)))
        server.wait_for_log("Writes wait for the AOF rewrite")
        assert shutil.disk_usage(folder).free > 2 << 20
        subprocess.run(["mount", "-o", "remount,size=200m", folder], check=True)
        assert writes.result(60)
