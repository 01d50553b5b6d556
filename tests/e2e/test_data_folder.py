"""Real servers with default settings that share a folder, or find a copied snapshot in theirs."""

import re
import shutil
import subprocess
import time
from itertools import chain
from pathlib import Path

import pytest
import redis

from starling.cluster.node.os.reservations import Reservations
from starling.tools.lib.local.ports import free_port
from tests.support.oracle import real_server
from tests.support.process import client_of, ready
from tests.support.waiting import until

pytestmark = pytest.mark.slow
A, B = ("--dbfilename", "a.rdb"), ("--dbfilename", "b.rdb")
CACHE = ("--save", "")


@pytest.fixture
def up(start):
    return lambda *arguments, **options: ready(start, *arguments, real_defaults=True, **options)


@pytest.fixture
def refusal(start):
    def run(*arguments, **options):
        code, output = start("--port", str(free_port()), *arguments, **options).end()
        assert code == 1, output
        return output.splitlines()[-1]

    return run


@pytest.fixture
def left_by_redis(start, tmp_path):
    def run(value, *arguments, folder=tmp_path):
        port = free_port()
        process = start("--port", str(port), *arguments, command=[real_server()], folder=folder)
        process.wait_for("Ready to accept connections")
        client_of(port).set("k", value)
        stop(process)

    return run


def stop(process):
    process.terminate()
    assert process.end()[0] == 0


def follow_advice(message, choice):
    subprocess.run(re.search(f"To load {choice}: `(.*?)`", message)[1], shell=True, check=True)


def test_a_second_server_refuses_the_same_files(up, refusal):
    first, client = up()
    client.set("k", "first")
    for arguments in ((), ("--appendonly", "no"), ("--appenddirname", "other")):
        assert "dump.rdb in /" in refusal(*arguments)
    first.kill()
    assert up()[1].get("k") == "first"


@pytest.mark.parametrize("mode", ["no", "yes"])
def test_a_node_begins_no_second_aof_while_its_predecessor_exits(up, refusal, tmp_path, monkeypatch, mode):
    up("--cluster-enabled", mode)[0].kill()
    monkeypatch.chdir(tmp_path)
    release = Reservations().reserve("appendonlydir/appendonly.aof")  # Its other locks have ended.
    try:
        assert "in use by another server" in refusal("--cluster-enabled", mode)
    finally:
        release()


def test_a_child_that_outlives_its_node_does_not_block_the_start(up, tmp_path):
    first, client = up("--rdb-key-save-delay", "60000000")
    client.set("k", "v")
    client.bgsave()
    child = first.wait_for("Background saving started by pid").split()[-1]
    until("the child's file", (tmp_path / f"temp-{child}.rdb").exists)
    subprocess.run(["kill", "-STOP", child], check=True)
    try:
        first.kill()
        assert up()[1].get("k") == "v"
    finally:
        subprocess.run(["kill", "-KILL", child], check=False)


@pytest.mark.parametrize("names", [(A, B), ((), B), (A, ())])
@pytest.mark.parametrize("is_first_running", [True, False])
def test_servers_that_differ_in_dbfilename_keep_their_own_data(up, names, is_first_running):
    processes = []
    for number, name in enumerate(names):
        process, client = up(*name)
        assert client.set("k", number, get=True) is None
        processes.append(process)
        if not is_first_running:
            process.kill()
    assert any("It is not loaded" in line for line in process.lines) != is_first_running
    for process in processes:
        process.kill()
    assert [up(*name)[1].get("k") for name in reversed(names)] == ["1", "0"]


def test_a_shared_folder_of_redis_keeps_working(up, left_by_redis):
    left_by_redis("a", *A, "--appendonly", "yes")
    left_by_redis("b", *B)
    for _ in range(2):
        servers = [up(*B), up(*A, "--appendonly", "yes")]
        assert [client.get("k") for _, client in servers] == ["b", "a"]
        for process, _ in servers:
            process.kill()


def test_the_aof_of_a_lone_redis_is_loaded_whatever_its_dbfilename(up, left_by_redis):
    left_by_redis("a", *A, *CACHE, "--appendonly", "yes")
    assert up(*A)[1].get("k") == "a"


