"""The tools change only servers that they have identified, whoever answers at an address."""

import re
import socket
from contextlib import closing
from dataclasses import replace
from itertools import cycle

import pytest

from starling.testing import Cluster
from starling.tools.importing.entry import find_entry
from starling.tools.lib.client.connection import NO_AUTH, Client, UnreachableError, info, show
from starling.tools.lib.nodes import topology
from starling.tools.lib.nodes.layout import Nodes
from starling.tools.lib.settings.change import Changes
from tests.support.server_process import REDIS_7_0
from tests.support.waiting import until
from tests.tools.importing.sides import HOST, Side, key_in, redis_cluster

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("identity")]

LIMIT = "min-replicas-to-write"
BALANCER = HOST, 1


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with Cluster(
        tmp_path_factory.mktemp("target"), replicas=0, write_acks=0, node_timeout_ms=60_000
    ) as started:
        yield started


@pytest.fixture
def new(cluster):
    side = Side(cluster.nodes)
    for node in side.nodes:
        side.ask(node, ("CLUSTER", "IMPORT", "END", "FORCE"))
    cluster.reset()
    return side


@pytest.fixture
def old(launch):
    side = redis_cluster(launch, REDIS_7_0, 0)
    for slot in (0, 6000, 16383):
        side.run(f"SET {key_in(slot)} 1")
    return side


@pytest.fixture
def route(monkeypatch):
    """Returns a function that leads new connections to an address to the given servers in turn."""
    routes, connect = {}, socket.create_connection

    def routed(address, *args, **options):
        return connect((HOST, next(routes[address]).port) if address in routes else address, *args, **options)

    monkeypatch.setattr(socket, "create_connection", routed)
    return lambda address, *servers: routes.update({address: cycle(servers)})


def replicated(launch, *replica_args):
    primary = launch(REDIS_7_0, "--repl-diskless-sync-delay", "0", config="")
    replica = launch(REDIS_7_0, "--replicaof", HOST, str(primary.port), *replica_args, config="")
    replica.wait_for("replication", "master_link_status", "up")
    return Side([primary, replica])


def assert_untouched(server):
    assert not re.search(rb"config\|(set|rewrite)|psync|replicaof", server.do("INFO", "commandstats"))


@pytest.mark.parametrize("is_clustered", ["yes", "no"])
def test_an_import_spares_the_server_at_a_replicas_address(is_clustered, launch, new, route, starling):
    old = redis_cluster(launch, REDIS_7_0)
    bystander = launch(REDIS_7_0, "--cluster-enabled", is_clustered, config="")
    route((HOST, old.nodes[3].port), bystander)
    starling("import", old.address, new.address, "--yes", "--timeout", 0, code=3)
    assert_untouched(bystander)


def test_a_listed_replica_must_have_the_replication_id(launch, new, starling):
    bystander = replicated(launch).nodes[1]
    old = replicated(launch, "--replica-announce-port", str(bystander.port))
    assert "different replication id" in starling("config", "set", old.address, LIMIT, 1, "--save", code=1)
    starling("import", old.address, new.address, "--yes", "--timeout", 0, code=3)
    assert_untouched(bystander)


def test_a_replica_is_recognized_before_its_first_sync(launch, starling):
    primary = launch(REDIS_7_0, "--repl-diskless-sync-delay", "1000")
    launch(REDIS_7_0, "--replicaof", HOST, str(primary.port))
    primary.wait_for("replication", "connected_slaves", "1")
    assert "on 2 nodes" in starling("config", "set", f"{HOST}:{primary.port}", LIMIT, 1)


@pytest.mark.parametrize("is_clustered", ["yes", "no"])
def test_each_reconnect_is_checked(is_clustered, launch, route):
    ours, bystander = (launch(REDIS_7_0, "--cluster-enabled", is_clustered) for _ in range(2))
    entry = HOST, ours.port
    with closing(Nodes(entry, NO_AUTH, print)) as nodes, closing(Changes(entry, NO_AUTH, print)) as changes:
        nodes.layout()
        clients = [nodes.client(entry), Client(entry, nodes.access), *changes.servers.clients]
        route(entry, bystander)
        for client in clients:
            client.close()
            for _ in range(2):
                with pytest.raises(UnreachableError, match="now has a different"):
                    client.call("CONFIG", "SET", LIMIT, 1)
    assert_untouched(bystander)


