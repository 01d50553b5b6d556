"""Tests REPLICAOF, ROLE, WAIT, WAITAOF, FAILOVER, READONLY, READWRITE and ASKING."""

from __future__ import annotations

import pytest

from starling.cluster.replication.primary import ONLINE, Replica
from starling.protocol.data_state import DataEvent
from starling.protocol.resp.primitives import encode_command
from starling.protocol.resp.types import LATER, ErrorReply, Reply
from tests.support.late_replies import LateReplies
from tests.support.local import Local
from tests.support.stream import take_stream

DISABLED = b"ERR This instance has cluster support disabled"


class RecordingNode(Local):
    """A node that records each primary that it is asked to replicate from."""

    def __init__(self, *, cluster: bool = False) -> None:
        super().__init__(cluster=cluster)
        self.primaries: list[tuple[str, int] | None] = []
        setattr(self.host, "replicate_from", self._replicate_from)  # noqa: B010

    def _replicate_from(self, primary: tuple[str, int] | None) -> None:
        self.primaries.append(primary)
        if primary is None:
            self.server.replica_side.promote()
        else:
            self.server.replica_side.replicate_from(*primary, self.now_ms)


def with_replica(local: Local, *, ack_offset: int = 0) -> Replica:
    replica = Replica(99, "10.0.0.2", port=6380)
    local.server.primary_side.attach(replica, local.now_ms)
    replica.state, replica.ack_offset = ONLINE, ack_offset
    return replica


def test_replicaof_starts_replication_and_no_one_stops_it() -> None:
    local = RecordingNode()
    assert local.call("REPLICAOF", "10.0.0.1", "6379") == b"OK"
    assert local.call("SLAVEOF", "10.0.0.1", "6379") == b"OK Already connected to specified master"
    assert local.call("replicaof", "no", "ONE") == b"OK"
    assert local.call("REPLICAOF", "NO", "ONE") == b"OK"
    assert local.primaries == [("10.0.0.1", 6379), None]


@pytest.mark.parametrize("port", ["x", "-1", "65536"])
def test_replicaof_refuses_a_bad_port(port: str) -> None:
    local = RecordingNode()
    assert local.call("REPLICAOF", "h", port) == ErrorReply(b"ERR Invalid master port")
    assert local.primaries == []


def test_replicaof_is_refused_in_cluster_mode() -> None:
    error_reply = ErrorReply(b"ERR REPLICAOF not allowed in cluster mode.")
    assert RecordingNode(cluster=True).call("REPLICAOF", "NO", "ONE") == error_reply


def test_role_of_a_primary_lists_replicas_that_are_online(local: Local) -> None:
    assert local.call("ROLE") == [b"master", 0, []]
    replica = with_replica(local, ack_offset=17)
    assert local.call("ROLE") == [b"master", 0, [[b"10.0.0.2", b"6380", b"17"]]]
    replica.announced_host = "1.2.3.4"
    assert local.call("ROLE") == [b"master", 0, [[b"1.2.3.4", b"6380", b"17"]]]
    replica.state = "send_bulk"
    assert local.call("ROLE") == [b"master", 0, []]


def test_role_of_a_replica_reports_the_link_state() -> None:
    local = RecordingNode()
    local.call("REPLICAOF", "10.0.0.1", "6379")
    assert local.call("ROLE") == [b"slave", b"10.0.0.1", 6379, b"connect", -1]
    local.server.replica_side.link.state = "connected"
    local.replication.adopt("a" * 40, 7)
    assert local.call("ROLE") == [b"slave", b"10.0.0.1", 6379, b"sync", -1]
    local.replication.data.apply(DataEvent.CATCH_UP)
    assert local.call("ROLE") == [b"slave", b"10.0.0.1", 6379, b"connected", 7]


@pytest.mark.parametrize(
    ("args", "error"),
    [
        (("x", "0"), b"ERR value is not an integer or out of range"),
        (("1", "x"), b"ERR timeout is not an integer or out of range"),
        (("1", "-1"), b"ERR timeout is negative"),
    ],
)
def test_wait_refuses_bad_numbers(args: tuple[str, str], error: bytes) -> None:
    assert Local().call("WAIT", *args) == ErrorReply(error)


def test_wait_returns_immediately_when_enough_replicas_have_acked(local: Local) -> None:
    assert local.call("WAIT", "0", "0") == 0
    with_replica(local, ack_offset=10)
    local.session.write_offset = 10
    assert local.call("WAIT", "1", "0") == 1


def finished(local: Local) -> list[Reply]:
    replies: list[Reply] = []
    local.session.connection = LateReplies(replies)
    return replies


