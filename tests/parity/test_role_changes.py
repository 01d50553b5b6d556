"""Tests what clients, CONFIG and INFO see when a server changes role, on both Starling and redis-server."""

from __future__ import annotations

import os
import signal
from contextlib import closing

import pytest

from starling.protocol.resp.primitives import encode_command
from tests.support.frames import parse_reply
from tests.support.server_process import Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity


def replicate(replica: ServerProcess, primary: ServerProcess) -> None:
    replica.ok("REPLICAOF", "127.0.0.1", primary.port)
    wait_in_sync(replica, primary)


def wait_in_sync(replica: ServerProcess, primary: ServerProcess) -> None:
    """Waits until both ends report the replication link as up."""
    replica.wait_for("replication", "master_link_status", "up")
    until("the replica to be online", lambda: "state=online" in primary.info("replication", "slave0"))


def configured_primary(server: ServerProcess) -> bytes:
    """Returns the value of CONFIG GET replicaof."""
    return server.do("CONFIG", "GET", "replicaof").split(b"\r\n")[4]


def test_config_get_and_rewrite_show_the_current_primary(make: Launch) -> None:
    primary, replica = make(), make(config="maxmemory-samples 7\n")
    line = f"replicaof 127.0.0.1 {primary.port}"
    assert configured_primary(replica) == b""
    replicate(replica, primary)
    assert configured_primary(replica) == f"127.0.0.1 {primary.port}".encode()
    replica.ok("CONFIG", "REWRITE")
    assert line in replica.config.read_text().splitlines()
    primary.ok("FAILOVER")
    primary.wait_for("replication", "role", "slave")
    assert configured_primary(primary) == f"127.0.0.1 {replica.port}".encode()
    replica.wait_for("replication", "role", "master")
    assert configured_primary(replica) == b""
    replica.ok("CONFIG", "REWRITE")
    assert "replicaof " not in replica.config.read_text()


def described(server: ServerProcess, kind: str) -> list[dict[str, str]]:
    """Returns the CLIENT LIST entries of one client type."""
    text = parse_reply(server.do("CLIENT", "LIST", "TYPE", kind)).text.decode()
    return [dict(field.partition("=")[::2] for field in line.split()) for line in text.splitlines()]


def came_back(replica: ServerProcess, primary: ServerProcess, times: int) -> None:
    """Waits until the replica has made its `times`-th partial resync and is online."""
    until("it to go on", lambda: primary.info("stats", "sync_partial_ok") == str(times))
    wait_in_sync(replica, primary)


FIELDS = ["id", "addr", "flags", "db", "multi", "cmd", "user", "resp"]


def test_the_link_to_the_primary_is_a_client(make: Launch) -> None:
    primary, replica = make(), make()
    primary.ok("SELECT", 3)
    primary.ok("SET", "key", 1)
    before = replica.info("clients", "connected_clients")
    replicate(replica, primary)
    primary.ok("SET", "key", 2)
    until("the write", lambda: "cmd=set" in replica.do("CLIENT", "LIST", "TYPE", "master").decode())
    (link,) = described(replica, "master")
    address = f"127.0.0.1:{primary.port}"
    values = [link[name] for name in FIELDS[1:]]
    assert values == [address, "M", "3", "-1", "set", "(superuser)", "2"]
    assert link["laddr"] == described(primary, "replica")[0]["addr"]
    assert int(replica.info("clients", "connected_clients")) == int(before) + 1
    assert primary.info("clients", "connected_clients") == before
    ways = (("TYPE", "master"), ("ID", link["id"]), ("ADDR", address), ("LADDR",), (address,))
    for times, args in enumerate(ways, 1):
        laddr = described(replica, "master")[0]["laddr"]
        values = [*args, laddr] if args == ("LADDR",) else [*args]
        assert replica.do("CLIENT", "KILL", *values) == (b":1\r\n" if len(values) > 1 else b"+OK\r\n")
        came_back(replica, primary, times)
        assert described(replica, "master")[0]["id"] == link["id"]
    assert replica.do("CLIENT", "KILL", "USER", "default", "SKIPME", "yes") == b":0\r\n"
    replica.ok("REPLICAOF", "NO", "ONE")
    assert not described(replica, "master")


