"""Tests the replication directives on both Starling and redis-server, with fake primaries and replicas."""

from __future__ import annotations

import contextlib
import re
import socket

import pytest

from starling.protocol.rdb.file_records import KeyRecord
from starling.protocol.resp.primitives import encode_command
from starling.tools.lib.local.ports import free_port
from tests.support.listener import Listener
from tests.support.oracle import Connection
from tests.support.raw_replica import RawReplica
from tests.support.rdb_files import decode_file, encode_file
from tests.support.server_process import KINDS, SERVER_TIMEOUT_S, STARLING, Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity
MEGABYTE = 1 << 20
REFUSED = b"-NOREPLICAS Not enough good replicas to write.\r\n"


def fake_primary(*, mute: bool) -> Listener:
    """A primary that sends an empty snapshot and then goes silent. With `mute`, it never answers."""

    def serve(link: socket.socket) -> None:
        while data := link.recv(1 << 16):
            if mute:
                continue
            if b"PING" in data:
                link.sendall(b"+PONG\r\n")
            link.sendall(b"+OK\r\n" * (data.count(b"REPLCONF") if b"ACK" not in data else 0))
            if b"PSYNC" in data:
                copy = b"".join(encode_file([], {}))
                link.sendall(b"+FULLRESYNC %b 1\r\n$%d\r\n%b" % (b"a" * 40, len(copy), copy))

    return Listener(serve)


def test_writes_need_good_replicas(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "min-replicas-to-write", 1, "min-replicas-max-lag", 2)
    assert server.do("SET", "a", 1) == REFUSED
    assert server.do("GET", "a") == b"$-1\r\n"
    assert server.do("DEL", "a") == REFUSED
    assert server.do("MULTI") == b"+OK\r\n"
    assert server.do("SET", "a", 1) == REFUSED
    assert server.do("EXEC").startswith(b"-EXECABORT ")
    assert server.info("replication", "min_slaves_good_slaves") == "0"
    with contextlib.closing(RawReplica(server)) as replica:
        server.wait_for("replication", "min_slaves_good_slaves", "1")
        replica.acknowledge()
        until("writes to be taken", lambda: server.do("SET", "a", 1) == b"+OK\r\n")
        # Without further acks the replica soon exceeds min-replicas-max-lag, although it stays connected.
        until("it to lag", lambda: server.do("SET", "a", 2) == REFUSED)
        assert server.info("replication", "connected_slaves") == "1"
        replica.acknowledge()
        until("writes to be taken again", lambda: server.do("SET", "a", 3) == b"+OK\r\n")
    until("it to be gone", lambda: server.do("SET", "a", 4) == REFUSED)
    server.ok("CONFIG", "SET", "min-replicas-max-lag", 0)
    server.ok("SET", "a", 5)


HANDSHAKES: tuple[tuple[tuple[str, ...], ...], ...] = (
    *((("PSYNC", "?", "x", *more),) for more in ((), ("FAILOVER",))),
    *((("REPLCONF", "ip-address", "x" * length),) for length in (255, 256)),
    *((("REPLCONF", "rdb-filter-only", value),) for value in ("FUNCTIONS", "", "functions foo", '"')),
    *((("REPLCONF", "rdb-filter-only", "functions"), each) for each in (("SYNC",), ("PSYNC", "?", "-1"))),
)


def test_replies_to_unusual_handshakes(launch: Launch) -> None:
    replies = []
    for kind in KINDS:
        server = launch(kind)
        for requests in HANDSHAKES:
            with contextlib.closing(Connection(server.port)) as replica:
                replies.append([(args, replica.raw(*args)) for args in requests])
    assert replies[: len(HANDSHAKES)] == replies[len(HANDSHAKES) :]


@pytest.mark.parametrize(("parts", "keys"), [(None, 1), ("functions", 0), ("", 0)])
def test_rdb_filter_only_limits_the_snapshot(server: ServerProcess, parts: str | None, keys: int) -> None:
    server.ok("SET", "key", "value")
    server.ok("CONFIG", "SET", "repl-diskless-sync", "no")
    with contextlib.closing(RawReplica(server, parts=parts)) as replica:
        found = [part for part in decode_file(replica.copy) if isinstance(part, KeyRecord)]
    assert len(found) == keys


def test_the_backlog_has_a_minimum_size(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "repl-backlog-size", 1)
    assert server.do("CONFIG", "GET", "repl-backlog-size").split(b"\r\n")[4] == b"16384"


