"""Tests that a node behaves as redis-server does under service managers, syslog and logrotate."""

from __future__ import annotations

import grp
import os
import re
import shutil
import signal
import socket
import ssl
import stat
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import psutil
import pytest
import redis

from starling.cluster.node.lifecycle.os_service import expand_title
from starling.cluster.node.os.log_outputs import Syslog
from starling.cluster.node.os.system import usable_cores
from starling.cluster.node.os.tuning import mark_socket
from starling.cluster.spec.option_kinds import parse_cpu_list
from starling.cluster.spec.options import ServerOptions
from starling.tools.lib.client.connection import as_dict
from starling.tools.lib.local.certificates import Identity
from starling.tools.lib.local.ports import free_port
from tests.conftest import real_server
from tests.support.certificates import Certificates
from tests.support.oracle import Oracle
from tests.support.platforms import needs_linux
from tests.support.process import PROGRAM, ROOT, Start
from tests.support.waiting import until

pytestmark = pytest.mark.slow

NODE = [sys.executable, "-c", PROGRAM]


class Inbox:
    """A Unix datagram socket that stands in for systemd or for syslog."""

    def __init__(self, sock: socket.socket) -> None:
        self._socket = sock
        self.path = sock.getsockname()
        self.messages: list[str] = []

    def wait_for(self, text: str) -> None:
        """Receives messages until a new one contains `text`."""
        while True:
            self.messages.append(self._socket.recv(4096).decode())
            if text in self.messages[-1]:
                return


@pytest.fixture
def inbox() -> Iterator[Inbox]:
    # pytest's folders can be too long for a socket's path.
    with tempfile.TemporaryDirectory() as folder, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sock:
        sock.bind(f"{folder}/socket")
        sock.settimeout(60)
        yield Inbox(sock)


Run = Callable[..., tuple[subprocess.Popen[bytes], redis.Redis]]


