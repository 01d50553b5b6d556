"""Tests MIGRATE between simulated nodes."""

from __future__ import annotations

from collections.abc import Callable
from itertools import repeat

from starling.protocol.keyslot import key_slot
from starling.protocol.resp.types import ErrorReply, Reply
from starling.tools.sim.clock import ScheduledEvent
from starling.tools.sim.nodes.cluster import PORT, SimHost
from tests.cluster.node.endpoints import FakeServer
from tests.cluster.node.simulated import formed_cluster, standalone
from tests.cluster.node.single import SingleNode
from tests.support.managed import id_of


def migrate(one: SimHost, other: SimHost, *args: str, timeout_ms: int = 1000, database: int = 0) -> Reply:
    key, *options = args
    return one.call("MIGRATE", other.host, str(PORT), key, str(database), str(timeout_ms), *options)


def test_migrate_moves_a_key_with_its_ttl() -> None:
    _, (one, other) = standalone(2, seed=11)
    one.call("RPUSH", "k", "a", "b")
    one.call("PEXPIRE", "k", "100000")
    assert migrate(one, other, "k") == b"OK"
    assert one.call("EXISTS", "k") == 0
    assert other.call("LRANGE", "k", "0", "-1") == [b"a", b"b"]
    left_ms = other.call("PTTL", "k")
    assert isinstance(left_ms, int)
    assert 90_000 < left_ms <= 100_000
    assert one.node.server.in_transfer == set()


def test_the_keys_option_moves_several_keys_into_the_given_database() -> None:
    _, (one, other) = standalone(2, seed=11)
    one.call("MSET", "a", "1", "b", "2", "c", "3")
    assert migrate(one, other, "", "KEYS", "a", "b", "nothing", database=4) == b"OK"
    assert one.call("KEYS", "*") == [b"c"]
    assert set(other.node.server.databases[4].keys()) == {b"a", b"b"}
    one.call("SET", "a", "4")
    assert migrate(one, other, "a") == b"OK"
    assert other.call("GET", "a") == b"4"


def test_copy_keeps_the_local_key() -> None:
    _, (one, other) = standalone(2, seed=11)
    one.call("SET", "k", "v")
    assert migrate(one, other, "k", "COPY") == b"OK"
    assert (one.call("GET", "k"), other.call("GET", "k")) == (b"v", b"v")


def test_keys_that_the_target_rejects_stay_and_the_others_move() -> None:
    _, (one, other) = standalone(2, seed=11)
    one.call("MSET", "a", "1", "b", "2")
    other.call("SET", "a", "old")
    refusal = ErrorReply(b"ERR Target instance replied with error: BUSYKEY Target key name already exists.")
    assert migrate(one, other, "", "KEYS", "a", "b") == refusal
    assert one.call("MGET", "a", "b") == [b"1", None]
    assert other.call("MGET", "a", "b") == [b"old", b"2"]
    assert migrate(one, other, "a", "REPLACE") == b"OK"
    assert other.call("GET", "a") == b"1"


def test_auth_sends_the_password() -> None:
    _, (one, other) = standalone(2, seed=11)
    other.call("CONFIG", "SET", "requirepass", "secret")
    one.call("SET", "k", "v")
    refusal = ErrorReply(b"ERR Target instance replied with error: NOAUTH Authentication required.")
    assert migrate(one, other, "k") == refusal
    assert migrate(one, other, "k", "AUTH", "secret") == b"OK"


def test_nothing_is_deleted_after_a_failed_auth_or_select() -> None:
    """The target rejects AUTH or SELECT, but still executes the pipelined RESTORE commands."""
    _, (one, other) = standalone(2, seed=11)
    one.call("SET", "k", "v")
    for refusal in (
        migrate(one, other, "k", "AUTH2", "nobody", "wrong"),
        migrate(one, other, "k", "REPLACE", database=99),
    ):
        assert isinstance(refusal, ErrorReply)
        assert one.call("GET", "k") == b"v"
    assert migrate(one, other, "k", "REPLACE") == b"OK"
    assert one.call("EXISTS", "k") == 0


def test_an_unreachable_target_gives_an_ioerr_and_keeps_the_key() -> None:
    cluster, (one, other) = standalone(2, seed=11)
    one.call("SET", "k", "v")
    refused = ErrorReply(b"IOERR error or timeout writing to target instance")
    assert one.call("MIGRATE", other.host, "1", "k", "0", "500") == refused
    cluster.network.cut([one.host], [other.host])
    timed_out = ErrorReply(b"IOERR error or timeout connecting to the client")
    assert migrate(one, other, "k", timeout_ms=300) == timed_out
    assert one.call("GET", "k") == b"v"
    assert one.node.server.in_transfer == set()


def test_the_connection_is_cached_reopened_and_closed_when_idle() -> None:
    cluster, (one, other) = standalone(2, seed=11)
    for number in range(3):
        one.call("SET", f"k{number}", "v")
    assert migrate(one, other, "k0") == b"OK"
    (session_id,) = other.node.clients.connections
    assert migrate(one, other, "k1") == b"OK"
    assert list(other.node.clients.connections) == [session_id]
    for connection in other.node.clients:
        connection.abort()
    cluster.simulation.run_for(100)
    assert migrate(one, other, "k2") == b"OK"
    assert other.call("EXISTS", "k0", "k1", "k2") == 3
    cluster.simulation.run_for(100)
    assert len(list(other.node.clients)) == 1
    cluster.simulation.run_for(11_000)
    assert len(list(other.node.clients)) == 0


