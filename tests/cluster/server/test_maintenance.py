"""Tests for CLIENT MAINT_NOTIFICATIONS and its pushes, on simulated nodes."""

import pytest

from starling.cluster.server.maintenance import INTERVAL_MS
from starling.protocol.resp.types import ErrorReply
from tests.cluster.node.endpoints import Connection
from tests.cluster.node.migration.moving import BANDWIDTH, Moving
from tests.cluster.node.simulated import formed_cluster
from tests.support.local import Local

FIRST, SECOND, THIRD = (b"10.0.0.%d:7000" % number for number in range(1, 4))
DIRECTIVE = "cluster-maintenance-notifications"
ENABLED = {"cluster_maintenance_notifications": "yes"}


class Subscriber(Connection):
    """A RESP3 client that has turned the notifications on and collects them."""

    def __init__(self, cluster, host, *more):
        super().__init__(cluster, host)
        self._requests = ["HELLO 3", "CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type internal-ip", *more]
        assert self.pipeline(*map(str.split, self._requests), timeout_ms=1000)[1] == b"OK"

    @property
    def pushes(self):
        return [list(frame) for frame in self.replies[len(self._requests) :]]


def formed(count=3, pushes=ENABLED, **settings):
    return formed_cluster(count, primaries=3, cluster_node_timeout="1000", **pushes, **settings)


def move_empty_slot(source, target, slot):
    source_id, target_id = (host.node.core.me.node_id for host in (source, target))
    assert target.call("CLUSTER", "SETSLOT", str(slot), "IMPORTING", source_id) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", str(slot), "MIGRATING", target_id) == b"OK"
    for host in (target, source):
        assert host.call("CLUSTER", "SETSLOT", str(slot), "NODE", target_id) == b"OK"


def idle(cluster):
    cluster.simulation.run_until(lambda: False, 3 * INTERVAL_MS)


def test_every_node_reports_a_moved_slot_once_under_the_same_number():
    cluster = formed()
    clients = [Subscriber(cluster, host) for host in cluster.hosts]
    move_empty_slot(cluster.hosts[0], cluster.hosts[1], 7)
    idle(cluster)
    number = clients[0].pushes[0][1]
    assert [each.pushes for each in clients] == [[[b"SMIGRATED", number, [[FIRST, SECOND, b"7"]]]]] * 3


def test_moves_in_quick_succession_are_reported_together():
    cluster = formed()
    client = Subscriber(cluster, cluster.hosts[0])
    for slot in (1, 2, 3, 9):
        move_empty_slot(cluster.hosts[0], cluster.hosts[2], slot)
    idle(cluster)
    assert [push[2] for push in client.pushes] == [[[FIRST, THIRD, b"1"]], [[FIRST, THIRD, b"2-3,9"]]]
    assert client.pushes[0][1] != client.pushes[1][1]


def test_nothing_is_pushed_until_the_operator_turns_the_pushes_on():
    cluster = formed(pushes={})
    source, target, _ = cluster.hosts
    client = Subscriber(cluster, source)
    assert target.call("CLUSTER", "MIGRATION", "IMPORT", "5", "6")
    cluster.until(lambda: source.node.core.owners.id_of(5) != source.node.core.me.node_id, 5000)
    move_empty_slot(source, target, 7)
    idle(cluster)
    assert source.call("CONFIG", "SET", DIRECTIVE, "yes") == b"OK"
    idle(cluster)
    assert client.pushes == []
    move_empty_slot(source, target, 8)
    idle(cluster)
    assert [push[2] for push in client.pushes] == [[[FIRST, SECOND, b"8"]]]


@pytest.mark.parametrize(("setting", "moves"), [("yes", [[FIRST, SECOND, b"0-10"]]), ("no", [])])
def test_timeouts_are_restored_even_if_the_pushes_are_turned_off_during_a_migration(setting, moves):
    moving = Moving(**ENABLED)
    moving.fill(300, 1000)
    client = Subscriber(moving.cluster, moving.source)
    moving.source.call("CONFIG", "SET", BANDWIDTH, "10kb")
    assert moving.target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "10")
    moving.until(lambda: client.pushes)
    moving.source.call("CONFIG", "SET", DIRECTIVE, setting, BANDWIDTH, "0")
    idle(moving.cluster)
    assert [(push[0], push[2]) for push in client.pushes] == [(b"SMIGRATING", b"0-10"), (b"SMIGRATED", moves)]


