"""Tests snapshots and AOF rewrites on Starling and redis-server: aborts, failures and leftover files."""

from __future__ import annotations

import os
import signal

import psutil
import pytest

from tests.parity.children import child, fill
from tests.support.oracle import Connection
from tests.support.server_process import Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.xdist_group("replication")
SLOW = ("--save", "3600 1")


def files(server: ServerProcess) -> list[str]:
    """Returns the names of the files in the server's folder, except for the log and the pidfile."""
    return sorted(each.name for each in server.folder.rglob("*") if each.is_file() and each.stem != "node")


def stopped(server: ServerProcess) -> list[str]:
    """Kills and restarts the server, and returns the keys that survive."""
    server.kill()
    server.start()
    return server.do("KEYS", "*").decode().split("\r\n")[2::2]


@pytest.mark.parametrize(
    ("command", "message", "status"),
    [
        ("BGSAVE", "Background saving started", "rdb_last_bgsave_status"),
        ("BGREWRITEAOF", "Background append only file rewriting started", "aof_last_bgrewrite_status"),
    ],
)
def test_a_child_killed_by_a_signal_leaves_no_files(
    make: Launch, command: str, message: str, status: str
) -> None:
    server = make(*SLOW)
    fill(server)
    for number, verdict in ((signal.SIGUSR1, "ok"), (signal.SIGKILL, "err")):
        server.do(command)
        os.kill(child(server, message), number)
        server.wait_for_log(f"terminated by signal {number}")
        assert server.info("persistence", status) == verdict
        assert files(server) == []


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("BGSAVE", "There is a child saving an .rdb. Killing it!"),
        ("BGREWRITEAOF", "There is a child rewriting the AOF. Killing it!"),
    ],
)
def test_a_shutdown_kills_the_child_and_leaves_no_files(make: Launch, command: str, message: str) -> None:
    server = make(*SLOW)
    fill(server)
    server.do(command)
    server.client._socket.sendall(b"SHUTDOWN NOSAVE\r\n")
    assert server.exit_code() == 0
    assert message in server.log
    assert files(server) == []


@pytest.mark.parametrize(
    ("command", "message"),
    [
        ("BGSAVE", "Background saving started"),
        ("BGREWRITEAOF", "Background append only file rewriting started"),
    ],
)
def test_a_child_does_not_outlive_a_server_that_was_killed(make: Launch, command: str, message: str) -> None:
    server = make(*SLOW)
    fill(server)
    server.do(command)
    pid = child(server, message)
    until("the child to write", lambda: files(server) != [])
    server.kill()
    until("the child to end", lambda: has_ended(pid))
    # redis-server's child leaves a partial temporary file.
    assert [name for name in files(server) if server.kind == "starling" or "temp-" not in name] == []


def has_ended(pid: int) -> bool:
    """Returns whether a process has exited, even if it has not been reaped."""
    try:
        return psutil.Process(pid).status() == psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return True


def test_an_aborted_rewrite_leaves_no_files(make: Launch) -> None:
    server = make(*SLOW)
    fill(server)
    server.ok("CONFIG", "SET", "appendonly", "yes")
    server.ok("CONFIG", "SET", "appendonly", "no")
    assert [name for name in files(server) if "temp-rewriteaof" in name or name.endswith(".rdb")] == []


@pytest.mark.parametrize("args", [("FLUSHALL",), ("FLUSHALL", "ASYNC"), ("MULTI", "FLUSHALL", "EXEC")])
def test_what_was_flushed_does_not_come_back(make: Launch, args: tuple[str, ...]) -> None:
    server = make("--save", "3600 1")
    server.ok("SET", "a", "1")
    server.ok("SAVE")
    server.ok("SET", "b", "2")
    if args[0] == "MULTI":
        for arg in args:
            server.do(arg)
    else:
        server.ok(*args)
    assert server.log.count("DB saved on disk") == 2
    assert server.info("persistence", "rdb_changes_since_last_save") == "0"
    assert stopped(server) == []


