from __future__ import annotations

from threading import Barrier

import pytest

from starling.tools.admin import ensure
from starling.tools.lib.client.connection import NO_AUTH
from starling.tools.lib.errors import AdminError
from starling.tools.lib.members.form import form, require_empty, resolve, wait_until_healthy
from starling.tools.lib.migration.plan import assign_roles
from tests.tools.lib.fake_cluster import HOST, FakeClient, FakeCluster, FakeNode


def empty_nodes(*ports: int) -> FakeCluster:
    fake = FakeCluster()
    fake.add_empty(*ports)
    return fake


def form_all(fake: FakeCluster, replicas: int, **options: float) -> None:
    clients = {(HOST, port): fake.client((HOST, port)) for port in fake.nodes}
    form(assign_roles([*clients], replicas), clients, **options)


def test_empty_nodes_become_a_cluster() -> None:
    fake = empty_nodes(*range(1, 7))
    form_all(fake, 1)
    assert [len(node.slots) for node in fake.nodes.values()] == [5461, 5462, 5461, 0, 0, 0]
    assert [node.primary_id for node in fake.nodes.values()][3:] == [
        fake.nodes[port].id for port in (1, 2, 3)
    ]
    assert sorted(node.epoch for node in fake.nodes.values()) == [1, 2, 3, 4, 5, 6], (
        "config epochs must be distinct"
    )
    assert all(node.known == set(fake.nodes) for node in fake.nodes.values())
    assert "CLUSTER MEET 127.0.0.1 2 10002" in [line for _, line in fake.log]


def test_replicas_are_attached_only_after_all_have_met() -> None:
    fake = empty_nodes(*range(1, 7))
    form_all(fake, 1)
    lines = [line for _, line in fake.log]
    assert max(i for i, line in enumerate(lines) if "MEET" in line) < min(
        i for i, line in enumerate(lines) if "REPLICATE" in line
    )


def test_meet_commands_are_pipelined() -> None:
    fake = empty_nodes(*range(1, 7))
    form_all(fake, 1)
    meetings = [number for number, (_, line) in enumerate(fake.log) if "MEET" in line]
    assert meetings == list(range(meetings[0], meetings[0] + 5))


def test_all_replicas_are_attached_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    fake = empty_nodes(*range(1, 41))
    barrier = Barrier(20)
    replicate = FakeClient._cluster_replicate

    def replicate_with_the_others(client: FakeClient, node: FakeNode, args: list[str]) -> bytes:
        barrier.wait(10)
        return replicate(client, node, args)

    monkeypatch.setattr(FakeClient, "_cluster_replicate", replicate_with_the_others)
    form_all(fake, 1)
    assert sum(node.primary_id is not None for node in fake.nodes.values()) == 20


def test_meet_is_repeated_after_a_dropped_handshake(monkeypatch: pytest.MonkeyPatch) -> None:
    fake = empty_nodes(1, 2, 3)
    busy = [3]
    meet = FakeClient._cluster_meet

    def meet_unless_busy(client: FakeClient, node: FakeNode, args: list[str]) -> bytes:
        if int(args[1]) in busy:
            busy.clear()
            return b"OK"
        return meet(client, node, args)

    monkeypatch.setattr(FakeClient, "_cluster_meet", meet_unless_busy)
    form_all(fake, 0, timeout_s=2)
    assert all(node.known == {1, 2, 3} for node in fake.nodes.values())


def test_rejected_meet_is_reported() -> None:
    fake = empty_nodes(1, 2, 3)
    fake.fail_once[(1, "CLUSTER MEET 127.0.0.1 3")] = "ERR Invalid node address specified: 127.0.0.1:3"
    with pytest.raises(AdminError, match="Invalid node address"):
        form_all(fake, 0)


