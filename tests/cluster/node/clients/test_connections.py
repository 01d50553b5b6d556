from __future__ import annotations

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.single import RawClient, SingleNode


def test_a_pipeline_is_answered_in_order_with_one_write(single: SingleNode, raw: RawClient) -> None:
    before = single.simulation.events
    assert raw.send(b"PING\r\nSET a 1\r\nGET a\r\nNOPE\r\nINCR a\r\n", wait_ms=20).startswith(
        b"+PONG\r\n+OK\r\n$1\r\n1\r\n-ERR unknown command 'NOPE'"
    )
    writes = single.simulation.events - before
    assert writes <= 3


REQUESTS = [[b"SET", b"k", b"v\r\n\x00"], [b"GET", b"k"], [b"PING"], [b"ECHO", b"x" * 300], [b"NOPE"]]


@settings(max_examples=40, deadline=None)
@given(cuts=st.lists(st.integers(1, 400), max_size=12))
def test_replies_do_not_depend_on_how_the_bytes_arrive(cuts: list[int]) -> None:
    data = b"".join(encode_command(request) for request in REQUESTS)
    whole = SingleNode().connect().send(data)
    raw = SingleNode().connect()
    got, at = b"", 0
    for cut in sorted({cut for cut in cuts if cut < len(data)}):
        got += raw.send(data[at:cut], wait_ms=5)
        at = cut
    assert got + raw.send(data[at:]) == whole


@pytest.mark.parametrize(
    ("data", "error"),
    [
        (b"*1\r\n:1\r\n", b"-ERR Protocol error: expected '$', got ':'\r\n"),
        (b"*1\r\n\xe9\r\n", b"-ERR Protocol error: expected '$', got '\xe9'\r\n"),
        (b"*x\r\n", b"-ERR Protocol error: invalid multibulk length\r\n"),
        (b"*1\r\n$-5\r\n", b"-ERR Protocol error: invalid bulk length\r\n"),
        (b'GET "a\r\n', b"-ERR Protocol error: unbalanced quotes in request\r\n"),
        (b"x" * 70_000, b"-ERR Protocol error: too big inline request\r\n"),
    ],
)
def test_a_protocol_error_is_sent_after_earlier_replies_and_closes(data: bytes, error: bytes) -> None:
    single = SingleNode()
    raw = single.connect()
    assert raw.send(b"PING\r\n" + data) == b"+PONG\r\n" + error
    assert raw.is_closed
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"
    assert len(single.node.server.sessions) == 1


def test_an_unauthenticated_client_cannot_send_large_requests() -> None:
    single = SingleNode(requirepass="secret")
    raw = single.connect()
    assert raw.send(b"PING\r\n") == b"-NOAUTH Authentication required.\r\n"
    assert raw.send(b"*11\r\n") == b"-ERR Protocol error: unauthenticated multibulk length\r\n"
    assert raw.is_closed
    authenticated = single.connect()
    many = encode_command([b"MSET", *[b"x"] * 40])
    assert authenticated.send(encode_command([b"AUTH", b"secret"]) + many) == b"+OK\r\n+OK\r\n"


def test_protected_mode_refuses_remote_clients() -> None:
    single = SingleNode(protected_mode="yes")
    raw = single.connect()
    reply = raw.take()
    assert reply.startswith(b"-DENIED Redis is running in protected mode")
    assert reply.endswith(b"from the outside.\r\n")
    assert raw.is_closed
    assert not single.node.server.sessions


def test_protected_mode_admits_remote_clients_once_a_password_is_set() -> None:
    assert SingleNode(protected_mode="yes", requirepass="x").connect().take() == b""


@pytest.mark.parametrize(
    ("cluster", "error"),
    [
        ("no", b"-ERR max number of clients reached\r\n"),
        ("yes", b"-ERR max number of clients + cluster connections reached\r\n"),
    ],
)
def test_clients_beyond_maxclients_are_rejected(cluster: str, error: bytes) -> None:
    single = SingleNode(maxclients="2", cluster_enabled=cluster)
    first, _second = single.connect(), single.connect()
    third = single.connect()
    assert third.take() == error
    assert third.is_closed
    assert single.node.clients.refused == 1
    assert first.link is not None
    first.link.close()
    single.simulation.run_for(20)
    assert single.connect().send(b"PING\r\n") == b"+PONG\r\n"


def test_an_idle_client_is_closed_after_the_timeout() -> None:
    single = SingleNode(timeout="3")
    idle, busy = single.connect(), single.connect()
    for _ in range(5):
        assert busy.send(b"PING\r\n", wait_ms=1000) == b"+PONG\r\n"
    assert idle.is_closed
    assert not busy.is_closed


