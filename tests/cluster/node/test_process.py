"""Tests that a real node process handles its command line, signals and files like redis-server."""

from __future__ import annotations

import contextlib
import re
import signal
import socket
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest
import redis

from starling.cluster.node.process import main
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.support.oracle import real_server
from tests.support.process import Start, client_of, ready
from tests.support.waiting import until

pytestmark = pytest.mark.slow


@pytest.fixture
def start(start: Start) -> Start:
    """These tests are about starting, so their nodes are not forked."""
    return partial(start, command=NODE_COMMAND)


def test_startup_and_sigterm_produce_the_redis_log_lines_and_files(start: Start, tmp_path: Path) -> None:
    more = ("--pidfile", "node.pid", "--unixsocket", "node.sock", "--always-show-logo", "yes")
    process, client = ready(start, "--save", "900 1", *more)
    assert client.ping()
    assert (tmp_path / "node.pid").read_text() == f"{process.process.pid}\n"
    with redis.Redis(unix_socket_path=str(tmp_path / "node.sock")) as local:
        local.set("key", "value")
    process.process.send_signal(signal.SIGTERM)
    code, output = process.end()
    assert code == 0
    pid = process.process.pid
    assert re.match(rf"{pid}:C \d\d [A-Z][a-z]{{2}} \d{{4}} \d\d:\d\d:\d\d\.\d{{3}} # ", output)
    for line in (
        "Running in standalone mode",
        f" PID: {pid}\n",
        "* Ready to accept connections",
        "Received SIGTERM scheduling shutdown...",
        "# User requested shutdown...",
        "* Saving the final RDB snapshot before exiting.",
        "* DB saved on disk",
        "* Removing the pid file.",
        "* Removing the unix socket file.",
        "bye bye...",
    ):
        assert line in output
    assert [path.name for path in tmp_path.iterdir()] == ["dump.rdb"]
    client.close()

    _, again = ready(start)
    assert again.get("key") == "value"
    again.close()


@pytest.mark.parity
def test_redis_and_starling_read_each_others_dump(start: Start, tmp_path: Path) -> None:
    process, client = ready(start)
    client.set("string", "x" * 5000)
    client.rpush("list", *range(300))
    client.hset("hash", mapping={f"f{number}": "v" for number in range(600)})
    client.zadd("zset", {f"m{number}": number / 3 for number in range(200)})
    client.sadd("set", *range(10), "word")
    client.pexpireat("string", 33_000_000_000_000)
    before = sorted(client.keys())
    client.shutdown(save=True)
    assert process.end()[0] == 0
    real, other = ready(start, command=[real_server()])
    with other:
        assert sorted(other.keys()) == before
        assert other.pexpiretime("string") == 33_000_000_000_000
        assert other.zscore("zset", "m1") == 1 / 3
        other.set("more", "from redis")
        other.shutdown(save=True)
    assert real.end()[0] == 0
    client.close()
    _, again = ready(start)
    assert sorted(again.keys()) == sorted([*before, "more"])
    assert again.hlen("hash") == 600
    again.close()


def my_id(client: redis.Redis) -> str:
    return str(client.execute_command("CLUSTER MYID"))  # type: ignore[no-untyped-call]


def test_a_port_in_use_aborts_startup(start: Start, tmp_path: Path) -> None:
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        port = taken.getsockname()[1]
        more = ("--pidfile", "node.pid", "--always-show-logo", "yes")
        code, output = start("--port", str(port), "--bind", "127.0.0.1", *more).end()
    assert code == 1
    # Scripts that wait for the banner or the pid file assume that clients can connect.
    assert " PID: " not in output
    assert not (tmp_path / "node.pid").exists()
    assert (
        f"Could not create server TCP listening socket 127.0.0.1:{port}: bind: Address already in use"
        in output
    )
    assert output.endswith(f"# Failed listening on port {port} (TCP), aborting.")


def test_a_data_directory_in_use_aborts_startup(start: Start) -> None:
    process, client = ready(start, "--cluster-enabled", "yes")
    code, output = start("--port", str(free_port()), "--cluster-enabled", "yes").end()
    assert code == 1
    assert output.endswith(
        "# Sorry, the cluster configuration file nodes.conf is already used by a different Redis Cluster "
        "node. Please make sure that different nodes use different cluster configuration files."
    )
    assert client.ping()
    client.close()
    process.kill()
    # The lock is released when its process dies, even by SIGKILL.
    ready(start, "--cluster-enabled", "yes")[1].close()