def test_a_source_reports_the_move_that_makes_it_a_replica_of_the_target():
    cluster = formed()
    source, target, _ = cluster.hosts
    client = Subscriber(cluster, source)
    assert target.call("CLUSTER", "MIGRATION", "IMPORT", "0", "5460")
    cluster.until(lambda: source.node.core.me.is_replica, 30_000)
    idle(cluster)
    assert client.pushes[-1][2] == [[FIRST, SECOND, b"0-5460"]]


@pytest.mark.parametrize("how", ["crash", "", "FORCE", "TAKEOVER"])
@pytest.mark.slow
def test_a_failover_is_not_reported(how):
    cluster = formed(5)
    primary, replica = cluster.hosts[0], cluster.hosts[3]
    cluster.until(lambda: replica.node.server.replica_side.link_up, 30_000)
    clients = [Subscriber(cluster, host) for host in cluster.hosts]
    if how == "crash":
        primary.crash()
    else:
        assert replica.call("CLUSTER", "FAILOVER", *how.split()) == b"OK"
    cluster.until(lambda: replica.node.core.me.owned, 30_000)
    idle(cluster)
    assert [each.pushes for each in clients] == [[]] * 5


def test_a_delayed_push_does_not_name_a_replica_that_was_promoted_meanwhile():
    cluster = formed(4)
    target, source, _, replica = cluster.hosts
    cluster.until(lambda: replica.node.server.replica_side.link_up, 30_000)
    client = Subscriber(cluster, source)
    for slot in (6000, 6001):
        move_empty_slot(source, target, slot)
        cluster.simulation.run_for(INTERVAL_MS // 5)
    assert replica.call("CLUSTER", "FAILOVER", "TAKEOVER") == b"OK"
    idle(cluster)
    assert source.node.core.owners.id_of(6001) == replica.node.core.me.node_id
    assert [push[2] for push in client.pushes] == [[[SECOND, FIRST, b"6000"]]]


def test_a_move_is_reported_without_addresses_that_the_client_cannot_use():
    cluster = formed(cluster_preferred_endpoint_type="unknown-endpoint")
    client = Subscriber(cluster, cluster.hosts[0])
    move_empty_slot(cluster.hosts[0], cluster.hosts[1], 7)
    idle(cluster)
    assert [(push[0], push[2]) for push in client.pushes] == [(b"SMIGRATED", [])]


@pytest.mark.parametrize("request_text", ["CLIENT MAINT_NOTIFICATIONS OFF", "RESET", "HELLO 2"])
def test_a_client_can_stop_the_pushes(request_text):
    cluster = formed()
    stopped, other = (
        Subscriber(cluster, cluster.hosts[0], request_text),
        Subscriber(cluster, cluster.hosts[0]),
    )
    move_empty_slot(cluster.hosts[0], cluster.hosts[1], 7)
    idle(cluster)
    assert (len(stopped.pushes), len(other.pushes)) == (0, 1)


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("ON", b"ERR maintenance notifications need RESP3"),
        ("MAYBE", b"ERR syntax error"),
        ("ON moving-endpoint-type", b"ERR syntax error"),
        ("ON colour none", b"ERR syntax error"),
        ("ON moving-endpoint-type nearby", b"ERR moving-endpoint-type must be one of"),
    ],
)
def test_invalid_requests_are_refused(args, error):
    reply = Local().call("CLIENT", "MAINT_NOTIFICATIONS", *args.split())
    assert isinstance(reply, ErrorReply)
    assert reply.startswith(error)


@pytest.mark.parametrize(
    ("setting", "error", "denials"), [("no", b"ERR unknown subcommand", 0), ("yes", b"NOPERM", 1)]
)
def test_a_restricted_user_is_logged_only_if_the_feature_is_on(setting, error, denials):
    cluster = formed(pushes={"cluster_maintenance_notifications": setting})
    host = cluster.hosts[0]
    host.call("ACL", "SETUSER", "app", "on", ">pw", "+get")
    requests = ("HELLO 3 AUTH app pw", "CLIENT MAINT_NOTIFICATIONS ON")
    assert Connection(cluster, host).pipeline(*map(str.split, requests), timeout_ms=1000)[1].startswith(error)
    assert len(host.call("ACL", "LOG")) == denials
