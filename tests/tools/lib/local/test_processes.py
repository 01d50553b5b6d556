from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from starling.tools.lib.client.connection import Client, ServerError
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local import processes
from starling.tools.lib.local.fork_server import Process
from starling.tools.lib.local.processes import NodeDir, last_lines, start, stop, wait_until_serving
from tests.support.waiting import until

SLEEPER = (sys.executable, "-c", "import sys, time; print(*sys.argv[1:], flush=True); time.sleep(100)")
FAILURE = (sys.executable, "-c", "print('Bad directive'); print(); raise SystemExit(1)")
STUBBORN = (
    sys.executable,
    "-c",
    "from signal import *; signal(SIGTERM, SIG_IGN); print('deaf', flush=True); import time; time.sleep(100)",
)


@pytest.fixture
def node_dir(tmp_path: Path) -> NodeDir:
    return NodeDir(tmp_path / "7000", 7000)


def wait_for_output(node_dir: NodeDir) -> None:
    until("a line of output", lambda: node_dir.log.read_text().endswith("\n"))


def test_node_is_started_with_its_options_and_stopped_by_its_pidfile(node_dir: NodeDir) -> None:
    process = start(node_dir, {"cluster-node-timeout": "1000", "save": "900 1"}, SLEEPER)
    wait_for_output(node_dir)
    assert node_dir.pid() == process.pid
    assert not node_dir.log.stat().st_mode & 0o137
    fixed = f"--port 7000 --dir {node_dir.folder} --cluster-enabled yes"
    assert node_dir.log.read_text() == f"{fixed} --cluster-node-timeout 1000 --save 900 1\n"
    assert stop([node_dir]) == [node_dir]
    assert node_dir.pid() is None
    assert not node_dir.pidfile.exists()
    assert stop([node_dir]) == []
    process.wait()


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_node_started_during_an_interrupt_can_be_stopped(
    node_dir: NodeDir, monkeypatch: pytest.MonkeyPatch, number: signal.Signals
) -> None:
    execute = processes.start_detached
    started: list[Process] = []

    def execute_and_be_ended(*args) -> Process:
        started.append(execute(*args))
        signal.raise_signal(number)
        return started[0]

    monkeypatch.setattr(processes, "start_detached", execute_and_be_ended)
    # Install the handler explicitly, because a background process ignores SIGINT.
    before = signal.signal(number, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            start(node_dir, {}, SLEEPER)
    finally:
        signal.signal(number, before)
    assert stop([node_dir]) == [node_dir]
    started[0].wait()


def test_config_file_is_the_first_argument_and_is_private(node_dir: NodeDir) -> None:
    node_dir.configure("maxclients 10\n")
    assert node_dir.config.stat().st_mode & 0o777 == 0o600
    assert node_dir.folder.stat().st_mode & 0o777 == 0o700
    start(node_dir, {}, (sys.executable, "-c", "import sys; print(*sys.argv[1:], flush=True)")).wait()
    assert node_dir.log.read_text().startswith(f"{node_dir.config} --port 7000 ")


def test_empty_value_is_passed_as_an_empty_argument(node_dir: NodeDir) -> None:
    command = (sys.executable, "-c", "import sys; print(sys.argv[1:], flush=True)")
    start(node_dir, {"save": ""}, command).wait()
    assert node_dir.log.read_text().strip().endswith("'--save', '']")


def test_pidfile_of_another_program_is_ignored(node_dir: NodeDir) -> None:
    node_dir.folder.mkdir()
    for text in (str(os.getpid()), "nonsense", ""):
        node_dir.pidfile.write_text(text)
        assert node_dir.pid() is None


def test_authentication_error_ends_the_wait(node_dir: NodeDir) -> None:
    class Closed(Client):
        def call(self, *args: object, **options: object) -> object:
            raise ServerError(self.address, "WRONGPASS invalid username-password pair or user is disabled.")

    with pytest.raises(AdminError, match=r"WRONGPASS .* is disabled\. Try another$"):
        wait_until_serving(Closed(("127.0.0.1", 7000)), node_dir, lambda: False, advice="Try another")


def test_node_that_does_not_stop_is_reported(node_dir: NodeDir) -> None:
    process = start(node_dir, {}, STUBBORN)
    wait_for_output(node_dir)
    with pytest.raises(AdminError, match=rf"port 7000 \(pid {process.pid}\) does not stop"):
        stop([node_dir], timeout_s=0)
    process.send_signal(signal.SIGKILL)
    process.wait()


def test_failed_start_reports_the_end_of_the_log(node_dir: NodeDir) -> None:
    process = start(node_dir, {}, FAILURE)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        client = Client(silent.getsockname(), timeout_s=0.05)
        with pytest.raises(AdminError, match="port 7000 did not start: Bad directive"):
            wait_until_serving(client, node_dir, lambda: process.poll() is not None)


def test_last_lines_skips_blank_lines(tmp_path: Path) -> None:
    log = tmp_path / "log"
    assert last_lines(log) == f"nothing in {log}"
    log.write_text("one\n\ntwo\nthree\n\n")
    assert last_lines(log) == "two three"


def test_exited_process_has_no_pid(node_dir: NodeDir) -> None:
    process = subprocess.Popen([sys.executable, "-c", ""])
    process.wait()
    node_dir.folder.mkdir()
    node_dir.pidfile.write_text(str(process.pid))
    assert node_dir.pid() is None


def test_process_in_a_directory_with_a_longer_name_is_not_the_node(tmp_path: Path) -> None:
    short, long = NodeDir(tmp_path / "700", 700), NodeDir(tmp_path / "7000", 7000)
    process = start(long, {}, SLEEPER)
    short.folder.mkdir()
    short.pidfile.write_text(str(process.pid))
    assert short.pid() is None
    renamed = NodeDir(long.folder.rename(tmp_path / "renamed"), 7000)
    assert stop([renamed]) == [renamed]
    process.wait()


def test_nodes_do_not_inherit_exported_passwords(monkeypatch: pytest.MonkeyPatch) -> None:
    names = {"STARLING_REQUIREPASS", "STARLING_MASTERAUTH", "STARLING_CLUSTER_SECRET"}
    for name in names:
        monkeypatch.setenv(name, "for another node")
    assert not names & processes.environment().keys()


@pytest.mark.parametrize(
    ("name", "value", "args"),
    [
        ("requirepass", ' a  "b ', ["--requirepass", ' a  "b ']),
        ("load-library", "my files/a.py", ["--load-library", "my files/a.py"]),
        ("bind", "127.0.0.1  ::1", ["--bind", "127.0.0.1", "::1"]),
        ("rename-command", 'KEYS ""', ["--rename-command", "KEYS", ""]),
        ("user", 'bob on ">a b"', ["--user", "bob", "on", ">a b"]),
        ("user", "bob >it's", ["--user", "bob", ">it's"]),
        ("masterauth", "-", ['--masterauth "-"']),
    ],
)
def test_value_is_split_only_if_the_directive_takes_several(name: str, value: str, args: list[str]) -> None:
    assert processes._arguments(name, value) == args


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_edited_config_file_is_read_as_the_node_reads_it(node_dir: NodeDir, encoding: str) -> None:
    node_dir.folder.mkdir()
    node_dir.config.write_bytes('RequirePass\t"a b"\r\n  hz 20\r\n#save 1 1\r\n'.encode(encoding))
    assert node_dir.saved("requirepass") == "a b"
    assert [node_dir.overrides(name) for name in ("requirepass", "hz", "save")] == [True, True, False]


def test_all_nodes_are_signaled_before_the_slow_checks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    # With a pause between the signals, a primary hands over to a replica that is stopped next.
    steps: list[str] = []
    monkeypatch.setattr(NodeDir, "pid", lambda self: None if steps else self.port)
    monkeypatch.setattr(processes, "_terminate", lambda _: steps.append("signal"))
    monkeypatch.setattr(processes, "_has_child", lambda _: steps.append("check"))
    monkeypatch.setattr(processes, "_reap", lambda _: None)
    processes.stop([NodeDir(tmp_path, port) for port in (1, 2, 3)])
    assert steps[:3] == ["signal"] * 3
