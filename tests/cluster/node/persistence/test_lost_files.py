"""Tests that a running node notices when a restart would no longer find its AOF."""

import pytest

from tests.cluster.node.persistence.durable import Node
from tests.cluster.node.simulated import hold_children, is_error

FOLDER = "appendonlydir/"
INCREMENT = f"{FOLDER}appendonly.aof.1.incr.aof"


def delete(files, part):
    for name in [each for each in files if each.startswith(FOLDER) and part in each]:
        del files[name]


@pytest.mark.parametrize("policy", ["always", "everysec"])
@pytest.mark.parametrize("part", ["", "manifest", "base", "incr", "cut"])
def test_lost_files_are_written_again(part, policy):
    node = Node(appendfsync=policy)
    if part == "cut":
        node.host.disk.contents[INCREMENT] = b""
    else:
        delete(node.host.disk.contents, part)
    assert node.client.call("RPUSH", "list", "b") == 2
    node.cluster.run(1500)
    assert node.client.call("RPUSH", "list", "c") == 3
    node.cluster.run(1500)
    assert node.list_after_power_cut() == [b"a", b"b", b"c"]


def test_always_acknowledges_nothing_until_then():
    node = Node()
    hold_children(node.host)
    delete(node.host.disk.contents, "")
    node.cluster.run(1500)
    assert is_error(node.client.call("RPUSH", "list", "b"), b"MISCONF")
    assert node.client.call("GET", "old") == b"1"


def test_an_aof_that_has_taken_its_place_is_kept():
    node = Node()
    files = node.host.disk.contents
    backup = {name: data for name, data in files.items() if name.startswith(FOLDER)}
    assert node.client.call("RPUSH", "list", "b") == 2
    delete(files, "")
    files |= backup
    node.cluster.run(1500)
    assert files[INCREMENT] == backup[INCREMENT]
    assert files[f"{FOLDER}appendonly.aof.manifest.kept-1"] == backup[f"{FOLDER}appendonly.aof.manifest"]
    assert node.list_after_power_cut() == [b"a", b"b"]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_shutdown_during_the_repair_keeps_the_data_in_a_snapshot(is_replaced):
    node = Node()
    files, release = node.host.disk.contents, hold_children(node.host)
    backup = {name: data for name, data in files.items() if name.startswith(FOLDER) and is_replaced}
    assert node.client.call("RPUSH", "list", "b") == 2
    delete(files, "")
    files |= backup
    node.cluster.run(1500)
    node.client.send("SHUTDOWN")
    node.cluster.until(lambda: not node.host.world.alive, 5000)
    release()
    assert node.list_after_power_cut() == [b"a", b"b"]