@pytest.mark.parametrize("then", ["nothing", "a copy", "a run without writes"])
def test_an_aof_that_redis_had_stopped_using_does_not_replace_its_snapshot(
    up, refusal, left_by_redis, tmp_path, then
):
    def wait_for_next_second():
        began_s = time.time()
        until("the next second", lambda: time.time() > int(began_s) + 1.05)

    folder = tmp_path / "redis"
    left_by_redis("stale", "--appendonly", "yes", folder=folder)
    wait_for_next_second()
    left_by_redis("current", folder=folder)
    if then == "a run without writes":
        stop(up("--appendonly", "no", folder=folder)[0])
    if then == "a copy":
        wait_for_next_second()
        folder = shutil.copytree(folder, tmp_path / "copy")
        follow_advice(refusal(folder=folder), "dump.rdb")
    for _ in range(2):
        process, client = up(folder=folder)
        assert client.get("k") == "current"
        process.kill()


def test_the_aof_follows_a_renamed_snapshot(up, tmp_path):
    process, client = up(*A)
    client.save()
    client.set("k", "v")
    process.kill()
    (tmp_path / "a.rdb").rename(tmp_path / "b.rdb")
    assert up(*B)[1].get("k") == "v"


@pytest.mark.parametrize("evidence", ["appendonly", "port", "port of a further server"])
def test_a_new_dbfilename_stops_the_start(up, refusal, tmp_path, evidence):
    if "further" in evidence:
        up()
    process, client = up(*A)
    client.set("k", "v")
    port = client.config_get("port")["port"]
    stop(process)
    message = refusal(*B, *(("--appendonly", "yes") if evidence == "appendonly" else ("--port", port)))
    name, directives = re.search(r"delete (\S+) and start with (.*?)\. ", message).groups()
    (tmp_path / name).unlink()
    flags = [f"--{each}".split() for each in re.findall("'(.*?)'", directives)]
    assert up(*B, *chain(*flags))[1].get("k") == "v"


@pytest.mark.parametrize("then", [A, B])
def test_either_name_finds_the_aof_after_config_set(up, then):
    process, client = up(*A, "--enable-protected-configs", "yes")
    client.config_set("dbfilename", "b.rdb")
    client.set("k", "v")
    process.kill()
    assert up(*then)[1].get("k") == "v"


def test_config_set_refuses_the_files_of_another_server(up, tmp_path):
    other = tmp_path / "other"
    _, client = up(*A, "--enable-protected-configs", "yes")
    up(*B)
    other_server, _ = up(folder=other)
    for name, value in (("dbfilename", "b.rdb"), ("dir", str(other))):
        with pytest.raises(redis.ResponseError, match="in use by another server"):
            client.config_set(name, value)
    other_server.kill()
    with pytest.raises(redis.ResponseError, match="in use by another server"):
        client.config_set("dir", str(other))
    client.save()
    assert (tmp_path / "a.rdb").exists() and not (other / "a.rdb").exists()
    client.config_set("dbfilename", "c.rdb")
    assert up(*A)[1].ping()


@pytest.mark.parametrize("is_rewritten", [False, True])
def test_a_start_in_the_directory_that_config_set_has_left_without_the_aof_stops(
    up, refusal, tmp_path, is_rewritten
):
    old, new = tmp_path / "old", tmp_path / "new"
    new.mkdir()
    process, client = up("--enable-protected-configs", "yes", folder=old)
    client.config_set("dir", str(new))
    if is_rewritten:
        client.bgrewriteaof()
        process.wait_for("Background AOF rewrite finished")
    client.set("k", "v")
    process.kill()
    folder = old if is_rewritten else new
    advice = re.search(r"writes is (\S+)\. .* move any (\S+) away .* delete (\S+)", refusal(folder=folder))
    shutil.rmtree(advice[2], ignore_errors=True)
    shutil.copytree(advice[1], advice[2])
    Path(advice[3]).unlink()
    assert [up(folder=each)[1].get("k") for each in (old, new)] == ["v", "v"]