def test_a_client_that_does_not_read_is_closed_at_the_hard_limit() -> None:
    single = SingleNode(client_output_buffer_limit="normal 1mb 0 0")
    raw = single.connect()
    raw.send(encode_command([b"SET", b"big", b"x" * 300_000]))
    raw.send(encode_command([b"GET", b"big"]) * 10)
    assert raw.is_closed
    assert single.logged("scheduled to be closed ASAP for overcoming of output buffer limits")
    assert single.node.clients.closed_for_output == 1


def test_the_soft_limit_closes_a_client_only_after_its_time_has_passed() -> None:
    single = SingleNode(client_output_buffer_limit="normal 0 100kb 2")
    raw = single.connect()
    raw.send(encode_command([b"SET", b"big", b"x" * 300_000]))
    single.network.cut(["10.0.0.1"], ["10.9.9.9"])
    connection = next(iter(single.node.clients))
    connection.deliver(b"x" * 300_000)
    single.simulation.run_for(1_000)
    assert len(single.node.server.sessions) == 1
    single.simulation.run_for(3_000)
    assert not single.node.server.sessions


def test_a_client_that_exceeds_the_query_buffer_limit_is_closed() -> None:
    single = SingleNode(client_query_buffer_limit="1mb")
    raw = single.connect()
    raw.send(b"*2\r\n$3\r\nGET\r\n$9000000\r\n" + b"x" * 500_000)
    assert single.node.server.sessions
    raw.send(b"x" * 600_000)
    assert raw.is_closed
    assert single.logged("Closing client that reached max query buffer length")


def test_a_blocked_request_delays_only_its_own_connection(single: SingleNode) -> None:
    waiting, other = single.connect(), single.connect()
    single.node.pause_writes(single.world.unix_ms() + 1000)
    assert waiting.send(b"SET a 1\r\nGET a\r\nPING\r\n", wait_ms=100) == b""
    assert other.send(b"PING\r\n") == b"+PONG\r\n"
    single.node.pause_writes(0)
    assert waiting.take() == b"+OK\r\n$1\r\n1\r\n+PONG\r\n"


def test_requests_sent_while_blocked_are_answered_after_unblocking(single: SingleNode) -> None:
    raw = single.connect()
    single.node.pause_writes(single.world.unix_ms() + 1000)
    raw.send(b"SET a 1\r\n")
    for _ in range(40):
        raw.send(encode_command([b"ECHO", b"x" * 100_000]), wait_ms=5)
    assert raw.link is not None
    single.node.pause_writes(0)
    assert len(raw.take(500)) > 4_000_000


def test_quit_closes_after_its_reply(raw: RawClient) -> None:
    assert raw.send(b"PING\r\nQUIT\r\nPING\r\n") == b"+PONG\r\n+OK\r\n"
    assert raw.is_closed


def test_a_disconnected_client_leaves_no_session_or_connection(single: SingleNode) -> None:
    for _ in range(20):
        raw = single.connect()
        raw.send(b"WATCH a\r\nMULTI\r\nSET a 1\r\n")
        assert raw.link is not None
        raw.link.abort()
    single.simulation.run_for(50)
    assert not single.node.server.sessions
    assert not single.node.clients.connections


def test_a_client_with_a_long_pipeline_yields_to_other_clients(single: SingleNode) -> None:
    single.restart_slow(100_000)
    greedy, other = single.connect(), single.connect()
    greedy.send(b"RPUSH list a\r\n" * 1000, wait_ms=0)
    other.send(b"LLEN list\r\n", wait_ms=0)
    while not other.data:
        single.simulation.run_for(1)
    assert int(other.data[1:]) < 100
    assert greedy.take(5000) == b"".join(b":%d\r\n" % number for number in range(1, 1001))


def test_a_client_may_disconnect_while_it_has_yielded(single: SingleNode) -> None:
    single.restart_slow(100_000)
    greedy = single.connect()
    greedy.send(b"RPUSH list a\r\n" * 1000, wait_ms=0)
    assert greedy.link is not None
    greedy.link.abort()
    single.simulation.run_for(1000)
    assert not single.node.clients.connections


def test_info_reports_a_large_input_buffer_for_a_few_seconds(single: SingleNode) -> None:
    slow, observer = single.connect(), single.connect()
    slow.send(b"*2\r\n$6\r\nEXISTS\r\n$50000\r\n" + b"x" * 40_000, wait_ms=1500)
    slow.send(b"x" * 10_000 + b"\r\n", wait_ms=2000)
    assert b"client_recent_max_input_buffer:400" in observer.send(b"INFO clients\r\n", wait_ms=8000)
    assert b"client_recent_max_input_buffer:0" in observer.send(b"INFO clients\r\n")


def test_the_reader_passes_pipelines_to_the_store_for_prefetching(single: SingleNode) -> None:
    """Prefetching a pipeline's keys changes only speed, not replies, so this test checks directly that the
    request parser is wired to the prefetch function.
    """
    single.connect().send(b"PING\r\n")
    (connection,) = single.node.clients
    reader = connection._requests.reader
    assert reader.on_pipeline == connection.session.context.prefetch_keys