@pytest.fixture
def run(tmp_path: Path) -> Iterator[Run]:
    """Returns a function that starts a server, which logs to server.log, and does not wait for it."""
    with ExitStack() as stack:

        def start(
            *arguments: str, program: list[str] = NODE, umask: int = -1, **variables: str
        ) -> tuple[subprocess.Popen[bytes], redis.Redis]:
            port = free_port()
            command = [*program, "--port", str(port), "--bind", "127.0.0.1", "--logfile", "server.log"]
            kept = {name: os.environ[name] for name in os.environ.keys() - {"NOTIFY_SOCKET", "UPSTART_JOB"}}
            process = subprocess.Popen(
                [*command, *arguments], cwd=tmp_path, env=kept | variables, umask=umask
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            return process, stack.enter_context(
                redis.Redis("127.0.0.1", port, decode_responses=True, retry=None)
            )

        yield start


def until_logged(folder: Path, text: str = "Ready to accept connections") -> None:
    log = folder / "server.log"
    until("the log message", lambda: log.exists() and text in log.read_text())


def title_of(pid: int) -> str:
    return " ".join(psutil.Process(pid).cmdline()).strip()


@pytest.mark.parity
def test_systemd_gets_the_messages_that_redis_sends(
    run: Run, inbox: Inbox, oracle: Oracle, tmp_path: Path
) -> None:
    oracle.call("CONFIG", "SET", "repl-diskless-sync-delay", "0")
    seen = []
    for program in ([real_server()], NODE):
        primary = ("--replicaof", "127.0.0.1", str(oracle.port), "--appendonly", "no")
        process, client = run(
            "--supervised", "auto", "--daemonize", "yes", *primary, program=program, NOTIFY_SOCKET=inbox.path
        )
        inbox.wait_for("Finished with success")
        info = client.info("server")
        assert (info["process_supervised"], info["process_id"]) == ("systemd", process.pid)
        client.client_kill_filter(_type="master")
        inbox.wait_for("Partial Resynchronization")
        (tmp_path / "dump.rdb").unlink()
        (tmp_path / "dump.rdb").mkdir()
        process.terminate()
        inbox.wait_for("can't exit")
        client.ping()  # Redis ignores a SIGTERM that arrives before it has cancelled the failed shutdown.
        (tmp_path / "dump.rdb").rmdir()
        process.terminate()
        inbox.wait_for("Saving the final")
        assert process.wait(60) == 0
        (tmp_path / "dump.rdb").unlink()
        seen.append(inbox.messages[:])
        inbox.messages.clear()
    assert seen[1] == seen[0]


def test_a_node_is_ready_only_after_a_long_load(run: Run, inbox: Inbox, tmp_path: Path) -> None:
    supervised = ("--supervised", "systemd", "--cluster-enabled", "yes")
    process, client = run(*supervised, NOTIFY_SOCKET=inbox.path)
    inbox.wait_for("READY=1")
    assert inbox.messages == [
        "STATUS=Redis is loading...\n",
        "STATUS=Ready to accept connections\n",
        "READY=1\n",
    ]
    client.execute_command("CLUSTER ADDSLOTSRANGE", 0, 16383)
    until("a healthy cluster", lambda: client.execute_command("CLUSTER INFO")["cluster_state"] == "ok")
    client.mset({f"{{tag}}{number}": "value" for number in range(500)})
    process.terminate()
    assert process.wait(60) == 0
    saved = (tmp_path / "dump.rdb").read_bytes()

    process, client = run(*supervised, "--key-load-delay", "1000", NOTIFY_SOCKET=inbox.path)
    inbox.wait_for("READY=1")
    assert client.dbsize() == 500
    process.kill()
    process.wait()

    # A node that is stopped during its load exits cleanly, and leaves the file alone.
    process, _ = run(*supervised, "--key-load-delay", "200000", NOTIFY_SOCKET=inbox.path)
    inbox.wait_for("loading")
    process.terminate()
    inbox.wait_for("STOPPING=1")
    assert inbox.messages[-2:] == ["STATUS=Redis is loading...\n", "STOPPING=1\n"]
    assert process.wait(60) == 0
    assert (tmp_path / "dump.rdb").read_bytes() == saved


def test_under_upstart_a_node_stops_itself(run: Run, tmp_path: Path) -> None:
    process, client = run("--supervised", "auto", UPSTART_JOB="starling")
    until("the process to stop", lambda: psutil.Process(process.pid).status() == psutil.STATUS_STOPPED)
    process.send_signal(signal.SIGCONT)
    until_logged(tmp_path)
    assert client.info("server")["process_supervised"] == "upstart"


def test_a_daemon_follows_its_rotated_log_and_respects_the_umask(run: Run, tmp_path: Path) -> None:
    more = ("--pidfile", "node.pid", "--appendonly", "yes", "--save", "900 1")
    parent, client = run("--daemonize", "yes", "--supervised", "systemd", *more, umask=0o027)
    assert parent.wait(60) == 0
    until_logged(tmp_path)
    daemon = psutil.Process(int((tmp_path / "node.pid").read_text()))
    try:
        assert client.info("server")["process_supervised"] == "no"
        (tmp_path / "server.log").rename(tmp_path / "server.log.1")
        daemon.send_signal(signal.SIGHUP)
        assert client.ping()
    finally:
        daemon.terminate()
    until_logged(tmp_path, "bye bye")
    rotated = (tmp_path / "server.log.1").read_text()
    assert "NOTIFY_SOCKET not found" in rotated
    assert "SIGTERM" not in rotated
    assert not (tmp_path / "node.pid").exists()
    modes = {(path.is_dir(), stat.S_IMODE(path.stat().st_mode)) for path in tmp_path.rglob("*")}
    assert modes == {(True, 0o700), (False, 0o600), (False, 0o640)}
    assert stat.S_IMODE((tmp_path / "server.log").stat().st_mode) == 0o640


def exposed(folder: Path) -> set[str]:
    """Returns the names in `folder` on which the group or other users have permissions."""
    return {path.name for path in folder.iterdir() if path.stat().st_mode & 0o077}


def test_only_the_owner_can_read_new_data_files(run: Run, tmp_path: Path) -> None:
    process, client = run("--appendonly", "yes", "--save", "900 1", umask=0)
    until_logged(tmp_path)
    client.set("a", "1")
    client.bgrewriteaof()
    until("the rewrite", lambda: list(tmp_path.glob("appendonlydir/*.2.base.rdb")))
    process.terminate()
    assert process.wait(60) == 0
    assert (tmp_path / "dump.rdb").exists()
    assert (exposed(tmp_path), exposed(tmp_path / "appendonlydir")) == ({"server.log"}, set())
    assert stat.S_IMODE((tmp_path / "server.log").stat().st_mode) == 0o640


@pytest.mark.parametrize("then", ["yes", "no"])
def test_existing_data_files_are_closed_and_keep_their_order(run: Run, tmp_path: Path, then: str) -> None:
    def started(appendonly: str) -> tuple[subprocess.Popen[bytes], redis.Redis]:
        (tmp_path / "server.log").unlink(missing_ok=True)
        process, client = run("--appendonly", appendonly, "--appendfsync", "always", "--save", "900 1")
        until_logged(tmp_path)
        return process, client

    process, client = started("yes")
    client.set("a", "saved")
    client.save()
    for name in ("dump.rdb.kept-1", "temp-1.rdb", "notes.txt"):
        (tmp_path / name).touch()
    (tmp_path / "removed-1").mkdir()
    for path in (tmp_path, *tmp_path.iterdir()):
        path.chmod(0o755 if path.is_dir() else 0o644)
    client.set("a", "appended")
    for appendonly in ("yes", then):
        process.kill()
        process.wait()
        process, client = started(appendonly)
        assert client.get("a") == "appended"
        assert exposed(tmp_path) - {"appendonlydir.owner"} <= {"notes.txt", "server.log"}
    assert stat.S_IMODE(tmp_path.stat().st_mode) == 0o755
    assert "notes.txt" in exposed(tmp_path)


def test_a_daemon_reports_an_unusable_log_file_in_its_exit_code(start: Start) -> None:
    code, output = start("--port", str(free_port()), "--daemonize", "yes", "--logfile", "no/such.log").end()
    assert code == 1
    assert "Can't open the log file: No such file or directory" in output


def test_seeds_without_cluster_mode_cause_a_warning(start: Start) -> None:
    port = free_port()
    process = start("--port", str(port), "--cluster-seeds", f"127.0.0.1:{port}")
    assert "cluster-seeds" in process.wait_for("ignored without 'cluster-enabled yes'")


def test_syslog_gets_each_line_and_the_log_gets_a_crash(run: Run, inbox: Inbox, tmp_path: Path) -> None:
    syslog = ("--syslog-enabled", "yes", "--syslog-socket", inbox.path, "--syslog-ident", "cache")
    process, _ = run(*syslog, "--syslog-facility", "local3", "--enable-debug-command", "yes")
    inbox.wait_for("Ready to accept connections")
    stamp = rf"[A-Z][a-z]{{2}} [ \d]\d \d\d:\d\d:\d\d cache\[{process.pid}\]: "
    assert re.fullmatch(rf"<156>{stamp}oO0O.*", inbox.messages[0])
    assert re.fullmatch(rf"<157>{stamp}Ready to accept connections", inbox.messages[-1])
    process.send_signal(signal.SIGSEGV)
    assert process.wait(60) == -signal.SIGSEGV
    assert "Segmentation fault" in (tmp_path / "server.log").read_text()


def test_a_stalled_or_missing_syslog_loses_lines_without_blocking(inbox: Inbox) -> None:
    Syslog(f"{inbox.path}.missing", "redis", "user").send("notice", "lost")
    syslog = Syslog(inbox.path, "redis", "user")
    for number in range(5000):
        syslog.send("notice", f"line {number}")
    inbox.wait_for("line 5")
    syslog.send("warning", "resumed")
    inbox.wait_for("resumed")
    assert len(inbox.messages) < 5000


def test_the_title_hides_the_arguments_and_follows_config_set(run: Run, tmp_path: Path) -> None:
    process, client = run(
        "--masterauth", "hunter2", "--cluster-enabled", "yes", STARLING_CLUSTER_SECRET="s" * 16
    )
    until_logged(tmp_path)
    assert title_of(process.pid) == f"starling node 127.0.0.1:{client.config_get('port')['port']} [cluster]"
    client.config_set("proc-title-template", "{title} blue {config-file}")
    assert title_of(process.pid) == "starling node blue -"
    startup = client.execute_command("CONFIG", "STARTUP")
    if isinstance(startup, list):
        startup = as_dict(startup)
    assert startup == {
        "arguments": process.args,
        "directory": str(tmp_path.resolve()),
        "environment": ["STARLING_CLUSTER_SECRET=" + "s" * 16],
    }


@pytest.mark.parametrize(
    ("arguments", "is_hidden"), [((), False), (("--user", "app", "on", ">hunter2"), True)]
)
def test_without_a_title_only_a_command_line_with_a_password_is_hidden(
    run: Run, tmp_path: Path, arguments: tuple[str, ...], is_hidden: bool
) -> None:
    process, _ = run("--set-proc-title", "no", *arguments)
    until_logged(tmp_path)
    assert ("--set-proc-title" not in title_of(process.pid)) == is_hidden


@pytest.mark.parametrize("variables", [(), ("LC_CTYPE=C", "A=1")])
@pytest.mark.parametrize("title", ["yes", "no"])
def test_the_password_is_hidden_in_any_environment(
    run: Run, tmp_path: Path, variables: tuple[str, ...], title: str
) -> None:
    program = ["env", "-i", *variables, *NODE]
    process, _ = run("--requirepass", "hunter2", "--set-proc-title", title, program=program)
    until_logged(tmp_path)
    assert re.fullmatch(r"starling node( 127.0.0.1:\d+)?", title_of(process.pid))


def test_title_variables() -> None:
    options = ServerOptions()
    options.set("proc-title-template", ["{{{port}} {tls-port} {listen-addr} {unixsocket} {server-mode}"])
    assert expand_title(options, "") == "{6379} 0 *:6379"
    options.set("port", ["0"])
    options.set("unixsocket", ["/run/s"])
    assert expand_title(options, "") == "{0} 0 unixsocket:/run/s /run/s"


@needs_linux
def test_the_node_and_its_children_run_on_their_cpus_without_huge_pages(run: Run, tmp_path: Path) -> None:
    first, last = min(usable_cores()), max(usable_cores())
    lists = ("--server-cpulist", first, "--bgsave_cpulist", last, "--aof_rewrite_cpulist", f"{first},{last}")
    process, client = run(*map(str, lists), "--rdb-key-save-delay", "60000000")
    until_logged(tmp_path)
    node = psutil.Process(process.pid)
    assert node.cpu_affinity() == [first]
    assert "THP_enabled:\t1" not in Path(f"/proc/{node.pid}/status").read_text()
    client.set("key", "value")

    def check_child(title: str, cpus: set[int]) -> None:
        until("the child to start", node.children)
        (child,) = node.children()
        until(
            "the child's title and CPUs",
            lambda: title_of(child.pid).startswith(title) and set(child.cpu_affinity()) == cpus,
        )
        child.kill()
        until("the child to exit", lambda: not node.children())

    client.bgsave()
    check_child("starling-rdb-bgsave 127.0.0.1:", {last})
    client.bgrewriteaof()
    check_child("starling-aof-rewrite 127.0.0.1:", {first, last})


def test_cpu_lists() -> None:
    assert parse_cpu_list("0,2,8-15:3,20-21") == {0, 2, 8, 11, 14, 20, 21}
    for bad in ("x", "3-1", "0-7:0", "1,", "-1"):
        with pytest.raises(ValueError, match="not a CPU number"):
            parse_cpu_list(bad)


@needs_linux
def test_a_socket_mark_can_have_32_bits() -> None:
    with socket.socket() as sock:
        try:
            mark_socket(sock, 2**32 - 2)
        except PermissionError:
            pytest.skip("needs CAP_NET_ADMIN")
        assert sock.getsockopt(socket.SOL_SOCKET, socket.SO_MARK) % 2**32 == 2**32 - 2


def test_check_system_fails_if_it_warns(start: Start) -> None:
    code, output = start("--check-system").end()
    assert re.search(r"^\[overcommit\]\.\.\.(OK|WARNING:|skipped)$", output, re.MULTILINE)
    assert code == ("WARNING" in output)


def test_the_unit_file_is_valid_and_its_command_reports_readiness(
    run: Run, inbox: Inbox, tmp_path: Path
) -> None:
    unit = (ROOT / "deploy/systemd/starling@.service").read_text()
    (command,) = re.findall(r"^ExecStart=\S+ node (.*)$", unit, re.MULTILINE)
    (tmp_path / "one.conf").write_text("daemonize yes\ncluster-enabled yes\n")
    (tmp_path / "one").mkdir()
    arguments = re.sub(r"\S*/%i", "one", command).split()
    process, _ = run(program=[*NODE, *arguments], NOTIFY_SOCKET=inbox.path)
    inbox.wait_for("READY=1")
    process.terminate()
    assert process.wait(60) == 0
    assert (tmp_path / "one" / "nodes.conf").exists()

    if shutil.which("systemd-analyze") is None:
        pytest.skip("no systemd-analyze")
    (tmp_path / "starling@.service").write_text(unit.replace("/opt/starling/bin/starling", sys.executable))
    verify = ["systemd-analyze", "verify", str(tmp_path / "starling@.service")]
    result = subprocess.run(verify, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr
    assert "starling@" not in result.stderr


def test_renewed_certificates_are_reloaded_and_the_socket_gets_its_group(
    run: Run, tmp_path: Path, certificates: Certificates
) -> None:
    group = grp.getgrall()[-1] if os.geteuid() == 0 else grp.getgrgid(os.getegid())
    port = free_port()

    def install(files: Identity) -> None:
        shutil.copy(files.key, tmp_path / "node.key")
        shutil.copy(files.certificate, tmp_path / "node.crt")

    def is_served(files: Identity) -> bool:
        return ssl.get_server_certificate(("127.0.0.1", port)) == files.certificate.read_text()

    install(certificates.expired)
    tls = f"--tls-port {port} --tls-cert-file node.crt --tls-key-file node.key --tls-auth-clients no"
    _, client = run(*tls.split(), "--unixsocket", "node.sock", "--unixsocketgroup", group.gr_name)
    until_logged(tmp_path)
    assert (tmp_path / "node.sock").stat().st_gid == group.gr_gid
    install(certificates.node)
    assert is_served(certificates.expired)
    client.config_set("tls-auto-reload-interval", 1)
    until("the certificate to be served", lambda: is_served(certificates.node))