def test_without_save_points_flushing_saves_nothing_nor_does_flushing_one_database(make: Launch) -> None:
    server = make("--save", "3600 1")
    server.ok("SET", "a", "1")
    server.ok("SAVE")
    server.ok("FLUSHDB")
    server.ok("CONFIG", "SET", "save", "")
    server.ok("FLUSHALL")
    assert server.log.count("DB saved on disk") == 1
    assert server.info("persistence", "rdb_changes_since_last_save") == "1"
    assert stopped(server) == ["a"]


def test_flushall_aborts_a_running_bgsave(make: Launch) -> None:
    server = make(*SLOW)
    fill(server)
    server.do("BGSAVE")
    server.ok("FLUSHALL")
    server.wait_for_log("Background saving terminated by signal 10")
    assert server.info("persistence", "rdb_last_bgsave_status") == "ok"
    assert files(server) == ["dump.rdb"]
    assert stopped(server) == []


def test_a_rewrite_continues_after_flushall(make: Launch) -> None:
    server = make(*SLOW, "--appendonly", "yes")
    fill(server)
    server.do("BGREWRITEAOF")
    server.ok("FLUSHALL")
    server.ok("SET", "a", "1")
    server.wait_for_log("Background AOF rewrite finished successfully")
    assert stopped(server) == ["a"]


def unwritable(server: ServerProcess) -> None:
    """Makes saves fail by creating a directory with the RDB file's name."""
    server.do("PING")  # The server listens before it looks for the RDB file.
    (server.folder / "dump.rdb").mkdir()


def test_only_a_failed_background_save_blocks_writes(make: Launch) -> None:
    server = make("--save", "3600 1")
    unwritable(server)
    server.ok("SET", "a", "1")
    assert server.do("SAVE").startswith(b"-ERR")
    assert server.do("SHUTDOWN").startswith(b"-ERR Errors trying to SHUTDOWN")
    server.ok("FLUSHALL")
    server.ok("SET", "a", "1")
    assert server.info("persistence", "rdb_last_bgsave_status") == "ok"
    assert server.info("persistence", "rdb_saves") == "1"
    server.do("BGSAVE")
    server.wait_for_log("Background saving error")
    server.wait_for_bgsave()
    assert server.do("SET", "a", "2").startswith(b"-MISCONF")
    assert server.info("persistence", "rdb_last_bgsave_status") == "err"
    assert server.info("persistence", "rdb_saves") == "2"
    (server.folder / "dump.rdb").rmdir()
    server.ok("SAVE")
    server.ok("SET", "a", "2")
    assert server.info("persistence", "rdb_saves") == "3"


@pytest.mark.parametrize(("name", "off"), [("stop-writes-on-bgsave-error", "no"), ("save", "")])
def test_config_set_blocks_and_unblocks_writes_immediately(make: Launch, name: str, off: str) -> None:
    server = make("--save", "3600 1")
    unwritable(server)
    server.do("BGSAVE")
    server.wait_for("persistence", "rdb_last_bgsave_status", "err")
    on = server.do("CONFIG", "GET", name).split(b"\r\n")[-2]
    replies = [
        server.client.pipeline([(b"CONFIG", b"SET", name.encode(), value), (b"SET", b"a", b"1")])
        for value in (off.encode(), on, off.encode())
    ]
    assert [b"MISCONF" in reply for reply in replies] == [False, True, False]


def test_shutdown_abort_releases_all_waiting_shutdowns(make: Launch) -> None:
    server = make("--shutdown-timeout", "60")
    replica = Connection(server.port)
    replica.raw("REPLCONF", "listening-port", 7777)
    replica._socket.sendall(b"SYNC\r\n")
    server.wait_for_log("Synchronization with replica 127.0.0.1:7777 succeeded")
    server.ok("SET", "a", "1")
    waiting = [Connection(server.port) for _ in range(2)]
    for each, args in zip(waiting, (b"SHUTDOWN NOSAVE", b"SHUTDOWN NOW"), strict=True):
        each._socket.sendall(args + b"\r\nECHO end\r\n")
        until("it to wait", lambda: server.info("clients", "blocked_clients") != "0")
    server.wait_for("clients", "blocked_clients", "2")
    assert 0 < int(server.info("server", "shutdown_in_milliseconds")) <= 60_000
    server.ok("SHUTDOWN", "ABORT")
    for each in waiting:
        assert each.next_reply() == b"-ERR Errors trying to SHUTDOWN. Check logs.\r\n"
        assert each.next_reply() == b"$3\r\nend\r\n"
        each.close()
    replica.close()
    assert server.info("server", "shutdown_in_milliseconds") == ""
    server.ok("SET", "a", "2")