def test_a_replica_that_never_had_a_link_says_so(server: ServerProcess) -> None:
    server.ok("REPLICAOF", "127.0.0.1", free_port())
    names = ("master_link_down_since_seconds", "repl_backlog_active", "repl_backlog_first_byte_offset")
    assert [server.info("replication", name) for name in names] == ["-1", "0", "0"]
    with contextlib.closing(fake_primary(mute=False)) as primary:
        server.ok("REPLICAOF", "127.0.0.1", primary.port)
        server.wait_for("replication", "master_link_status", "up")
    server.wait_for("replication", "master_link_status", "down")
    assert int(server.info("replication", names[0])) >= 0
    assert server.info("replication", names[1]) == "1"


def test_redis_server_is_refused_a_full_sync_that_it_could_not_load(launch: Launch) -> None:
    ours, theirs, also_ours = map(launch, (*KINDS, STARLING))
    ours.do("HSET", "hash", "field", "value", "other", "value")
    ours.do("HEXPIRE", "hash", 1000, "FIELDS", 1, "field")
    theirs.ok("SET", "kept", 1)
    theirs.ok("REPLICAOF", "127.0.0.1", ours.port)
    ours.wait_for_log("cannot be synced: it has not announced support for hash field expiry")
    theirs.wait_for_log("Master is currently unable to PSYNC but should be in the future")
    assert theirs.do("EXISTS", "kept") == b":1\r\n"
    assert ours.info("stats", "total_forks") == "0"
    also_ours.ok("REPLICAOF", "127.0.0.1", ours.port)
    until("the copy", lambda: also_ours.do("HTTL", "hash", "FIELDS", 1, "field") > b"*1\r\n:9")
    assert ours.do("HPERSIST", "hash", "FIELDS", 1, "field") == b"*1\r\n:1\r\n"
    until("the copy", lambda: theirs.do("EXISTS", "hash") == b":1\r\n")


def test_a_silent_replica_is_dropped(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "repl-timeout", 1)
    with contextlib.closing(RawReplica(server)):
        server.wait_for_log("Disconnecting timedout replica (streaming sync): 127.0.0.1:1")
        server.wait_for("replication", "connected_slaves", "0")


@pytest.mark.parametrize("mute", [True, False])
def test_a_silent_primary_times_out_and_is_retried(server: ServerProcess, mute: bool) -> None:
    server.ok("SET", "kept", "value")
    server.ok("CONFIG", "SET", "repl-timeout", 1)
    message = (
        "Timeout connecting to the MASTER..." if mute else "MASTER timeout: no data nor PING received..."
    )
    with contextlib.closing(fake_primary(mute=mute)) as primary:
        server.ok("REPLICAOF", "127.0.0.1", primary.port)
        until("it to be given up twice", lambda: server.log.count(message) >= 2)
    # The old data is dropped only when a snapshot arrives.
    assert server.do("GET", "kept") == (b"$5\r\nvalue\r\n" if mute else b"$-1\r\n")


def test_a_stuck_replica_costs_bounded_memory(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "client-output-buffer-limit", "replica 4mb 0 0")
    value, most = b"x" * MEGABYTE, 0
    with contextlib.closing(RawReplica(server)):
        for _ in range(200):
            server.ok("SET", "key", value)
            most = max(most, int(server.info("memory", "mem_clients_slaves")))
            if server.info("replication", "connected_slaves") == "0":
                break
        server.wait_for_log("overcoming of output buffer limits.")
        assert server.info("replication", "connected_slaves") == "0"
    assert most < 16 * MEGABYTE


def test_a_stuck_replica_is_dropped_at_the_soft_limit_too(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "client-output-buffer-limit", "replica 0 1mb 1")
    with contextlib.closing(RawReplica(server)):
        for _ in range(24):  # More than the kernel's socket buffers hold.
            server.ok("SET", "key", b"x" * MEGABYTE)
        server.wait_for("replication", "connected_slaves", "0")
        assert "overcoming of output buffer limits." in server.log


def test_an_unused_backlog_is_freed(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "repl-backlog-ttl", 1)
    RawReplica(server).close()
    assert server.info("replication", "repl_backlog_active") == "1"
    history = server.info("replication", "master_replid")
    server.wait_for("replication", "repl_backlog_active", "0")
    server.wait_for_log("Replication backlog freed after 1 seconds without connected replicas.")
    assert server.info("replication", "master_replid") != history
    assert server.info("replication", "repl_backlog_histlen") == "0"