def test_a_replica_that_is_cut_off_comes_back_at_once(make: Launch) -> None:
    primary, replica = make(), make()
    replicate(replica, primary)
    assert primary.do("CLIENT", "KILL", "TYPE", "replica") == b":1\r\n"
    came_back(replica, primary, 1)
    assert "Connection with master lost." in replica.log
    assert f"Reconnecting to MASTER 127.0.0.1:{primary.port}" in replica.log
    assert replica.log.count("Connecting to MASTER") == 1


def test_a_writable_replica_expires_the_keys_of_its_own_clients(make: Launch) -> None:
    primary, replica = make(), make("--replica-read-only", "no")
    primary.ok("DEBUG", "SET-ACTIVE-EXPIRE", 0)
    primary.ok("SET", "theirs", 1, "PX", 100)
    replicate(replica, primary)
    primary.ok("SET", "later", 1, "PX", 100)
    until("the write", lambda: replica.do("DBSIZE") == b":2\r\n")

    def tracked() -> str:
        return replica.info("stats", "slave_expires_tracked_keys")

    assert tracked() == "0"
    replica.ok("SET", "a", 1, "PX", 150)
    replica.ok("SET", "b", 1)
    assert replica.do("PEXPIRE", "b", 150) == b":1\r\n"
    replica.ok("SELECT", 5)
    replica.ok("SET", "c", 1, "PX", 100_000)
    replica.ok("SET", "d", 1, "PX", 100_000)
    assert tracked() == "4"
    assert replica.do("PERSIST", "d") == b":1\r\n"
    until("them to be forgotten", lambda: tracked() == "1")
    assert replica.info("stats", "expired_keys") == "2"
    replica.ok("SELECT", 0)
    assert replica.do("DBSIZE") == b":2\r\n"  # Only the primary may expire its own keys.
    replica.ok("FLUSHALL")
    assert tracked() == "0"


LOGGED = (
    "* Replication backlog created, my new replication IDs are ",
    "* Streamed RDB transfer with replica {replica} succeeded (socket). "
    "Waiting for REPLCONF ACK from slave to enable streaming",
    "* FAILOVER requested to any replica.",
    "* FAILOVER to any replica aborted: Failover manually aborted",
    "* FAILOVER to {replica} aborted: Replica never caught up before timeout",
    "* FAILOVER to {replica} time out exceeded, failing over.",
    "* Failover target {replica} is synced, failing over.",
    "# Connection with replica {replica} lost.",
    "# Master replication ID changed to ",
)


def test_a_failover_is_logged_as_redis_does(make: Launch) -> None:
    primary, replica = make(), make()
    replicate(replica, primary)
    name = f"127.0.0.1:{replica.port}"
    os.kill(replica.process.pid, signal.SIGSTOP)
    primary.ok("SET", "key", 1)
    primary.ok("FAILOVER")
    primary.ok("FAILOVER", "ABORT")
    primary.ok("FAILOVER", "TO", "127.0.0.1", replica.port, "TIMEOUT", 1)
    primary.wait_for_log("never caught up before timeout")
    primary.ok("FAILOVER", "TO", "127.0.0.1", replica.port, "TIMEOUT", 1, "FORCE")
    primary.wait_for_log("time out exceeded")
    primary.ok("FAILOVER", "ABORT")
    os.kill(replica.process.pid, signal.SIGCONT)
    wait_in_sync(replica, primary)
    primary.ok("FAILOVER")
    primary.wait_for("replication", "master_link_status", "up")
    logs = primary.log + replica.log
    assert [line for line in LOGGED if line.format(replica=name) not in logs] == []


NO_KEY_IS_VALID = b">2\r\n$10\r\ninvalidate\r\n_\r\n"


@pytest.mark.parametrize("load", ["disabled", "swapdb"])
def test_a_full_sync_invalidates_tracked_and_watched_keys(make: Launch, load: str) -> None:
    primary, replica = make(), make("--repl-diskless-load", load)
    primary.ok("SET", "theirs", 1)
    replica.ok("SET", "mine", 1)
    readers = [replica.connect(3) for _ in range(2)]
    for reader, args in zip(readers, ((), ("BCAST",)), strict=True):
        assert reader.raw("CLIENT", "TRACKING", "ON", *args) == b"+OK\r\n"
        reader.raw("GET", "mine")
    watched = ("mine", "neither", *(("theirs",) if load == "swapdb" else ()))
    watchers = [replica.connect(3) for _ in watched]
    for watcher, key in zip(watchers, watched, strict=True):
        assert watcher.raw("WATCH", key) == b"+OK\r\n"
    replicate(replica, primary)
    for reader in readers:
        assert reader.next_reply() == NO_KEY_IS_VALID
        assert reader.raw("PING") == b"+PONG\r\n"
    found = []
    for watcher in watchers:
        watcher.raw("MULTI")
        watcher.raw("PING")
        found.append(watcher.raw("EXEC"))
    assert found == [b"_\r\n", b"*1\r\n+PONG\r\n", *([b"_\r\n"] * (load == "swapdb"))]


