"""Takes real clusters through `starling up` and `down` while their members, files and ports change."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from starling.cluster.spec.version import UNSUPPORTED_RELEASE
from starling.tools.lib.client import releases, waiting
from starling.tools.lib.client.connection import Access
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local import cluster as local
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.layout import read_layout
from starling.tools.lib.local.node_dir import NodeDir, running_nodes
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND, environment
from starling.tools.lib.local.tls import tls_files
from starling.tools.up import subcommands
from tests.support.process import Start
from tests.support.waiting import until
from tests.tools.up.local_nodes import QUICK, Run, call, kill

# Without a fork server, detached nodes are subprocesses that outlive their Popen object.
pytestmark = [pytest.mark.e2e, pytest.mark.filterwarnings("ignore:subprocess .* is still running")]

KEY = "b"
"""A key of the first primary."""


def answers(port: int) -> bool:
    with suppress(AdminError):
        return bool(call(port, "PING"))
    return False


def test_up_and_down_follow_the_members(tmp_path: Path, run: Run, start: Start) -> None:
    folder, port = tmp_path / "c", free_port(7)
    up, down, entry = ("up", "--detach", "--dir", folder), ("down", "--dir", folder), f"{HOST}:{port + 1}"
    run(*up, "--port", port, "--secret", *QUICK)
    call(port, "SET", KEY, "kept")
    kill(NodeDir(folder / str(port + 5), port + 5))
    run("del-node", entry, f"{HOST}:{port + 5}")
    assert run(*down) == "5 nodes stopped\n"
    printed = run(*up)
    assert "cluster_state:ok, 5 nodes" in printed
    assert f"{port + 5} is no longer a member" in printed

    # The first primary becomes a replica and is removed while it runs, and a new replica joins.
    run("failover", f"{HOST}:{port + 3}")
    until("the old primary", lambda: call(port, "ROLE")[0] == b"slave")
    run("del-node", entry, f"{HOST}:{port}")
    args = ["--port", str(port + 6), "--bind", HOST, "--cluster-enabled", "yes"]
    added = start(*args, "--dbfilename", "my data.rdb", folder=folder / "new", command=NODE_COMMAND)
    added.wait_for("Ready to accept connections", 60)
    printed = run("add-node", f"{HOST}:{port + 6}", entry, "--primary-id", f"{HOST}:{port + 3}")
    assert "[WARNING] cluster-node-timeout differs" in printed
    assert run(*down) == "6 nodes stopped\n"
    added.kill()
    printed = run(*up)
    assert "cluster_state:ok, 5 nodes" in printed
    assert f"redis-cli -c -p {port + 1}\n" in printed
    assert "WARNING" not in printed
    assert call(port + 3, "GET", KEY) == b"kept"
    assert call(port + 6, "DBSIZE") == 1
    assert call(port + 6, "CONFIG", "GET", "dbfilename")[1] == b"my data.rdb"
    assert not answers(port)

    # A primary without a replica is moved elsewhere. The others must run, or it could not be replaced.
    run(*down)
    shutil.move(folder / str(port + 2), tmp_path / "elsewhere")
    printed = run(*up, code=1)
    assert f"[WARNING] the member {HOST}:{port + 2} " in printed
    assert "[ERR] 4 nodes are running, but 5461 slots" in printed
    assert run(*down).endswith(f"were left alone: {HOST}:{port + 2}\n")


def test_a_new_cluster_replaces_a_killed_primary_at_once_but_none_in_down_and_up(
    tmp_path: Path, run: Run
) -> None:
    folder, port = tmp_path / "c", free_port(6)
    up = ("up", "--detach", "--dir", folder)
    run(*up, "--port", port, "--option", "cluster-node-timeout=600000", *QUICK[:2])
    call(port, "SET", KEY, "kept")
    until("the replica's copy", lambda: call(port + 3, "DBSIZE") == 1)
    kill(NodeDir(folder / str(port), port))
    until("the failover", lambda: call(port + 3, "ROLE")[0] == b"master")
    command = [*NODE_COMMAND[:-1], "events", f"{HOST}:{port + 1}"]
    events = " ".join(subprocess.check_output(command, env=environment(), text=True, timeout=120).split())
    assert f"{HOST}:{port} is FAIL (connections refused), as confirmed by" in events
    assert re.search(r"won the election in epoch \d+ \[\+\d+ ms, total \d+ ms]", events)
    run(*up)
    run("down", "--dir", folder)
    run(*up)
    assert sum(log.read_text().count("as failing") for log in folder.glob("*/node.log")) == 1
    owner = next(each for each in (port, port + 3) if call(each, "ROLE")[0] == b"master")
    assert call(owner, "GET", KEY) == b"kept"


def test_odd_names_survive_config_rewrite_and_a_move(tmp_path: Path, run: Run) -> None:
    folder, port, password = tmp_path / 'my "files" #1 \\ é\'s [x]', free_port(3), "a \"b' #\\ é"
    options = ("--option", "dbfilename=my data.rdb", "--option", f"logfile={folder}/all nodes.log")
    args = ("--port", port, "--replicas", 0, "--tls", "--secret", "--password", password, *options)
    printed = run("up", "--detach", "--dir", folder, *args)
    files = tls_files(folder)
    commands = [shlex.split(line.partition("with:")[2]) for line in printed.splitlines() if "with:" in line]
    assert commands[0] == ["redis-cli", "-c", "-p", str(port), *files.cli_args()]
    access = Access((password,), files.context())
    assert call(port, "CONFIG", "GET", "cluster-secret", access=access)[1]
    call(port, "SET", KEY, "kept", access=access)
    call(port, "CONFIG", "REWRITE", access=access)
    assert run(*commands[-1][1:]) == "3 nodes stopped\n"

    moved = folder.rename(tmp_path / "moved 'here'")
    run("up", "--detach", "--dir", moved)
    assert call(port, "GET", KEY, access=access) == b"kept"
    assert (moved / str(port) / "my data.rdb").exists()
    assert run("down", "--dir", moved.rename(tmp_path / "again")) == "3 nodes stopped\n"


def test_restart_waits_for_a_slow_load_and_keeps_data_when_the_aof_is_switched(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(waiting, "_REPORT_AFTER_S", 0.3)
    monkeypatch.setattr(waiting, "_REPORT_EVERY_S", 0.1)
    folder, port = tmp_path / "c", free_port(6)
    up, down = ("up", "--detach", "--dir", folder), ("down", "--dir", folder)
    run(*up, "--port", port, "--option", "appendonly=no", *QUICK)
    call(port, "MSET", *(arg for number in range(60) for arg in (f"{{{KEY}}}{number}", number)))
    run(*down)
    printed = run(*up, "--option", "key-load-delay=15000", "--option", "appendonly=yes", "--option", "save=")
    assert "is loading its data" in printed
    assert call(port, "DBSIZE") == 60
    call(port, "SET", KEY, "only in the AOF")
    run(*down)
    run(*up, "--option", "key-load-delay=0", "--option", "appendonly=no")
    assert call(port, "DBSIZE") == 61
    assert call(port, "CONFIG", "GET", "appendonly")[1] == b"no"


def test_with_the_defaults_a_write_survives_the_kill_of_any_nodes(tmp_path: Path, run: Run) -> None:
    folder, port = tmp_path / "c", free_port(6)
    up = ("up", "--detach", "--dir", folder)

    def count_at(port: int) -> int:
        with suppress(AdminError):
            return call(port, "LLEN", KEY)
        return 0

    run(*up, "--port", port)
    # `up` returns only when writes are accepted, and a replica can take over.
    assert call(port, "RPUSH", KEY, "first") == 1
    kill(NodeDir(folder / str(port), port))
    until("the failover", lambda: count_at(port + 3) == 1)
    assert call(port + 3, "RPUSH", KEY, "on the only copy") == 2
    for node_dir in running_nodes(folder):
        kill(node_dir)
    run(*up)
    assert call(port + 3, "RPUSH", KEY, "after the restart") == 3


def test_the_previous_setting_decides_if_the_files_do_not_show_which_is_newer(
    tmp_path: Path, run: Run
) -> None:
    folder, port = tmp_path / "c", free_port(3)
    up, down = ("up", "--detach", "--dir", folder), ("down", "--dir", folder)
    run(*up, "--port", port, "--replicas", 0, "--option", "appendonly=yes", "--option", "save=")
    for count, appendonly in enumerate(("no", "yes"), 1):
        assert call(port, "INCR", KEY) == count
        run(*down)
        if (rdb := folder / str(port) / "dump.rdb").exists():  # Make it a snapshot of release 1.1.
            rdb.write_bytes(rdb.read_bytes()[:-8].replace(b"starling-aof", b"unknown-name") + bytes(8))
        run(*up, "--option", f"appendonly={appendonly}")
        call(port, "CONFIG", "SET", "save", "3600 1")
    assert call(port, "GET", KEY) == b"2"


def test_a_first_aof_that_cannot_be_written_is_reported(tmp_path: Path, run: Run) -> None:
    folder, port = tmp_path / "c", free_port(3)
    up = ("up", "--detach", "--dir", folder)
    run(*up, "--port", port, "--replicas", 0, "--option", "appendonly=no", "--option", "save=3600 1")
    run("down", "--dir", folder)
    # The rewrite fails at its last step, and the snapshot does not describe this older AOF directory.
    obstacle = folder / str(port) / "appendonlydir" / "appendonly.aof.manifest.tmp"
    obstacle.mkdir(parents=True)
    os.utime(obstacle, (1, 1))
    assert f"{port} cannot write its AOF" in run(*up, "--option", "appendonly=yes", code=1)


def test_exported_secrets_are_kept_and_a_ready_cluster_accepts_acknowledged_writes(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder, port, access = tmp_path / "c", free_port(6), Access(("a $b",))
    secrets = {"STARLING_REQUIREPASS": "a $b", "STARLING_CLUSTER_SECRET": "a" * 16 + " " + "b" * 16}
    with monkeypatch.context() as shell:
        for variable, value in secrets.items():
            shell.setenv(variable, value)
        acks = ("--option", "cluster-write-acks=1", "--option", "cluster-node-timeout=3000")
        run("up", "--detach", "--dir", folder, "--port", port, *acks, *QUICK)
    call(port, "SET", KEY, "kept", access=access)
    call(port, "CONFIG", "REWRITE", access=access)
    assert "a $b" not in (folder / f"{port}/redis.conf").read_text() + (folder / "cluster.json").read_text()
    run("down", "--dir", folder)

    assert "clients need the password" in run("up", "--detach", "--dir", folder.rename(tmp_path / "moved"))
    reports = [call(each, "INFO", "replication", access=access) for each in range(port, port + 6)]
    assert sum(b"write_acks_status:ok" in report for report in reports) == 3
    owner = port if b"role:master" in reports[0] else port + 3
    assert call(owner, "GETSET", KEY, "new", access=access) == b"kept"
    assert call(port, "CONFIG", "GET", "cluster-secret", access=access)[1].split() == [b"a" * 16, b"b" * 16]
    with pytest.raises(AdminError, match="NOAUTH"):
        call(port + 5, "DBSIZE")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGHUP])
def test_signal_stops_nodes_that_are_paused_or_writing_their_first_aof(
    tmp_path: Path, run: Run, number: signal.Signals
) -> None:
    folder, port = tmp_path / "c", free_port(3)
    args = ["up", "--dir", str(folder), "--port", str(port), "--replicas", "0", "--option", "save="]
    command = [sys.executable, "-m", "starling.tools.cli", *args]
    with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE, text=True) as process:
        try:
            assert any(line.startswith("Press Ctrl-C") for line in process.stdout)
            assert "already running" in run(*args, code=1)  # The directory is no longer locked.
            call(port, "SET", KEY, "kept")
            call(port, "CONFIG", "SET", "rdb-key-save-delay", 700_000, "appendonly", "yes")
            os.kill(NodeDir(folder / str(port + 1), port + 1).pid(), signal.SIGSTOP)
            process.stdout.close()  # As when the terminal is closed.
        finally:
            process.send_signal(number)
        until("a node to stop", lambda: len(running_nodes(folder)) != 3)
        process.send_signal(number)
    assert running_nodes(folder) == []
    assert any(b"kept" in path.read_bytes() for path in (folder / str(port)).glob("appendonlydir/*"))


def test_taken_default_ports_are_avoided(tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    folder, port = tmp_path / "c", free_port(103)
    up, down = ("up", "--detach", "--replicas", 0, "--dir", folder), ("down", "--dir", folder)
    monkeypatch.setattr(subcommands, "_PORT", port)
    with socket.create_server((HOST, port + 1)):
        assert f"port {port + 1} (client port) cannot be used" in run(*up, "--port", port, code=1)
        printed = run(*up)
    assert f"Using ports {port + 100} to {port + 102} instead" in printed
    for command in ("redis-cli -c -p ", f"starling dashboard {HOST}:", f"starling top {HOST}:"):
        assert f"{command}{port + 100}\n" in printed
    assert f"already running (port {port + 100})" in run(*up, code=1)
    call(port + 100, "SET", KEY, "kept")

    # Without its cluster.json, the cluster can be stopped, and is not overwritten by a new one.
    saved = (folder / "cluster.json").rename(folder / "lost")
    assert run(*down) == "3 nodes stopped\n"
    assert "cluster.json is missing" in run(*up, code=1)
    saved.rename(folder / "cluster.json")
    assert f"redis-cli -c -p {port + 100}\n" in run(*up)
    assert call(port + 100, "GET", KEY) == b"kept"


def test_a_failed_up_leaves_the_members_running(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder, port = tmp_path / "c", free_port(3)
    first, second, third = (NodeDir(folder / str(each), each) for each in range(port, port + 3))
    up = ("up", "--dir", folder)
    run(*up, "--detach", "--port", port, "--replicas", 0, *QUICK)

    def up_with(module: Any, step: str, fault: Callable[[], None], code: int) -> str:
        original = getattr(module, step)
        with monkeypatch.context() as patch:
            patch.setattr(module, step, lambda *args, **named: fault() or original(*args, **named))
            return run(*up, code=code)

    kill(first)
    printed = up_with(local, "wait_until_healthy", lambda: kill(second), 1)
    assert first.pid() and third.pid()
    assert f"port {second.port} has exited" in printed and "2 nodes keep running" in printed
    up_with(subcommands, "_show", lambda: kill(first), 1)
    assert second.pid() and third.pid()
    up_with(subcommands, "_watch", lambda: kill(first), 0)
    assert second.pid() and third.pid()
    up_with(local, "wait_until_healthy", lambda: signal.raise_signal(signal.SIGINT), 130)
    assert run("down", "--dir", folder) == "3 nodes stopped\n"

    (first.folder / "dump.rdb").write_bytes(b"damaged")
    assert "did not start" in run(*up, "--option", "timeout=700", code=1)
    assert second.pid() and third.pid()
    assert read_layout(folder).options["timeout"] == "700"


def test_refused_nodes_get_no_new_peers_but_a_backup_and_a_stop(
    tmp_path: Path, run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder, port = tmp_path / "c", free_port(6)
    up = "up", "--detach", "--dir", folder
    run(*up, "--port", port, "--replicas", 0, *QUICK)
    call(port, "SET", KEY, "kept")
    monkeypatch.setattr(releases, "OLDEST_RELEASE", "99.0")
    assert UNSUPPORTED_RELEASE in run(*up, "--replicas", 1, code=1)
    run("backup", f"{HOST}:{port}", tmp_path / "backup")
    assert (tmp_path / "backup" / "manifest.json").exists()
    kill(NodeDir(folder / str(port + 2), port + 2))
    assert UNSUPPORTED_RELEASE in run(*up, code=1)
    assert run("down", "--dir", folder) == "2 nodes stopped\n"
