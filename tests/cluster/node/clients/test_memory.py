from __future__ import annotations

import pytest

from starling.cluster.session.session import SESSION_BYTES
from starling.protocol.resp.primitives import encode_command
from tests.cluster.node.clients.info_field import info
from tests.cluster.node.single import SingleNode

HALF_A_REQUEST = b"*2\r\n$4\r\nECHO\r\n$400000\r\n" + b"x" * 200_000


def test_no_client_is_evicted_without_a_limit(single: SingleNode) -> None:
    large = single.connect()
    large.send(HALF_A_REQUEST)
    assert not large.is_closed
    other = single.connect()
    assert int(info(other, "mem_clients_normal")) > 200_000
    assert info(other, "evicted_clients") == "0"


def test_only_the_largest_client_is_evicted() -> None:
    single = SingleNode(maxmemory_clients="250000")
    others = [single.connect() for _ in range(5)]
    large, smaller = single.connect(), single.connect()
    smaller.send(HALF_A_REQUEST[:30_000])
    assert not smaller.is_closed
    large.send(HALF_A_REQUEST + b"x" * 100_000)
    assert large.is_closed
    assert not smaller.is_closed
    assert [raw.send(b"PING\r\n") for raw in others] == [b"+PONG\r\n"] * 5
    assert info(others[0], "evicted_clients") == "1"
    assert int(info(others[0], "mem_clients_normal")) < 250_000
    assert single.logged("Evicting client: id=")
    assert others[0].send(b"CONFIG RESETSTAT\r\n") == b"+OK\r\n"
    assert info(others[0], "evicted_clients") == "0"


def test_a_no_evict_client_is_not_evicted() -> None:
    single = SingleNode(maxmemory_clients="250000")
    exempt, other = single.connect(), single.connect()
    assert exempt.send(b"CLIENT NO-EVICT ON\r\n") == b"+OK\r\n"
    exempt.send(HALF_A_REQUEST + b"x" * 100_000)
    assert not exempt.is_closed
    assert other.is_closed  # It was the only evictable client.
    assert exempt.send(b"x" * 100_000 + b"\r\n", 100).endswith(b"x\r\n")
    assert exempt.send(b"CLIENT NO-EVICT OFF\r\n") == b"+OK\r\n"
    assert not exempt.is_closed
    exempt.send(HALF_A_REQUEST + b"x" * 100_000)
    assert exempt.is_closed


def test_queued_multi_commands_count_as_client_memory() -> None:
    single = SingleNode(maxmemory_clients="250000")
    raw = single.connect()
    raw.send(b"MULTI\r\n")
    for _ in range(7):
        raw.send(encode_command([b"SET", b"k", b"x" * 40_000]))
    assert raw.is_closed


def test_an_executed_or_discarded_transaction_no_longer_counts() -> None:
    single = SingleNode(maxmemory_clients="250000")
    raw = single.connect()
    for end in (b"EXEC\r\n", b"DISCARD\r\n", b"RESET\r\n"):
        raw.send(b"MULTI\r\n" + encode_command([b"SET", b"k", b"x" * 200_000]))
        raw.send(end)
        line = raw.send(b"CLIENT INFO\r\n").decode()
        assert " argv-mem=10 multi-mem=0 " in line, line
        assert f" tot-mem={SESSION_BYTES + 10} " in line
    assert not raw.is_closed


def test_blocked_requests_count_and_completed_ones_do_not() -> None:
    single = SingleNode(maxmemory_clients="250000")
    blocked, served = single.connect(), single.connect()
    for _ in range(3):
        served.send(encode_command([b"SET", b"k", b"x" * 100_000]))
    blocked.send(encode_command([b"BLPOP", *(b"%d" % number + b"x" * 60_000 for number in range(3)), b"0"]))
    assert int(info(served, "mem_clients_normal")) > 180_000
    blocked.send(encode_command([b"SET", b"k", b"x" * 100_000]))
    assert blocked.is_closed
    assert not served.is_closed


def test_tracking_prefixes_count_as_client_memory() -> None:
    single = SingleNode(maxmemory_clients="250000")
    raw = single.connect()
    for number in range(5):
        prefix = b"%d" % number + b"x" * 60_000
        raw.send(encode_command([b"CLIENT", b"TRACKING", b"ON", b"BCAST", b"PREFIX", prefix]))
    assert raw.is_closed


def test_the_limit_can_be_set_at_runtime_as_a_percentage_of_maxmemory() -> None:
    single = SingleNode(maxmemory="1000000", maxmemory_policy="noeviction")
    large, other = single.connect(), single.connect()
    large.send(HALF_A_REQUEST)
    for share, is_evicted in (("50%", False), ("20%", True)):
        assert other.send(f"CONFIG SET maxmemory-clients {share}\r\n".encode()) == b"+OK\r\n"
        assert large.is_closed is is_evicted
    again = single.connect()
    again.send(HALF_A_REQUEST[:150_000])
    for maxmemory, is_evicted in ((1_000_000, False), (500_000, True)):
        assert other.send(f"CONFIG SET maxmemory {maxmemory}\r\n".encode()) == b"+OK\r\n"
        assert again.is_closed is is_evicted
    assert not other.is_closed


def test_a_client_that_does_not_read_is_evicted() -> None:
    single = SingleNode(maxmemory_clients="1mb")
    raw, other = single.connect(), single.connect()
    other.send(encode_command([b"SET", b"big", b"x" * 300_000]))
    assert raw.link is not None
    raw.link.pause_reading()
    raw.send(b"GET big\r\n" * 40, wait_ms=2000)
    assert info(other, "evicted_clients") == "1"
    assert info(other, "connected_clients") == "1"


@pytest.mark.parametrize("kind", ["unsent", "unserved"])
def test_client_list_shows_buffer_memory(kind: str, single: SingleNode) -> None:
    raw, other = single.connect(), single.connect()
    if kind == "unserved":
        raw.send(HALF_A_REQUEST)
        line = other.send(b"CLIENT LIST ID 1\r\n").decode()
        size = int(line.split(" qbuf=")[1].split()[0])
        assert 200_000 <= size < 200_100
    else:
        session = single.node.server.sessions[1]
        session.connection.pending_stream_bytes = lambda: 7000
        line = other.send(b"CLIENT LIST ID 1\r\n").decode()
        assert " oll=1 omem=7000 " in line
        size = 7000
    assert f" tot-mem={SESSION_BYTES + size} " in line


def test_the_limit_can_be_all_of_the_largest_maxmemory() -> None:
    client = SingleNode(maxmemory=str(2**64 - 1)).connect()
    assert client.send(b"CONFIG SET maxmemory-clients 100%\r\n") == b"+OK\r\n"