@pytest.mark.parametrize("is_backup", [False, True])
def test_a_snapshot_that_was_saved_after_config_set_dir_starts_a_node(up, tmp_path, is_backup):
    old, new = tmp_path / "old", tmp_path / "new"
    new.mkdir()
    process, client = up("--enable-protected-configs", "yes", folder=old)
    client.config_set("dir", str(new))
    client.set("k", "v")
    if is_backup:
        client.save()
        client.config_set("dir", str(old))
    stop(process)
    assert [up(folder=each)[1].get("k") for each in (old, new)] == ["v", "v"]


def test_a_clean_shutdown_does_not_pass_off_an_outdated_aof_after_config_set_dir(up, refusal, tmp_path):
    old, new = tmp_path / "old", tmp_path / "new"
    new.mkdir()
    process, client = up("--enable-protected-configs", "yes", folder=old)
    client.set("k", "outdated")
    client.config_set("dir", str(new))
    client.bgrewriteaof()
    process.wait_for("Background AOF rewrite finished")
    client.config_set("dir", str(old))
    client.set("k", "v")
    stop(process)
    assert f"latest writes is {new}" in refusal(folder=old)
    assert up(folder=new)[1].get("k") == "v"


def test_servers_without_files_share_a_folder_and_overwrite_nothing(up, tmp_path):
    _, early = up(*CACHE)
    up(*CACHE)
    assert not list(tmp_path.iterdir())
    _, client = up("--repl-diskless-sync-delay", "0")
    client.save()
    client.set("k", "v")
    saved = (tmp_path / "dump.rdb").read_bytes()
    for request in ("SAVE", "BGSAVE", "BGREWRITEAOF", "CONFIG SET appendonly yes"):
        with pytest.raises(redis.ResponseError):
            early.execute_command(*request.split())
    _, late = up(*CACHE, "--replicaof", "127.0.0.1", str(client.info()["tcp_port"]))
    until("the sync", lambda: late.info()["master_link_status"] == "up")
    assert late.get("k") == "v" and (tmp_path / "dump.rdb").read_bytes() == saved


def serve_all_slots(client):
    if not client.execute_command("CLUSTER", "SLOTS"):
        client.execute_command("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    until("a write", lambda: client.set("probe", 1), despite=redis.RedisError)
    return client


def test_cluster_nodes_that_differ_in_their_config_file_keep_their_own_data(up):
    names = [("--cluster-enabled", "yes", "--cluster-config-file", f"{each}.conf") for each in "ab"]
    nodes = [up(*name) for name in names]
    for number, (process, client) in enumerate(nodes):
        serve_all_slots(client).set("k", number)
        stop(process)
    assert [serve_all_slots(up(*name)[1]).get("k") for name in names] == ["0", "1"]


@pytest.mark.parametrize("mode", ["no", "yes"])
@pytest.mark.parametrize("choice", ["dump.rdb", "the AOF"])
def test_the_advice_for_a_snapshot_of_redis_works(up, refusal, left_by_redis, tmp_path, mode, choice):
    folder, arguments = tmp_path / "a node", ("--cluster-enabled", mode)
    usable = serve_all_slots if mode == "yes" else lambda client: client
    left_by_redis("dump.rdb")
    process, client = up(*arguments, folder=folder)
    usable(client).set("k", "the AOF")
    stop(process)
    shutil.copy2(tmp_path / "dump.rdb", folder)
    follow_advice(refusal(*arguments, folder=folder), choice)
    for _ in range(2):
        process, client = up(*arguments, folder=folder)
        assert usable(client).get("k") == choice
        process.kill()


def test_the_last_snapshot_can_be_restored_after_a_crash(up, refusal, tmp_path):
    folder = tmp_path / "node"
    process, client = up(folder=folder)
    client.set("k", "backup")
    client.save()
    shutil.copy2(folder / "dump.rdb", tmp_path)
    client.set("k", "later")
    client.shutdown(nosave=True)
    process.end()
    shutil.copytree(folder, tmp_path / "copy")
    assert up(folder=tmp_path / "copy")[1].get("k") == "later"
    shutil.copy2(tmp_path / "dump.rdb", folder)
    follow_advice(refusal(folder=folder), "dump.rdb")
    assert up(folder=folder)[1].get("k") == "backup"
