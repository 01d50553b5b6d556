"""Tests partial resyncs after restarts, along replica chains and after promotions, with Starling and
redis-server in each role.
"""

from __future__ import annotations

import shutil
from contextlib import closing

import pytest

from tests.support.proxy import Proxy
from tests.support.server_process import Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity
OURS, THEIRS = "starling", "redis-server"
PAIRS = [(OURS, THEIRS), (THEIRS, OURS), (OURS, OURS)]


def replicate(replica: ServerProcess, port: int) -> None:
    replica.ok("REPLICAOF", "127.0.0.1", port)
    replica.wait_for("replication", "master_link_status", "up")


def write(primary: ServerProcess, mark: str) -> None:
    """Sends a few writes to two databases, including a transaction."""
    primary.ok("SELECT", 3)
    primary.do("RPUSH", "list", mark)
    primary.ok("SELECT", 0)
    primary.ok("MULTI")
    primary.do("SADD", "set", mark)
    primary.do("INCR", "count")
    primary.do("EXEC")


def primary_and_replica(launch: Launch, first: str, second: str) -> tuple[ServerProcess, ServerProcess]:
    """Starts a primary with some data and a replica that is in sync with it."""
    primary, replica = launch(first), launch(second)
    replicate(replica, primary.port)
    write(primary, "before")
    wait_in_sync(primary, replica)
    return primary, replica


def wait_in_sync(*servers: ServerProcess) -> None:
    """Waits until all servers have the same replication id and offset, and asserts that their data match."""

    def position(server: ServerProcess) -> list[str]:
        return [server.info("replication", name) for name in ("master_replid", "master_repl_offset")]

    until("all to be in sync", lambda: len({*map(str, map(position, servers))}) == 1)
    assert len({server.do("DEBUG", "DIGEST") for server in servers}) == 1


def syncs(server: ServerProcess) -> tuple[str, str]:
    """Returns the numbers of full syncs and partial resyncs that the server has served."""
    return server.info("stats", "sync_full"), server.info("stats", "sync_partial_ok")


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_a_restarted_replica_resyncs_partially(launch: Launch, first: str, second: str) -> None:
    primary, replica = primary_and_replica(launch, first, second)
    replica.shutdown()
    write(primary, "meanwhile")
    replica.start("--replicaof", f"127.0.0.1 {primary.port}")
    wait_in_sync(primary, replica)
    write(primary, "behind")
    wait_in_sync(primary, replica)
    assert syncs(primary) == ("1", "1")


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_a_primarys_restart_needs_no_full_sync(launch: Launch, first: str, second: str) -> None:
    primary, replica = primary_and_replica(launch, first, second)
    primary.shutdown()
    primary.start()
    wait_in_sync(primary, replica)
    write(primary, "behind")
    wait_in_sync(primary, replica)
    assert syncs(primary) == ("0", "1")


@pytest.mark.parametrize(("first", "second"), [(OURS, THEIRS), (THEIRS, OURS)])
def test_the_other_servers_snapshot_allows_a_partial_resync(launch: Launch, first: str, second: str) -> None:
    """A Starling replica is replaced by a redis-server that starts from its RDB file, or the reverse. The
    replacement must need only a partial resync.
    """
    primary, replica, successor = launch(THEIRS), launch(first), launch(second)
    replicate(replica, primary.port)
    write(primary, "before")
    wait_in_sync(primary, replica)
    replica.shutdown()
    successor.shutdown()
    shutil.copy(replica.folder / "dump.rdb", successor.folder / "dump.rdb")
    write(primary, "meanwhile")
    successor.start("--replicaof", f"127.0.0.1 {primary.port}")
    wait_in_sync(primary, successor)
    assert syncs(primary) == ("1", "1")


@pytest.mark.parametrize("kinds", [(THEIRS, OURS, THEIRS), (OURS, THEIRS, OURS), (OURS, OURS, THEIRS)])
def test_a_chain(launch: Launch, kinds: tuple[str, str, str]) -> None:
    top, middle, end = map(launch, kinds)
    with closing(Proxy(top.port)) as upper, closing(Proxy(middle.port)) as lower:
        replicate(middle, upper.port)
        replicate(end, lower.port)
        write(top, "one")
        wait_in_sync(top, middle, end)
        for number, link in enumerate((upper, lower, upper)):
            link.cut()
            write(top, f"cut {number}")
            wait_in_sync(top, middle, end)
        assert (syncs(top), syncs(middle)) == (("1", "2"), ("1", "1"))
        middle.ok("REPLICAOF", "NO", "ONE")
        write(middle, "promoted")
        wait_in_sync(middle, end)
        replicate(top, lower.port)
        write(middle, "turned")
        wait_in_sync(middle, end, top)
    assert syncs(middle)[0] == "1"


def pair_with_aof(launch: Launch, first: str, second: str) -> tuple[ServerProcess, ServerProcess]:
    primary, replica = launch(first, "--appendonly", "yes"), launch(second, "--appendonly", "yes")
    replicate(replica, primary.port)
    replica.wait_for("persistence", "aof_rewrite_in_progress", "0")
    write(primary, "before")
    wait_in_sync(primary, replica)
    return primary, replica


def test_a_replica_of_redis_continues_from_its_aof_in_the_selected_database(launch: Launch) -> None:
    primary, replica = pair_with_aof(launch, THEIRS, OURS)
    primary.run("SELECT 3", "INCR count")
    wait_in_sync(primary, replica)
    replica.shutdown()
    primary.run("INCR count")
    replica.start("--appendonly", "yes", "--replicaof", f"127.0.0.1 {primary.port}")
    wait_in_sync(primary, replica)
    assert syncs(primary) == ("1", "1")


def test_redis_is_served_from_the_aof_of_a_restarted_primary(launch: Launch) -> None:
    primary, replica = pair_with_aof(launch, OURS, THEIRS)
    replica.run("CONFIG SET masterauth wrong", "CLIENT KILL TYPE master")
    for size in (*range(120), 1 << 20):
        primary.do("PUBLISH", "channel", b"m" * size)
    primary.run("MULTI", "INCR count", "PUBLISH channel message", "EXEC")
    write(primary, "meanwhile")
    primary.shutdown()
    primary.start("--appendonly", "yes")
    replica.ok("CONFIG", "SET", "masterauth", "")
    wait_in_sync(primary, replica)
    assert syncs(primary) == ("0", "1")
    loaded = launch(THEIRS, "--appendonly", "yes", files=primary.folder)
    assert loaded.do("DEBUG", "DIGEST") == primary.do("DEBUG", "DIGEST")