def test_nodes_that_cannot_meet_are_reset(monkeypatch: pytest.MonkeyPatch) -> None:
    fake = empty_nodes(1, 2, 3)
    monkeypatch.setattr(FakeClient, "_cluster_meet", lambda *_: b"OK")
    with pytest.raises(AdminError, match=r"knows 1 of 3\. .* cluster bus ports, such as 10001\. ") as raised:
        form_all(fake, 0, meet_timeout_s=0.01)
    assert "Nodes also refuse a node that lacks their password" in str(raised.value)
    assert sorted(fake.sent("CLUSTER RESET HARD")) == [1, 2, 3]
    for port in fake.nodes:
        require_empty(fake.client((HOST, port)))


def test_timeout_names_what_is_missing(fake) -> None:
    fake.nodes[3].known = {3}
    clients = {(HOST, port): fake.client((HOST, port)) for port in fake.nodes}
    with pytest.raises(AdminError, match=r"127\.0\.0\.1:3 knows 1 of 3"):
        wait_until_healthy(clients, timeout_s=0)


def test_a_node_that_was_added_later_is_not_waited_for(fake) -> None:
    clients = {(HOST, port): fake.client((HOST, port)) for port in (1, 2)}
    wait_until_healthy(clients, timeout_s=0)
    fake.nodes[3].flags = {"fail"}
    wait_until_healthy(clients, timeout_s=0)
    fake.nodes[2].flags = {"fail"}
    with pytest.raises(AdminError, match=r"reports that the primary 127\.0\.0\.1:2 has failed"):
        wait_until_healthy(clients, timeout_s=0)


def test_a_node_in_use_is_refused(fake) -> None:
    with pytest.raises(AdminError, match="already knows other nodes"):
        require_empty(fake.client((HOST, 1)))
    fake = empty_nodes(1)
    fake.nodes[1].keys = {0: {b"k": b"v"}}
    with pytest.raises(AdminError, match="it has keys"):
        require_empty(fake.client((HOST, 1)))
    fake.fail_once[(1, "CLUSTER INFO")] = "ERR This instance has cluster support disabled"
    with pytest.raises(AdminError, match="is not configured as a cluster node"):
        require_empty(fake.client((HOST, 1)))


def test_host_names_are_resolved() -> None:
    assert resolve(("127.0.0.1", 7000)) == ("127.0.0.1", 7000)
    assert resolve(("localhost", 7000)) == ("127.0.0.1", 7000)
    with pytest.raises(AdminError, match="cannot be resolved"):
        resolve(("no host of this name", 7000))


@pytest.mark.parametrize(("acks", "polls_left"), [(1, 0), (2, 2)])
def test_primary_is_awaited_if_it_has_the_replicas_for_its_write_acks(
    monkeypatch: pytest.MonkeyPatch, acks: int, polls_left: int
) -> None:
    fake = empty_nodes(*range(1, 7))
    statuses = ["noreplicas", "noreplicas", "ok"]

    def info(_: FakeClient, node: FakeNode, args: list[str]) -> bytes:
        status = statuses.pop(0) if node.port == 1 else "ok"
        return f"master_link_status:up\r\nwrite_acks:{acks}\r\nwrite_acks_status:{status}\r\n".encode()

    monkeypatch.setattr(FakeClient, "_info_replication", info)
    form_all(fake, 1)
    assert len(statuses) == polls_left


def test_ensure_waits_for_write_acks_too(monkeypatch: pytest.MonkeyPatch) -> None:
    fake = empty_nodes(*range(1, 7))
    form_all(fake, 1)
    monkeypatch.setattr(ensure, "Client", lambda address, _: fake.client(address))
    addresses = [(HOST, port) for port in fake.nodes]
    nodes = ensure._Nodes(addresses, 1, NO_AUTH)
    assert nodes.why_not_ok(addresses) == ""
    reply = b"write_acks:1\r\nwrite_acks_status:noreplicas\r\n"
    monkeypatch.setattr(FakeClient, "_info_replication", lambda *_: reply)
    assert "too few in-sync replicas" in nodes.why_not_ok(addresses)
    assert nodes.why_not_ok(addresses[:3]) == ""  # Replicas that are gone are not awaited.
