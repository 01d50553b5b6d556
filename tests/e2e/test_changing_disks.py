"""Tests a real node whose disk is small, or whose directory is taken away while it runs."""

import os
import shutil
import subprocess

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


def test_overwriting_a_few_keys_never_fills_a_small_disk(launch, tmp_path_factory, mount):
    mount(folder := tmp_path_factory.mktemp("data"))
    _, client = start(launch, folder)
    with client:
        for index in range(1500):
            assert client.set(f"key{index % 10}", os.urandom(100_000))
        assert client.info("persistence")["aof_rewrites"] >= 2
        assert client.flushall()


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