def test_a_truncated_nodes_conf_aborts_startup(start: Start, tmp_path: Path) -> None:
    process, client = ready(start, "--cluster-enabled", "yes")
    client.shutdown(nosave=True)
    assert process.end()[0] == 0
    client.close()
    saved = tmp_path / "nodes.conf"
    whole = saved.read_bytes()
    for cut in (1, len(whole) // 2, len(whole) - 2):
        saved.write_bytes(whole[:cut])
        code, output = start("--port", str(free_port()), "--cluster-enabled", "yes").end()
        assert code == 1
        assert output.endswith("# Unrecoverable error: corrupted cluster config file.")
        assert saved.read_bytes() == whole[:cut]


def test_a_truncated_rdb_file_aborts_startup(start: Start, tmp_path: Path) -> None:
    process, client = ready(start)
    client.set("key", "value" * 50)
    client.shutdown(save=True)
    process.end()
    client.close()
    dump = tmp_path / "dump.rdb"
    dump.write_bytes(dump.read_bytes()[:-20])
    left = dump.read_bytes()
    code, output = start("--port", str(free_port())).end()
    assert code == 1
    assert "Fatal error loading the DB: dump.rdb: " in output
    assert dump.read_bytes() == left


def test_the_node_keeps_its_id_across_a_restart(start: Start) -> None:
    process, client = ready(start, "--cluster-enabled", "yes")
    node_id = my_id(client)
    process.kill()
    client.close()
    process, client = ready(start, "--cluster-enabled", "yes")
    assert my_id(client) == node_id
    assert process.wait_for("Node configuration loaded, I'm ").endswith(node_id)
    client.close()


def test_directives_from_a_file_stdin_and_arguments_are_saved_by_config_rewrite(
    start: Start, tmp_path: Path
) -> None:
    port = free_port()
    config = tmp_path / "redis.conf"
    config.write_text(f"# mine\nport {port}\nbind 127.0.0.1\nsave 900 1\n")
    process = start(str(config), "--timeout", "77", "-", stdin="maxclients 55\n")
    process.wait_for("Ready to accept connections")
    with client_of(port) as client:
        assert client.config_get("timeout", "maxclients") == {"timeout": "77", "maxclients": "55"}
        client.config_set("loglevel", "warning")
        client.config_rewrite()
        client.shutdown(nosave=True)
    assert process.end()[0] == 0
    text = config.read_text()
    assert text.startswith(f"# mine\nport {port}\nbind 127.0.0.1\nsave 900 1\n")
    assert {"timeout 77", "maxclients 55", "loglevel warning"} < set(text.splitlines())


def test_a_port_can_be_moved(start: Start) -> None:
    _, client = ready(start)
    port = free_port()
    client.config_set("port", port)
    with client_of(port) as moved:
        assert moved.ping()
        assert client.ping()
        with socket.socket() as taken:
            taken.bind(("127.0.0.1", 0))
            taken.listen()
            with pytest.raises(redis.exceptions.ResponseError, match="CONFIG SET failed"):
                moved.config_set("port", taken.getsockname()[1])
        assert moved.config_get("port") == {"port": str(port)}
    client.close()


def test_bgsave_and_save_points_write_the_rdb_file(start: Start, tmp_path: Path) -> None:
    process, client = ready(start, "--save", "1 1")
    client.set("key", "value")
    process.wait_for("1 changes in 1 seconds. Saving...")
    process.wait_for("Background saving terminated with success")
    assert client.info("persistence")["rdb_changes_since_last_save"] == 0
    (tmp_path / "dump.rdb").unlink()
    client.bgsave()
    until("the RDB file", lambda: (tmp_path / "dump.rdb").exists())
    client.close()


def test_a_second_sigint_exits_at_once(start: Start) -> None:
    process, client = ready(start)
    address = ("127.0.0.1", client.connection_pool.connection_kwargs["port"])
    with socket.create_connection(address) as replica, socket.create_connection(address) as other:
        # This replica never acknowledges, so the shutdown after the first signal waits for it.
        replica.sendall(b"PSYNC ? -1\r\n")
        process.wait_for("Background saving terminated with success")
        client.set("key", "value")
        process.process.send_signal(signal.SIGINT)
        process.wait_for("Waiting for replicas before shutting down.")
        other.sendall(b"SHUTDOWN ABORT\r\n")
        assert other.recv(100) == b"+OK\r\n"
        # A SIGINT whose shutdown was aborted does not count as the first of two.
        process.process.send_signal(signal.SIGINT)
        until("the shutdown to begin", lambda: "shutdown_in_milliseconds" in client.info("server"))
        process.process.send_signal(signal.SIGINT)
        code, output = process.end()
    assert code == 1
    assert "You insist... exiting now." in output
    client.close()


def test_debug_subcommands_restart_or_crash_the_process(start: Start) -> None:
    process, client = ready(start, "--enable-debug-command", "yes", "--save", "900 1")

    def debug(subcommand: str) -> str:
        """Runs a DEBUG subcommand that restarts the server, and returns the `run_id` that INFO reported
        before the restart.
        """
        run_id = str(client.info("server")["run_id"])
        with contextlib.suppress(redis.exceptions.ConnectionError):
            client.execute_command("DEBUG", subcommand)  # type: ignore[no-untyped-call]
        return run_id

    client.set("key", "saved")
    for subcommand in ("RESTART", "CRASH-AND-RECOVER"):
        ended = debug(subcommand)
        until(
            "the restart", lambda old=ended: client.info("server")["run_id"] != old, despite=redis.RedisError
        )
        assert client.get("key") == "saved"
        client.set("key", "lost")
    debug("SEGFAULT")
    assert process.end()[0] == -signal.SIGSEGV
    client.close()


COLLECTOR_WORKLOAD = """
import gc, weakref
from starling.cluster.node.os.world import OsWorld
from starling.cluster.node.process import _limit_gc

class Cycle:
    def __init__(self):
        self.itself = self

world, data, old = OsWorld(), [], [Cycle()]
gc.collect()
old = weakref.ref(old.pop())
_limit_gc()
young = weakref.ref(Cycle())

def grow():
    data.extend([] for _ in range(20_000))
    if young() or len(data) < 1_000_000:
        world.call_at(world.now_ms() + 5, grow)
    else:
        world.stop(0)

grow()
world.run()
assert old(), "old objects were scanned"
"""


def test_garbage_collections_free_young_cycles_and_scan_no_old_objects() -> None:
    subprocess.run([sys.executable, "-c", COLLECTOR_WORKLOAD], check=True, timeout=60)


def test_version_and_help_flags_print_and_exit(capsys: pytest.CaptureFixture[str]) -> None:
    for flag in ("--version", "-v"):
        assert main([flag]) == 0
        assert capsys.readouterr().out.startswith("Redis server v=8.4.0 ")
    for flag in ("--help", "-h"):
        assert main([flag]) == 1
        assert capsys.readouterr().err.startswith("Usage: ")
    assert main(["--test-memory"]) == 1