def test_all_transfers_share_a_timer() -> None:
    _, (one, other) = standalone(2, seed=11)
    set_timers: list[int] = []
    call_at = one.world.call_at

    def counted(when_ms: int, callback: Callable[[], None]) -> ScheduledEvent:
        if when_ms > one.world.now_ms() + 900:
            set_timers.append(when_ms)
        return call_at(when_ms, callback)

    one.world.call_at = counted  # type: ignore[method-assign]
    for number in range(20):
        one.call("SET", f"k{number}", "v")
        assert migrate(one, other, f"k{number}", timeout_ms=20_000) == b"OK"
    assert len(set_timers) < 5


def test_requests_for_a_migrating_key_wait_until_the_transfer_ends(single: SingleNode) -> None:
    target = FakeServer(single, "10.0.0.66")
    mover, reader, other = single.connect(), single.connect(), single.connect()
    other.send(b"MSET k 1 l 2\r\n")
    assert mover.send(b"MIGRATE 10.0.0.66 6379 k 0 5000\r\n", 500) == b""
    assert reader.send(b"INCR k\r\n") == b""
    assert other.send(b"GET l\r\n") == b"$1\r\n2\r\n"
    target.link.write(b"+OK\r\n")
    assert mover.take() == b"+OK\r\n"
    # The INCR ran after the transfer, on a key that no longer existed here, so it was not silently lost.
    assert reader.take() == b":1\r\n"


def test_a_silent_or_garbled_target_gives_an_ioerr_and_keeps_the_key(single: SingleNode) -> None:
    FakeServer(single, "10.0.0.66")
    FakeServer(single, "10.0.0.67", answers=repeat(b"?what\r\n"))
    raw = single.connect()
    raw.send(b"SET k v\r\n")
    silent = b"-IOERR error or timeout reading to target instance\r\n"
    assert raw.send(b"MIGRATE 10.0.0.66 6379 k 0 300\r\n", 600) == silent
    assert raw.send(b"MIGRATE 10.0.0.67 6379 k 0 300\r\n", 600) == silent
    assert raw.send(b"GET k\r\n") == b"$1\r\nv\r\n"


def test_a_node_that_is_demoted_meanwhile_deletes_nothing(single: SingleNode) -> None:
    target = FakeServer(single, "10.0.0.66")
    mover, admin = single.connect(), single.connect()
    admin.send(b"SET k v\r\n")
    mover.send(b"MIGRATE 10.0.0.66 6379 k 0 5000\r\n", 100)
    admin.send(b"REPLICAOF 10.0.0.77 6379\r\n")
    target.link.write(b"+OK\r\n")
    assert mover.take().startswith(b"-UNCERTAIN")
    assert single.node.server.databases[0].peek(b"k") is not None


def test_the_deletion_reaches_the_replica() -> None:
    cluster, (one, other, replica) = standalone(3, seed=12)
    replica.call("REPLICAOF", one.host, str(PORT))
    one.call("SET", "k", "v")
    cluster.until(lambda: replica.call("EXISTS", "k") == 1, 20_000)
    assert migrate(one, other, "k") == b"OK"
    cluster.until(lambda: replica.call("EXISTS", "k") == 0, 5000)


def test_a_slot_moves_while_its_keys_are_written() -> None:
    cluster = formed_cluster(2, primaries=2, seed=13)
    source, target = cluster.hosts
    slot = key_slot(b"{a}")
    if source.node.core.owners[slot] is not source.node.core.me:
        source, target = target, source
    ours, theirs = id_of(source), id_of(target)
    names = [f"{{a}}{number}" for number in range(10)]
    for name in names:
        assert source.call("SET", name, "1") == b"OK"
    assert target.call("CLUSTER", "SETSLOT", str(slot), "IMPORTING", ours) == b"OK"
    assert source.call("CLUSTER", "SETSLOT", str(slot), "MIGRATING", theirs) == b"OK"
    assert migrate(source, target, "", "KEYS", *names[:5]) == b"OK"
    redirect = source.call("GET", names[0])
    assert isinstance(redirect, ErrorReply)
    assert redirect == f"ASK {slot} {target.host}:{PORT}".encode()
    assert source.call("GET", names[9]) == b"1"
    client = cluster.client(target.host)
    client.call("ASKING")
    assert client.call("GET", names[0]) == b"1"
    assert migrate(source, target, "", "KEYS", *names[5:]) == b"OK"
    for host in (target, source):
        assert host.call("CLUSTER", "SETSLOT", str(slot), "NODE", theirs) == b"OK"
    assert [target.call("GET", name) for name in names] == [b"1"] * 10
    moved = source.call("GET", names[0])
    assert moved == f"MOVED {slot} {target.host}:{PORT}".encode()