def test_debug_reload_invalidates_tracked_keys(make: Launch) -> None:
    server = make()
    server.ok("SET", "key", 1)
    with closing(server.connect(3)) as reader:
        reader.raw("CLIENT", "TRACKING", "ON")
        reader.raw("GET", "key")
        server.ok("DEBUG", "RELOAD")
        assert reader.next_reply() == NO_KEY_IS_VALID
        # The client that reloads gets the invalidation after its reply.
        assert reader.raw("DEBUG", "RELOAD") == b"+OK\r\n"
        assert reader.next_reply() == NO_KEY_IS_VALID


def shard(make: Launch) -> tuple[ServerProcess, ServerProcess]:
    """Starts a cluster of one primary and one replica."""
    args = ("--cluster-enabled", "yes", "--cluster-node-timeout", "2000")
    primary, replica = make(*args), make(*args, config="maxmemory-samples 7\n")
    primary.ok("CLUSTER", "ADDSLOTSRANGE", 0, 16383)
    primary.ok("CLUSTER", "SET-CONFIG-EPOCH", 1)
    replica.ok("CLUSTER", "MEET", "127.0.0.1", primary.port)
    node_id = primary.do("CLUSTER", "MYID").split(b"\r\n")[1]
    until("it to be a replica", lambda: replica.do("CLUSTER", "REPLICATE", node_id) == b"+OK\r\n")
    wait_in_sync(replica, primary)
    until(
        "the cluster to be ok",
        lambda: all(b"state:ok" in each.do("CLUSTER", "INFO") for each in (primary, replica)),
    )
    until("it to know its replica", lambda: b" slave " in primary.do("CLUSTER", "NODES"))
    return primary, replica


def test_in_cluster_mode_replicaof_is_shown_but_not_rewritten(make: Launch) -> None:
    primary, replica = shard(make)
    assert configured_primary(replica) == f"127.0.0.1 {primary.port}".encode()
    replica.ok("CONFIG", "REWRITE")
    assert "replicaof " not in replica.config.read_text()
    assert primary.do("FAILOVER") == (
        b"-ERR FAILOVER not allowed in cluster mode. Use CLUSTER FAILOVER command instead.\r\n"
    )


def test_shard_subscribers_are_unsubscribed_from_a_demoted_primary(make: Launch) -> None:
    primary, replica = shard(make)
    listeners = [server.connect() for server in (primary, replica)]
    for listener in listeners:
        assert listener.raw("SSUBSCRIBE", "channel").startswith(b"*3\r\n$10\r\nssubscribe")
    replica.ok("CLUSTER", "FAILOVER")
    primary.wait_for("replication", "role", "slave")
    assert listeners[0].next_reply() == b"*3\r\n$12\r\nsunsubscribe\r\n$7\r\nchannel\r\n:0\r\n"
    assert primary.do("PUBSUB", "SHARDCHANNELS") == b"*0\r\n"
    assert replica.do("PUBSUB", "SHARDCHANNELS") == b"*1\r\n$7\r\nchannel\r\n"


@pytest.mark.parametrize("args", [("WAIT", 1, 0), ("BLPOP", "list", 0)])
def test_blocked_clients_are_disconnected_from_a_demoted_primary(
    make: Launch, args: tuple[str | int, ...]
) -> None:
    primary, server = make(), make()
    with closing(server.connect()) as waiting:
        waiting._socket.sendall(encode_command([str(arg).encode() for arg in args]))
        server.wait_for("clients", "blocked_clients", "1")
        server.ok("REPLICAOF", "127.0.0.1", primary.port)
        assert waiting.next_reply() == (
            b"-UNBLOCKED force unblock from blocking operation, instance state changed "
            b"(master -> replica?)\r\n"
        )
        with pytest.raises(ConnectionError):
            waiting.next_reply()
