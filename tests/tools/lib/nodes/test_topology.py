from __future__ import annotations

import socket

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.topology import parse_nodes
from tests.tools.lib.fake_cluster import HOST, FakeTopology, three_primaries

NODES = """\
07c3 127.0.0.1:30004@31004,hostname4 slave e7d1 0 1426238317239 4 connected
e7d1 127.0.0.1:30001@31001,host myself,master - 0 0 1 connected 0-3 5 [7->-67ed] [9-<-292f]
67ed 127.0.0.1:30002@31002 master,fail - 0 1426238316232 2 disconnected 5461-10922
292f :0@0 master,noaddr - 0 1426238316232 3 disconnected
"""


def test_cluster_nodes_is_parsed() -> None:
    me, replica, failed, lost = parse_nodes(NODES, ("localhost", 30001))
    assert (me.id, me.address, me.bus_port, me.epoch) == ("e7d1", ("localhost", 30001), 31001, 1)
    assert me.slots == {0, 1, 2, 3, 5}
    assert me.migrating == {7: "67ed"}
    assert me.importing == {9: "292f"}
    assert me.is_primary
    assert (replica.primary_id, replica.is_primary) == ("e7d1", False)
    assert replica.address == ("127.0.0.1", 30004)
    assert "fail" in failed.flags
    assert lost.address == ("", 0)


@pytest.mark.parametrize("text", ["", "nonsense", "a b c d e f g h", NODES.replace("myself,", "")])
def test_invalid_cluster_nodes_reply_is_reported(text: str) -> None:
    with pytest.raises(AdminError, match="h:1 "):
        parse_nodes(text, ("h", 1))


def test_each_node_is_asked_for_its_own_view(fake) -> None:
    fake.nodes[2].importing = {5: fake.nodes[1].id}
    cluster = fake.cluster(1)
    assert [member.address[1] for member in cluster.members] == [1, 2, 3]
    assert cluster.members[1].importing == {5: fake.nodes[1].id}
    assert cluster.lost == {}


def test_unreachable_node_is_recorded_as_lost(fake) -> None:
    fake.nodes[3].is_down = True
    cluster = fake.cluster(1)
    assert [member.address[1] for member in cluster.members] == [1, 2]
    assert "Connection refused" in cluster.lost[fake.nodes[3].id]


def test_nodes_are_found_by_id_prefix_or_address(fake) -> None:
    cluster = fake.cluster(1)
    assert cluster.find("127.0.0.1:2").id == fake.nodes[2].id
    assert cluster.find(fake.nodes[3].id).id == fake.nodes[3].id
    with pytest.raises(AdminError, match="more than one"):
        cluster.find("0000000")
    with pytest.raises(AdminError, match="no node"):
        cluster.find("beef")


def test_nodes_are_found_by_any_name_of_their_host(monkeypatch: pytest.MonkeyPatch) -> None:
    def lookup(host: str, port: int, **_: object) -> list[object]:
        if host not in ("localhost", HOST):
            raise socket.gaierror
        return [(0, 0, 0, "", (each, port)) for each in (["::1", HOST] if host == "localhost" else [host])]

    monkeypatch.setattr(socket, "getaddrinfo", lookup)
    fake = three_primaries()
    fake.nodes[3].is_down = True
    cluster = FakeTopology(fake, ("localhost", 1))
    for name, port in (("localhost:1", 1), (f"{HOST}:1", 1), ("localhost:2", 2), (f"{HOST}:2", 2)):
        assert cluster.find(name).id == fake.nodes[port].id
    assert cluster.find("localhost:3", with_absent=True).id == fake.nodes[3].id
    for name in ("localhost:4", "elsewhere:1"):
        with pytest.raises(AdminError, match=f"'{name}' matches no node"):
            cluster.find(name)


def test_owner_is_the_claimant_with_the_higher_epoch(fake) -> None:
    fake.nodes[3].slots.add(0)
    owner = fake.cluster(1).owner(0)
    assert owner is not None
    assert owner.id == fake.nodes[3].id


def test_node_without_cluster_mode_is_reported(fake) -> None:
    fake.fail_once[(1, "CLUSTER NODES")] = "ERR This instance has cluster support disabled"
    with pytest.raises(AdminError, match=r"127\.0\.0\.1:1 is not configured as a cluster node"):
        fake.cluster(1)


def test_a_cache_keeps_whether_a_ping_is_pending():
    cache = {}
    lines = (f"{'a' * 40} 10.0.0.1:7000@17000 myself,master - {sent} 9 1 connected" for sent in (0, 5, 0))
    assert [parse_nodes(line, ("10.0.0.1", 7000), cache)[0].owes_pong for line in lines] == [
        False,
        True,
        False,
    ]


def test_a_server_without_cluster_mode_at_a_members_address_counts_as_lost(fake) -> None:
    fake.fail_once[(3, "CLUSTER NODES")] = "ERR This instance has cluster support disabled"
    assert fake.cluster(1).lost == {fake.nodes[3].id: "127.0.0.1:3 now has a different node id"}


def test_a_failed_reload_gives_the_reason(fake) -> None:
    cluster = fake.cluster(1)
    for node in fake.nodes.values():
        node.is_down = True
    with pytest.raises(AdminError, match=r"no node of the cluster can be reached: .*Connection refused"):
        cluster.reload()