@pytest.mark.parametrize("appendonly", ["yes", "no"])
def test_without_rdbchecksum_a_wrong_checksum_is_not_seen(make: Launch, appendonly: str) -> None:
    server = make("--appendonly", appendonly, "--appendfsync", "no")
    server.ok("SET", "a", "1")
    if appendonly == "yes":
        server.do("BGREWRITEAOF")
        server.wait_for_log("Background AOF rewrite finished successfully")
        # redis-server deletes the previous base file in the background.
        until("one base", lambda: len(list(server.folder.rglob("*.rdb"))) == 1)
    else:
        server.ok("SAVE")
    server.kill()
    (file,) = server.folder.rglob("*.rdb")
    data = file.read_bytes()
    file.write_bytes(data[:-1] + bytes([data[-1] ^ 1]))
    server.start("--rdbchecksum", "no")
    assert server.do("GET", "a") == b"$1\r\n1\r\n"


def test_rewrite_counters(make: Launch) -> None:
    server = make(*SLOW)
    fill(server)
    for number, failures in ((signal.SIGKILL, "1"), (signal.SIGUSR1, "1"), (signal.SIGKILL, "2")):
        server.do("BGREWRITEAOF")
        os.kill(child(server, "Background append only file rewriting started"), number)
        server.wait_for("persistence", "aof_rewrite_in_progress", "0")
        assert server.info("persistence", "aof_rewrites_consecutive_failures") == failures
        assert server.info("persistence", "aof_last_bgrewrite_status") == "err"
    server.ok("FLUSHALL")
    server.do("BGREWRITEAOF")
    server.wait_for("persistence", "aof_rewrite_in_progress", "0")
    assert server.info("persistence", "aof_rewrites") == "4"
    assert server.info("persistence", "aof_rewrites_consecutive_failures") == "0"


def test_a_rewrite_that_cannot_begin_is_not_counted(make: Launch) -> None:
    server = make()
    (server.folder / "appendonlydir").write_text("a file")
    assert server.do("BGREWRITEAOF").startswith(b"-ERR Can't execute an AOF background rewriting.")
    assert server.info("persistence", "aof_rewrites") == "0"
    assert server.info("persistence", "aof_rewrites_consecutive_failures") == "0"
    assert server.info("persistence", "aof_last_bgrewrite_status") == "err"


def test_in_a_transaction_the_rewrite_starts_before_the_bgsave(make: Launch) -> None:
    server = make("--appendonly", "yes")
    server.ok("MULTI")
    for args in ("BGSAVE", "BGREWRITEAOF", "EXEC"):
        server.do(args)
    server.wait_for_log("Background saving terminated with success")
    rewrite, save = map(
        server.log.index, ("Background append only file rewriting started", "Background saving started")
    )
    assert rewrite < save


def test_debug_reload_fails_without_a_file(make: Launch) -> None:
    server = make()
    server.ok("SET", "a", "1")
    assert server.do("DEBUG", "RELOAD", "NOSAVE") == b"-ERR Error trying to load the RDB dump\r\n"
    assert server.do("DBSIZE") == b":0\r\n"


def test_forks_are_counted_and_timed(make: Launch) -> None:
    server = make("--save", "")
    assert [server.info("stats", name) for name in ("total_forks", "latest_fork_usec")] == ["0", "0"]
    server.do("BGSAVE")
    assert server.info("stats", "total_forks") == "1"
    assert int(server.info("stats", "latest_fork_usec")) > 0
