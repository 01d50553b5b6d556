"""Tests starts that must neither lose data silently, nor stop without need or advice."""

import errno
import os
import random
import stat

import pytest

from starling.cluster.node.clients.ports import StartError
from starling.cluster.node.os.files import OsFiles
from starling.cluster.node.os.permission_advice import with_permission_advice
from starling.tools.check_files.aof import Checker, CheckFailed
from starling.tools.sim.nodes.file_calls import SimFileCalls
from tests.cluster.node.single import SingleNode


def written(**settings):
    single = SingleNode(real_defaults=True, **settings)
    single.connect().send(b"SET a 1\r\n", wait_ms=300)
    return single


def value(single):
    return single.connect().send(b"GET a\r\n").split()[-1]


def fail_folder_fsyncs(monkeypatch, number):
    fsync = SimFileCalls.fsync

    def failing(calls, descriptor):
        if stat.S_ISDIR(calls.stat(descriptor).st_mode):
            raise OSError(number, os.strerror(number))
        fsync(calls, descriptor)

    monkeypatch.setattr(SimFileCalls, "fsync", failing)


def test_a_node_runs_where_directories_cannot_be_fsynced(monkeypatch):
    fail_folder_fsyncs(monkeypatch, errno.EINVAL)
    single = written()
    single.restart()
    assert value(single) == b"1"


def test_a_failed_fsync_names_its_directory(monkeypatch):
    single = written()
    fail_folder_fsyncs(monkeypatch, errno.EIO)
    with pytest.raises(StartError, match="file appendonlydir: Input/output error"):
        single.restart()


def test_a_denied_file_is_named_with_its_owner_and_the_remedy(tmp_path, monkeypatch):
    (path := tmp_path / "starling.log").touch()
    monkeypatch.setattr(os, "geteuid", lambda: 54321)
    error = StartError()
    error.__cause__ = PermissionError(errno.EACCES, "Permission denied", str(path))
    text = with_permission_advice("Stopped.", error)
    assert text.startswith(f"Stopped. {path} belongs to ") and f"`chown -R 54321 {path}`" in text


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ({}, {"dbfilename": "b.rdb", "save": ""}),
        ({"cluster_enabled": "yes"}, {"cluster_config_file": "b.conf"}),
        ({"cluster_enabled": "yes"}, {"cluster_enabled": "no", "dbfilename": "b.rdb"}),
    ],
)
def test_new_flags_on_the_same_port_stop_the_start(before, after):
    with pytest.raises(StartError, match="If that is this server"):
        written(**before).restart(**after)


def test_the_advice_for_a_new_name_keeps_the_stored_password():
    single = written()
    single.connect().send(b"CONFIG SET requirepass A\r\n", wait_ms=300)
    with pytest.raises(StartError, match=r"rename dump\.rdb\.access to b\.rdb\.access, delete"):
        single.restart(dbfilename="b.rdb")


def test_an_older_snapshot_under_the_new_name_does_not_hide_the_aof():
    single = written()
    single.connect().send(b"SAVE\r\nINCR a\r\n", wait_ms=300)
    single.disk.contents["b.rdb"] = single.disk.contents["dump.rdb"]
    with pytest.raises(StartError, match=r"delete appendonlydir\.owner"):
        single.restart(dbfilename="b.rdb")
    del single.disk.contents["appendonlydir.owner"]
    single.restart(appendonly="yes")
    assert value(single) == b"2"


def test_a_chmod_of_the_snapshot_does_not_stop_the_start(monkeypatch):
    single = written()
    single.connect().send(b"SAVE\r\nINCR a\r\n", wait_ms=300)
    single.disk.contents["dump.rdb"] = single.disk.contents["dump.rdb"]
    with pytest.raises(StartError, match=r"later writes than dump\.rdb\. To load the AOF"):
        single.restart()
    inode = OsFiles.inode  # The simulated disk has no modes.
    monkeypatch.setattr(OsFiles, "inode", lambda files, name: (inode(files, name)[0], "100644:0:0:1"))
    single.restart()
    assert value(single) == b"2"


def test_the_aof_is_loaded_after_redis_has_continued_it():
    single, other = written(), SingleNode()
    other.simulation.run_for(5000)
    other.connect().send(b"SET a 2\r\nSAVE\r\n", wait_ms=300)
    single.world.kill()
    single.disk.contents["appendonlydir/appendonly.aof.1.incr.aof"] += b"*2\r\n$4\r\nINCR\r\n$1\r\na\r\n"
    single.disk.contents["dump.rdb"] = other.disk.contents["dump.rdb"]
    single.start()
    assert value(single) == b"2" and "dump.rdb.kept-1" in single.disk.contents


@pytest.mark.parametrize("is_copy", [False, True])
def test_an_aof_without_its_end_stops_the_start_until_it_is_accepted(tmp_path, is_copy):
    single, name = written(), "appendonlydir/appendonly.aof.1.incr.aof"
    shorter = single.disk.contents[name]
    single.connect().send(b"INCR a\r\n", wait_ms=2500)
    single.world.kill()
    if is_copy:
        single.disk.contents = dict(single.disk.contents)
    single.disk.contents[name] = shorter
    with pytest.raises(StartError, match=r"were fsynced.*check-aof --fix"):
        single.start()
    (folder := tmp_path / "appendonlydir").mkdir()
    for each, data in single.disk.contents.items():
        (tmp_path / each).write_bytes(data)
    with pytest.raises(CheckFailed, match="--fix"):
        Checker(lambda _: None, lambda _: True, 0).check(folder)
    Checker(lambda _: None, lambda _: True, 0, fix=True).check(folder)
    single.disk.contents = {f"{folder.name}/{each.name}": each.read_bytes() for each in folder.iterdir()}
    single.restart()
    assert value(single) == b"1"


@pytest.mark.parametrize("policy", ["always", "everysec", "no"])
def test_a_power_cut_is_not_taken_for_a_lost_end(policy):
    single = written(appendfsync=policy)
    for seed in range(6):
        client = single.connect()
        client.send(b"INCR a\r\n", wait_ms=450 * seed)
        client.send(b"INCR a\r\n", wait_ms=seed)
        single.world.kill()
        single.disk.cut_power(random.Random(seed))
        single.start()
        assert single.node.is_loaded


@pytest.mark.parametrize("directive", ["appenddirname", "appendfilename"])
def test_a_new_name_for_the_aof_stops_the_start(directive):
    single = written()
    with pytest.raises(
        StartError, match=r"'appenddirname appendonlydir' and 'appendfilename appendonly\.aof'"
    ):
        single.restart(**{directive: "other"})
    single.restart(appenddirname="appendonlydir", appendfilename="appendonly.aof")
    assert value(single) == b"1"