def test_wait_waits_for_the_acknowledgement(local: Local) -> None:
    replica, replies = with_replica(local), finished(local)
    local.session.write_offset = 10
    assert local.call("WAIT", "1", "0") is LATER
    assert take_stream(local.replication) == encode_command([b"REPLCONF", b"GETACK", b"*"])
    local.server.primary_side.acknowledge(replica, 9, local.now_ms)
    assert replies == []
    local.server.primary_side.acknowledge(replica, 10, local.now_ms)
    assert replies == [1]
    assert local.session.waiting is None


def test_wait_ends_at_its_timeout(local: Local) -> None:
    replies = finished(local)
    assert local.call("WAIT", "1", "500") is LATER
    local.now_ms += 499
    local.engine.tick()
    assert replies == []
    local.now_ms += 1
    local.engine.tick()
    assert replies == [0]


def test_wait_is_cancelled_when_the_client_disconnects(local: Local) -> None:
    local.call("WAIT", "1", "0")
    local.engine.close(local.session)
    local.server.primary_side.tick(local.now_ms)
    assert local.server.primary_side.waiters == []


def test_wait_does_not_wait_in_a_transaction(local: Local) -> None:
    local.call("MULTI")
    local.call("WAIT", "1", "0")
    assert local.call("EXEC") == [0]


def test_wait_is_refused_on_a_replica() -> None:
    local = RecordingNode()
    local.call("REPLICAOF", "10.0.0.1", "6379")
    reply = local.call("WAIT", "0", "0")
    assert isinstance(reply, ErrorReply)
    assert reply.startswith(b"ERR WAIT cannot be used with replica instances.")


@pytest.mark.parametrize("name", ["READONLY", "READWRITE", "ASKING"])
def test_routing_flags_require_cluster_mode(name: str) -> None:
    assert Local().call(name) == ErrorReply(DISABLED)


def test_readonly_readwrite_and_asking_set_session_flags() -> None:
    local = Local(cluster=True)
    assert local.call("READONLY") == b"OK"
    readonly = [local.session.readonly]
    assert local.call("READWRITE") == b"OK"
    assert [*readonly, local.session.readonly] == [True, False]
    assert local.call("ASKING") == b"OK"
    assert local.session.asking
    assert local.call("PING") == b"PONG"
    assert not local.session.asking


def test_waitaof_refuses_bad_numbers(local: Local) -> None:
    refused = [local.call("WAITAOF", *args) for args in (("x", 0, 0), (2, 0, 0), (0, -1, 0), (0, 0, -1))]
    assert refused == [
        ErrorReply(b"ERR value is not an integer or out of range"),
        ErrorReply(b"ERR value is out of range, value must between 0 and 1"),
        ErrorReply(b"ERR value is out of range, must be positive"),
        ErrorReply(b"ERR timeout is negative"),
    ]
    assert local.call("WAITAOF", 0, 0, 0) == [0, 0]


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("ABORT", "No failover in progress."),
        ("TO a", "syntax error"),
        ("FORCE FORCE", "syntax error"),
        ("TIMEOUT 0", "FAILOVER timeout must be greater than 0"),
        ("TIMEOUT x", "value is not an integer or out of range"),
        ("", "FAILOVER requires connected replicas."),
    ],
)
def test_failover_rejects_invalid_requests(args: str, error: str) -> None:
    assert Local().call("FAILOVER", *args.split()) == ErrorReply(b"ERR " + error.encode())


@pytest.mark.parametrize(
    ("args", "error"),
    [
        ("FORCE", "FAILOVER with force option requires both a timeout and target HOST and IP."),
        (
            "TO 10.0.0.2 6380 FORCE",
            "FAILOVER with force option requires both a timeout and target HOST and IP.",
        ),
        ("TO 10.0.0.2 6381", "FAILOVER target HOST and PORT is not a replica."),
    ],
)
def test_failover_refuses_wrong_targets(args: str, error: str, local: Local) -> None:
    with_replica(local)
    assert local.call("FAILOVER", *args.split()) == ErrorReply(b"ERR " + error.encode())
    local.server.primary_side.replicas[0].state = "send_bulk"
    target = ErrorReply(b"ERR FAILOVER target replica is not online.")
    assert local.call("FAILOVER", "TIMEOUT", 5, "TO", "10.0.0.2", 6380) == target
    local.server.primary_side.failover_state = "waiting-for-sync"
    assert local.call("FAILOVER") == ErrorReply(b"ERR FAILOVER already in progress.")
    refused = ErrorReply(b"ERR REPLICAOF not allowed while failing over.")
    assert local.call("REPLICAOF", "h", 1) == refused
