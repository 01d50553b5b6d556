"""Tests for CLUSTER SHAPE, DRAIN, UNDRAIN and AUTOPILOT."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from redis._parsers.helpers import parse_cluster_info

from starling.protocol.gossip.autopilot_state import KEEP, Change, ChangeKind, Shape
from starling.protocol.resp.types import LATER, OK, ErrorReply
from starling.tools.lib.client.connection import as_dict, parse_fields
from starling.tools.lib.health.autopilot_status import parse_status
from tests.support.local import Local
from tests.support.managed import coordinator_of, id_of, spare_of, stable_cluster, wait_stable


class Managed(Local):
    """A node whose changes stay unanswered until a test calls `answers[...]`."""

    def __init__(self) -> None:
        super().__init__(cluster=True)
        self.server.core.settings.shards = 3
        self.changes: list[Change] = []
        self.answers: list[Callable[[str, int], None]] = []
        self.host.change_cluster_config = self._change

    def _change(self, change: Change, done: Callable[[str, int], None]) -> None:
        self.changes.append(change)
        self.answers.append(done)


@pytest.mark.parametrize(
    "line", ["SHAPE GET", "SHAPE SET SHARDS 4", "DRAIN x", "UNDRAIN x", "AUTOPILOT PAUSE", "AUTOPILOT RESUME"]
)
def test_an_unmanaged_cluster_says_how_to_turn_the_autopilot_on(line: str) -> None:
    assert b"set cluster-shards" in Local(cluster=True).call("CLUSTER", *line.split())
    assert b"cluster support disabled" in Local().call("CLUSTER", *line.split())


def test_an_unmanaged_cluster_has_a_status_but_no_info_fields() -> None:
    local = Local(cluster=True)
    status = parse_status(local.call("CLUSTER", "AUTOPILOT", "STATUS", "MEMBERS"))
    assert (status.state, status.shards, [each.slots for each in status.members]) == ("off", 1, [16384])
    assert b"autopilot" not in local.raw("CLUSTER", "INFO") + local.raw("INFO", "cluster")


@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("SHAPE SET", b"wrong number of arguments"),
        ("SHAPE GET SHARDS", b"wrong number of arguments"),
        ("SHAPE PUT SHARDS 3", b"unknown subcommand"),
        ("SHAPE SET SHARDS", b"syntax error"),
        ("SHAPE SET SHARDS 3 SHARDS 4", b"syntax error"),
        ("SHAPE SET ZONES 3", b"syntax error"),
        ("SHAPE SET SHARDS 0", b"SHARDS must be"),
        ("SHAPE SET SHARDS 2 SPREAD -1", b"Invalid SPREAD"),
        ("SHAPE SET SHARDS 16385", b"SHARDS must be from 1 to 16384"),
        ("SHAPE SET REPLICAS -1", b"REPLICAS must be from 0 to 64"),
        ("SHAPE SET REPLICAS one", b"REPLICAS must be"),
        (f"SHAPE SET NODES {KEEP}", b"NODES must be"),
        ("DRAIN " + "f" * 40, b"Unknown node"),
        ("UNDRAIN short", b"Unknown node short"),
        ("AUTOPILOT STOP", b"unknown subcommand"),
        ("AUTOPILOT PAUSE MEMBERS", b"wrong number of arguments"),
    ],
)
def test_bad_arguments_never_reach_the_coordinator(line: str, error: bytes) -> None:
    node = Managed()
    reply = node.call("CLUSTER", *line.split())
    assert isinstance(reply, ErrorReply)
    assert error in reply
    assert node.changes == []


def test_a_change_blocks_the_client_until_it_is_answered() -> None:
    node = Managed()
    assert node.call("cluster", "shape", "set", "replicas", 2) is LATER
    assert node.changes == [Change(ChangeKind.SHAPE, Shape(KEEP, 2, KEEP))]
    node.answers[0]("ERR no", 0)
    assert node.session.waiting is None
    assert node.server.statistics.errors["ERR"] == 1


def test_an_immediate_answer_does_not_block() -> None:
    node = Managed()
    node.host.change_cluster_config = lambda change, done: done("", 1)
    assert node.call("CLUSTER", "AUTOPILOT", "PAUSE") == OK
    assert len(node.server.waiters) == 0


def test_a_late_answer_does_not_end_another_wait() -> None:
    node = Managed()
    node.call("CLUSTER", "AUTOPILOT", "PAUSE")
    assert node.call("CLIENT", "UNBLOCK", node.session.id, session=node.connect()) == 1
    assert node.call("BLPOP", "list", 0) is LATER
    node.answers[0]("", 1)
    assert node.session.waiting is not None


def test_a_client_may_disconnect_while_it_waits() -> None:
    node = Managed()
    node.call("CLUSTER", "AUTOPILOT", "PAUSE")
    node.engine.close(node.session)
    node.answers[0]("", 1)
    assert len(node.server.waiters) == 0


def test_transactions_and_scripts_can_read_but_not_change() -> None:
    node = Managed()
    for line in ("MULTI", "CLUSTER SHAPE GET", "CLUSTER SHAPE SET SHARDS 4"):
        node.call(*line.split())
    reply = node.raw("EXEC")
    assert reply.startswith(b"*2\r\n*8\r\n$6\r\nshards\r\n:3\r\n")
    assert b"not possible in a transaction or script" in reply
    assert b"not possible in a" in node.call("EVAL", "return redis.call('CLUSTER', 'AUTOPILOT', 'PAUSE')", 0)
    assert node.changes == []


def test_the_commands_need_admin_permissions() -> None:
    names = {b"cluster|shape", b"cluster|drain", b"cluster|undrain", b"cluster|autopilot"}
    assert names <= set(Local().call("ACL", "CAT", "admin"))


def test_hello_reports_the_zone_once_it_is_set(local: Local) -> None:
    assert b"availability_zone" not in local.call("HELLO")
    local.call("CONFIG", "SET", "availability-zone", "eu-1a")
    assert local.call("HELLO")[b"availability_zone"] == b"eu-1a"


def test_a_spare_forwards_changes_and_shows_their_effect() -> None:
    cluster = stable_cluster(4, availability_zone="z")
    spare, coordinator = spare_of(cluster), coordinator_of(cluster)
    assert spare.call("CLUSTER", "SHAPE", "SET", "SHARDS", "5") == OK
    assert spare.call("CLUSTER", "SHAPE", "GET") == [
        b"shards",
        5,
        b"replicas",
        0,
        b"nodes",
        0,
        b"spread",
        b"all",
    ]

    def fields() -> dict[str, str]:
        return parse_fields(spare.call("CLUSTER", "INFO").decode().splitlines())

    cluster.until(lambda: "more node" in fields()["cluster_autopilot_reason"], 60_000)
    assert fields()["cluster_autopilot_wanted_shards"] == "5"
    assert spare.call("CLUSTER", "SHAPE", "SET", "SHARDS", "4") == OK
    cluster.until(lambda: fields()["cluster_autopilot_state"] == "stable", 60_000)
    wait_stable(cluster)
    client = cluster.client(coordinator_of(cluster).host)
    resp2 = parse_status(client.call("CLUSTER", "AUTOPILOT", "STATUS", "MEMBERS"))
    assert (resp2.shards, resp2.shape, resp2.is_stable) == (4, Shape(4, 0), True)
    assert {(each.role, each.zone) for each in resp2.members} == {("primary", "z")}
    assert resp2.member(id_of(spare)).slots > 0
    events = [as_dict(row) for row in coordinator.call("CLUSTER", "EVENTS")]
    assert {b"config", b"step", b"step-done"} <= {each[b"event"] for each in events if b"text" in each}


def test_redis_py_parses_cluster_info_while_a_reason_names_a_node() -> None:
    cluster = stable_cluster(3)
    coordinator = coordinator_of(cluster)
    next(host for host in cluster.hosts if host is not coordinator).crash()
    cluster.until(lambda: ":7000" in coordinator.node.core.autopilot.reason, 60_000)
    assert ".7000" in parse_cluster_info(coordinator.call("CLUSTER", "INFO"))["cluster_autopilot_reason"]