REQUESTS: tuple[tuple[str, ...], ...] = (
    *(("PING",), ("ECHO", "a"), ("GET", "a"), ("SET", "a", "1"), ("MGET", "a", "b"), ("EXISTS", "a")),
    *(("TTL", "a"), ("DBSIZE",), ("KEYS", "*"), ("SCAN", "0"), ("PUBLISH", "a", "b"), ("SELECT", "1")),
    *(("CONFIG", "GET", "replica-serve-stale-data"), ("CLIENT", "GETNAME"), ("WAIT", "0", "0"), ("ROLE2",)),
    *(
        ("MULTI",),
        ("GET", "a"),
        ("EXEC",),
        ("DISCARD",),
        ("WATCH", "a"),
        ("UNWATCH",),
        ("GET",),
        ("AUTH", "x"),
    ),
    *(("COMMAND", "COUNT"), ("DUMP", "a"), ("REPLICAOF", "NO", "ONE"), ("SET", "a", "2")),
    *(("LASTSAVE", "a"), ("BLPOP", "a", "0.01"), ("XREAD", "STREAMS", "a", "0"), ("GET", "a")),
)


@pytest.mark.parametrize("serves", ["yes", "no"])
def test_what_is_served_without_a_primary(launch: Launch, serves: str) -> None:
    nobody = free_port()
    replies = []
    for kind in KINDS:
        server = launch(kind)
        server.ok("SET", "a", "stale")
        server.ok("CONFIG", "SET", "replica-serve-stale-data", serves)
        server.ok("REPLICAOF", "127.0.0.1", nobody)
        replies.append([(args, server.do(*args)) for args in REQUESTS])
    ours, theirs = replies
    for our, their in zip(ours, theirs, strict=True):
        if our[0] != ("COMMAND", "COUNT"):  # Starling has more commands than Redis 7.0.
            assert re.sub(rb"^:1\d{9}", b":now", our[1]) == their[1], our[0]
    refusals = sum(reply.startswith(b"-MASTERDOWN ") for _, reply in theirs)
    assert refusals > 5 if serves == "no" else not refusals


def test_sync_counters(server: ServerProcess) -> None:
    names = ("sync_full", "sync_partial_ok", "sync_partial_err")

    def counted() -> list[str]:
        return [server.info("stats", name) for name in names]

    with contextlib.closing(RawReplica(server)), contextlib.closing(RawReplica(server)):
        assert counted() == ["2", "0", "0"]
        reached = int(server.info("replication", "master_repl_offset"))
        server.ok("SET", "a", 1)
        RawReplica(server, after=reached).close()
        assert counted() == ["2", "1", "0"]
    history = server.info("replication", "master_replid").encode()
    for count, replid in enumerate((b"x" * 40, history, b"?", b"?x"), 3):
        with socket.create_connection(("127.0.0.1", server.port), timeout=SERVER_TIMEOUT_S) as replica:
            replica.sendall(encode_command([b"PSYNC", replid, b"99999"]))
            until("a copy", lambda: counted()[0] == str(count))  # noqa: B023
    assert counted() == ["6", "1", "2"]
    assert server.info("stats", "total_forks") != "0"
    server.ok("CONFIG", "RESETSTAT")
    assert counted() == ["0", "0", "0"]
    assert server.info("stats", "total_forks") == "0"


def test_a_diskless_sync_waits_for_more_replicas(server: ServerProcess) -> None:
    server.ok("CONFIG", "SET", "repl-diskless-sync-delay", 3600, "repl-diskless-sync-max-replicas", 3)
    with contextlib.ExitStack() as stack:
        for count in (1, 2, 3):
            assert server.info("stats", "total_forks") == "0"
            replica = stack.enter_context(contextlib.closing(Connection(server.port)))
            assert replica.raw("REPLCONF", "capa", "eof") == b"+OK\r\n"
            replica._socket.sendall(encode_command([b"SYNC"]))
            until("it to come", lambda: server.info("stats", "sync_full") == str(count))  # noqa: B023
        server.wait_for("stats", "total_forks", "1")
        assert server.log.count("Delay next BGSAVE for diskless SYNC") == 3
    server.wait_for("replication", "connected_slaves", "0")
    server.ok("CONFIG", "SET", "repl-diskless-sync-delay", 1, "repl-diskless-sync-max-replicas", 0)
    RawReplica(server).close()