def test_a_load_balancer_only_finds_the_nodes(old, new, route, starling, tmp_path):
    route(BALANCER, *old.nodes)
    output = starling("backup", show(BALANCER), tmp_path / "backup", "--consistent")
    assert all(f"from primary {HOST}:{node.port}" in output for node in old.nodes)
    starling("import", show(BALANCER), new.address, "--yes", "--timeout", 5)
    assert new.content() == old.content()
    assert not old.accepts_writes()
    for node in new.nodes:
        new.ask(node, ("FLUSHALL",))
    route(BALANCER, *new.nodes)
    starling("restore", show(BALANCER), tmp_path / "backup", "--yes")
    assert new.content() == old.content()


def test_a_load_balancer_always_leads_to_the_same_standalone_server(launch, route):
    route(BALANCER, *replicated(launch).nodes)
    with closing(Nodes(BALANCER, NO_AUTH, print)) as nodes, closing(Client(BALANCER, nodes.access)) as client:
        assert info(client)["role"] == "master"


def test_a_tunnel_is_kept_if_the_nodes_own_address_leads_elsewhere(old, launch, route):
    route(BALANCER, old.nodes[0])
    route((HOST, old.nodes[0].port), launch(REDIS_7_0))
    with closing(Nodes(BALANCER, NO_AUTH, print)) as nodes:
        assert nodes.layout().serving[0].primary == BALANCER


def test_a_primary_that_has_just_been_demoted_counts_as_unreachable(old, monkeypatch):
    demoted, view = (HOST, old.nodes[1].port), topology.view

    def after_a_failover(client):
        own, *others = view(client)
        if client.address == demoted:
            own = replace(own, flags=frozenset(("myself", "slave")), slots=frozenset())
        return [own, *others]

    monkeypatch.setattr(topology, "view", after_a_failover)
    with closing(Nodes((HOST, old.nodes[0].port), NO_AUTH, print)) as nodes:
        assert nodes.layout().unreachable == [f"{show(demoted)} has become a replica"]


def test_the_users_of_all_primaries_are_compared(old, new, starling):
    old.nodes[1].do("ACL", "SETUSER", "billing", "on", ">secret", "+get")
    old.nodes[2].do("ACL", "SETUSER", "billing", "on", ">secret", "+set")
    output = starling("import", old.address, new.address, "--yes", "--rehearse")
    assert re.search(rf"disagree on .*billing.*goes by {HOST}:{old.nodes[1].port}", output)
    assert re.search(r"billing.? differs: .*\+get` on the source", output)


def test_nodes_without_an_address_are_named_before_the_copy(launch, new, starling):
    old = redis_cluster(launch, REDIS_7_0)
    ids = [old.ask(node, ("CLUSTER", "MYID"))[0].decode() for node in old.nodes[4:]]
    for node in old.nodes[4:]:
        node.do("CLUSTER", "RESET", "HARD")
    until(
        "the flags", lambda: all(each.do("CLUSTER", "NODES").count(b"noaddr") == 2 for each in old.nodes[:4])
    )
    output = starling("import", old.address, new.address, "--yes", "--timeout", 0, code=1)
    assert all(f"CLUSTER FORGET {each}" in output for each in ids)
    assert ":0 " not in output


def test_the_server_that_is_demoted_is_the_one_that_was_inspected(launch, route):
    ours, bystander = launch(REDIS_7_0), launch(REDIS_7_0)
    address, access, _ = find_entry((HOST, ours.port), NO_AUTH, None)
    route(address, bystander)
    with (
        closing(Client(address, access)) as client,
        pytest.raises(UnreachableError, match="different replication id"),
    ):
        client.call("REPLICAOF", "NO", "ONE")
    assert_untouched(bystander)
