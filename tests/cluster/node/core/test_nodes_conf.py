from __future__ import annotations

import pytest

from starling.cluster.node.clients.ports import StartError
from tests.cluster.node.single import SingleNode
from tests.support.managed import id_of


def test_two_nodes_cannot_share_a_configuration() -> None:
    single = SingleNode(cluster_enabled="yes")
    with pytest.raises(StartError, match="already used by a different Redis Cluster node"):
        single.start()


def test_a_node_keeps_its_id_and_refuses_a_truncated_nodes_conf() -> None:
    single = SingleNode(cluster_enabled="yes")
    node_id = id_of(single)
    single.restart()
    assert id_of(single) == node_id
    single.world.kill()
    saved = single.disk.contents["nodes.conf"]
    for at in range(1, len(saved) - 1):
        single.disk.contents["nodes.conf"] = saved[:at]
        with pytest.raises(StartError, match="corrupted cluster config file"):
            single.start()
        single.world.kill()
        assert single.disk.contents["nodes.conf"] == saved[:at]


def killed_node(*commands: str, **settings: str) -> tuple[SingleNode, str]:
    """Returns a node that was killed before it could fsync the outcome of the commands, and its id."""
    single = SingleNode(cluster_enabled="yes", **settings)
    single.disk.fault = "hanging-fsync"
    for command in commands:
        assert single.connect().send(f"{command}\r\n".encode()) == b"+OK\r\n"
    single.world.kill()
    single.disk.fault = None
    return single, id_of(single)


@pytest.mark.parametrize("tear", [lambda _: b"", lambda data: data[:50], lambda data: bytes(len(data))])
def test_a_torn_file_of_an_earlier_release_is_replaced_by_its_fsynced_copy(tear) -> None:
    single, node_id = killed_node()
    files = single.disk.contents
    files["nodes.conf.synced"], files["nodes.conf"] = files["nodes.conf"], tear(files["nodes.conf"])
    single.start()
    assert id_of(single) == node_id
    assert "nodes.conf.synced" not in files


def test_a_mistake_in_an_edit_is_reported_despite_a_copy() -> None:
    single, _ = killed_node()
    files = single.disk.contents
    files["nodes.conf.synced"] = files["nodes.conf"]
    files["nodes.conf"] = files["nodes.conf"].replace(b"master", b"mister")
    with pytest.raises(StartError, match="corrupted"):
        single.start()


def test_an_empty_file_beside_data_makes_a_new_node_only_once_it_is_deleted() -> None:
    single, node_id = killed_node("CLUSTER ADDSLOTS 0", appendonly="yes")
    single.disk.contents["nodes.conf"] = b""
    with pytest.raises(StartError, match="corrupted"):
        single.start()
    assert single.logged("this node is not new")
    single.world.kill()
    assert single.logged("copy nodes.conf.recent to nodes.conf")
    single.disk.contents["nodes.conf"] = single.disk.contents["nodes.conf.recent"]
    single.start()
    assert id_of(single) == node_id
    single.world.kill()
    del single.disk.contents["nodes.conf"]
    single.start()
    assert id_of(single) != node_id


@pytest.mark.parametrize(
    ("name", "change", "slots"),
    [
        ("nodes.conf", lambda data: data, 0b1),
        ("nodes.conf", lambda data: data.replace(b"\n", b" \r\n\n"), 0b1),
        ("nodes.conf", lambda data: data.replace(b"connected", b"connected 1"), 0b10),
        ("nodes.conf.recent", lambda data: data.replace(b"connected 0", b"connected 2"), 0),
        ("nodes.conf.recent", lambda _: b"", 0),
    ],
)
def test_an_answered_command_survives_a_kill_unless_a_file_is_edited_or_torn(name, change, slots) -> None:
    single, node_id = killed_node("CLUSTER ADDSLOTS 0")
    single.disk.contents[name] = change(single.disk.contents[name])
    single.start()
    assert (id_of(single), single.node.core.me.owned) == (node_id, slots)


def test_a_script_that_edits_addresses_after_a_kill_loses_no_change() -> None:
    single, _ = killed_node()
    files, peer_id = single.disk.contents, "a" * 40
    files["nodes.conf"] = (
        f"{peer_id} 10.0.0.8:1@2 master - 0 0 1 connected 5\n".encode() + files["nodes.conf"]
    )
    single.start()
    single.disk.fault = "hanging-fsync"
    assert single.connect().send(b"CLUSTER ADDSLOTS 0\r\n") == b"+OK\r\n"
    single.world.kill()
    single.disk.fault = None
    files["nodes.conf"] = files["nodes.conf"].replace(b"10.0.0.8", b"10.0.0.99")
    single.start()
    assert (single.node.core.me.owned, single.node.core.peers[peer_id].host) == (0b1, "10.0.0.99")


def test_an_answered_command_is_saved_without_delay_for_releases_that_read_only_nodes_conf() -> None:
    single, _ = killed_node("CLUSTER ADDSLOTS 0 1")
    single.start()
    client = single.connect()
    client.send(b"PING\r\n", wait_ms=1000)
    assert client.send(b"CLUSTER DELSLOTS 0\r\n", wait_ms=10) == b"+OK\r\n"
    assert b"connected 1\n" in single.disk.contents["nodes.conf"]


def test_an_empty_nodes_conf_is_treated_as_missing() -> None:
    """redis-server leaves an empty file if it exits before it has saved any cluster state."""
    single = SingleNode(cluster_enabled="yes")
    single.world.kill()
    single.disk.contents["nodes.conf"] = b""
    single.start()
    assert single.logged("No cluster configuration found")


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
@pytest.mark.parametrize("line_end", ["\r\n", "\r", " \n\n"])
def test_nodes_conf_saved_by_an_editor_is_read(encoding: str, line_end: str) -> None:
    single = SingleNode(cluster_enabled="yes")
    node_id = id_of(single)
    single.world.kill()
    text = bytes(single.disk.contents["nodes.conf"]).decode()
    single.disk.contents["nodes.conf"] = text.replace(" ", " \t").replace("\n", line_end).encode(encoding)
    single.start()
    assert id_of(single) == node_id


@pytest.mark.parametrize("stops_cleanly", [True, False])
@pytest.mark.parametrize("wait_ms", [1, 500])
def test_an_earlier_file_that_is_put_back_counts(stops_cleanly: bool, wait_ms: int) -> None:
    single = SingleNode(cluster_enabled="yes")
    client = single.connect()
    client.send(b"CLUSTER ADDSLOTS 0\r\n", wait_ms=500)
    earlier = single.disk.contents["nodes.conf"]
    client.send(b"CLUSTER ADDSLOTS 1\r\n", wait_ms=wait_ms)
    client.send(b"SHUTDOWN\r\n" if stops_cleanly else b"PING\r\n", wait_ms=500)
    single.world.kill()
    single.disk.contents["nodes.conf"] = earlier
    single.start()
    assert single.node.core.me.owned == 0b1


def test_the_changes_of_a_killed_process_are_applied_once_and_logged() -> None:
    single, _ = killed_node("CLUSTER ADDSLOTS 0")
    earlier = single.disk.contents["nodes.conf"]
    single.start()
    assert single.logged("Loading nodes.conf.recent")
    single.connect().send(b"SHUTDOWN\r\n")
    single.disk.contents["nodes.conf"] = earlier
    single.start()
    assert not single.node.core.me.owned
    assert not single.logged("nodes.conf.recent")
