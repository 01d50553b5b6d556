"""Starts and stops node processes on this machine. Each has its own directory, with a log and a pidfile."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from threading import Lock

import psutil

import starling
from starling.cluster.node.config.secret_sources import VARIABLES
from starling.cluster.spec.option_kinds import Lines
from starling.cluster.spec.options import BY_NAME
from starling.protocol.resp.inline import split_args
from starling.tools.lib.client.connection import Client, LoadingError, ServerError, UnreachableError
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.console.interrupts import signals_deferred
from starling.tools.lib.errors import AdminError
from starling.tools.lib.files.durable import make_folder
from starling.tools.lib.local.fork_server import CAN_FORK, ForkServer, Process
from starling.tools.lib.local.node_dir import NodeDir as NodeDir

NODE_COMMAND: tuple[str, ...] = (sys.executable, "-m", "starling.tools.cli", "node")
STOP_TIMEOUT_S = 20.0
_AUTH_ERRORS = {"NOAUTH", "WRONGPASS", "NOPERM"}
_SIGNAL_AGAIN_S = 1.0
_REPORT_EVERY_S = 5.0

_fork_server: ForkServer | None = None
_fork_server_lock = Lock()


def start(node_dir: NodeDir, options: Mapping[str, str], command: Sequence[str] = NODE_COMMAND) -> Process:
    """Starts a node in its directory and writes the pidfile. The node outlives us and ignores our Ctrl-C."""
    make_folder(node_dir.folder)
    args = [*command, *([str(node_dir.config)] if node_dir.config.exists() else [])]
    args += ["--port", str(node_dir.port), "--dir", str(node_dir.folder), "--cluster-enabled", "yes"]
    for name, value in options.items():
        args += _arguments(name, value)
    with signals_deferred():  # An interrupt must not come between starting a node and writing its pidfile.
        if _can_fork(command):
            process: Process = _get_fork_server().start(args, node_dir)
        else:
            process = start_detached(args, node_dir.folder, node_dir.log)
        node_dir.pidfile.write_text(f"{process.pid}\n")
    return process


def _arguments(name: str, value: str) -> list[str]:
    """Returns the command line arguments for a directive.

    A value is passed whole, such as a path or a password with spaces. It is split as in a config file only if
    the directive takes several values, as `save` does.
    """
    if value == "-":
        return [f'--{name} "-"']  # As the last argument, a dash would make the node read stdin.
    option = BY_NAME.get(name.lower())
    if option is not None and (not option.several or (isinstance(option, Lines) and option.args_max == 1)):
        return [f"--{name}", value]
    args = split_args(os.fsencode(value))
    if not args or (name.lower() == "rename-command" and len(args) == 1):
        return [f"--{name}", *value.split(" ")]
    return [f"--{name}", *map(os.fsdecode, args)]


def _can_fork(command: Sequence[str]) -> bool:
    return CAN_FORK and tuple(command) == NODE_COMMAND


def start_detached(
    args: Sequence[str], folder: Path | str, log: Path, variables: Mapping[str, str] | None = None
) -> subprocess.Popen[bytes]:
    """Runs a command that ignores our Ctrl-C and appends its output to `log`."""
    with open(log, "ab", opener=lambda path, flags: os.open(path, flags, 0o640)) as output:
        return subprocess.Popen(
            args,
            cwd=folder,
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env={**environment(), **(variables or {})},
            start_new_session=True,
        )


def prepare(command: Sequence[str] = NODE_COMMAND) -> None:
    """Starts the fork server, the helper process from which nodes are forked, so that a later start() is
    faster.
    """
    if _can_fork(command):
        _get_fork_server()


def _get_fork_server() -> ForkServer:
    """Returns the helper process from which nodes are forked, starting it on first use or if it was
    killed.
    """
    global _fork_server
    with _fork_server_lock:
        if _fork_server is None or _fork_server.has_ended():
            _fork_server = ForkServer(environment())
        return _fork_server


def _forget_fork_server() -> None:
    """Makes a forked child, such as a multiprocessing worker, start a fork server of its own."""
    global _fork_server, _fork_server_lock
    _fork_server, _fork_server_lock = None, Lock()


os.register_at_fork(after_in_child=_forget_fork_server)


def environment() -> dict[str, str]:
    """Returns an environment in which a child process imports this copy of Starling.

    Passwords that the user has exported for other nodes are left out, since they would lock us out.
    """
    inherited = {name: value for name, value in os.environ.items() if name not in VARIABLES.values()}
    root = str(Path(starling.__file__).parents[1])
    return inherited | {"PYTHONPATH": os.pathsep.join(filter(None, (root, os.environ.get("PYTHONPATH"))))}


def wait_until_serving(
    client: Client,
    node_dir: NodeDir,
    has_ended: Callable[[], bool],
    *,
    timeout_s: float = 30.0,
    advice: str = "",
    report: Callable[[str], None] | None = None,
) -> None:
    """Waits until a node answers PING, which it does once it has loaded its data.

    Raises AdminError if the node exits, and quotes the end of the node's log. Also raises AdminError if the
    node rejects our credentials, and appends `advice` to that message.
    """

    def missing() -> str:
        if has_ended():
            raise AdminError(f"the node at port {node_dir.port} did not start: {last_lines(node_dir.log)}")
        try:
            client.call("PING")
        except LoadingError:
            raise
        except ServerError as error:
            if error.code in _AUTH_ERRORS:
                raise AdminError(f"{error} {advice}".rstrip()) from error
            return str(error)
        except UnreachableError as error:
            return str(error)
        return ""

    wait_until(f"the node at port {node_dir.port} to answer", missing, timeout_s, report)


def last_lines(log: Path) -> str:
    """Returns the last two non-empty lines of a node's log, to show why it did not start. It takes two
    because a configuration error spans two lines.
    """
    try:
        lines = [line.strip() for line in log.read_text(errors="replace").splitlines() if line.strip()]
    except OSError:
        lines = []
    return " ".join(lines[-2:]) or f"nothing in {log}"


def stop(
    node_dirs: Sequence[NodeDir],
    timeout_s: float = STOP_TIMEOUT_S,
    report: Callable[[str], None] | None = None,
) -> list[NodeDir]:
    """Sends SIGTERM to all the nodes, waits for them to exit, and returns those that were running.

    Time in which a node saves its data does not count toward the timeout. A node is never killed, since that
    could lose data: if some do not exit in time, AdminError names them after the others have stopped.
    """
    running = {node_dir: pid for node_dir in node_dirs if (pid := node_dir.pid()) is not None}
    left, written = dict(running), dict.fromkeys(running, 0)
    signal_at_s = now_s = time.monotonic()
    deadline_s, report_at_s = now_s + timeout_s, now_s + _REPORT_EVERY_S
    while left and now_s <= deadline_s:
        if now_s >= signal_at_s:
            # Repeat the signal, because a node refuses to exit while it writes its first AOF.
            # Signal all nodes before the slower checks, or primaries would have time to fail over.
            for pid in left.values():
                _terminate(pid)
            for node_dir, pid in left.items():
                size = _temporary_bytes(node_dir)
                if size > written[node_dir] or _has_child(pid):
                    written[node_dir], deadline_s = max(size, written[node_dir]), now_s + timeout_s
            signal_at_s = now_s + _SIGNAL_AGAIN_S
        if report is not None and now_s >= report_at_s:
            report(f"waiting for nodes to save their data: {', '.join(str(each.port) for each in left)}")
            report_at_s = now_s + _REPORT_EVERY_S
        time.sleep(0.02)
        for node_dir, pid in list(left.items()):
            if node_dir.pid() != pid:
                _reap(pid)
                node_dir.pidfile.unlink(missing_ok=True)
                del left[node_dir]
        now_s = time.monotonic()
    if left:
        raise AdminError("; ".join(_refusal(node_dir, pid) for node_dir, pid in left.items()))
    return list(running)


def _terminate(pid: int) -> None:
    with suppress(ProcessLookupError):
        os.kill(pid, signal.SIGTERM)
        os.kill(pid, signal.SIGCONT)  # A paused node handles the signal only once it runs again.


def _temporary_bytes(node_dir: NodeDir) -> int:
    """Returns the size of the RDB file that a node is writing."""
    try:
        return sum(path.stat().st_size for path in node_dir.folder.glob("temp-*.rdb"))
    except OSError:
        return 0


def _has_child(pid: int) -> bool:
    """Whether a node has forked to write an AOF or a snapshot."""
    try:
        return any(child.status() != psutil.STATUS_ZOMBIE for child in psutil.Process(pid).children())
    except psutil.Error:
        return False


def _refusal(node_dir: NodeDir, pid: int) -> str:
    return f"the node at port {node_dir.port} (pid {pid}) does not stop, see {node_dir.log}"


def _reap(pid: int) -> None:
    """Reaps the process if it is our child, which would otherwise remain a zombie."""
    with suppress(ChildProcessError):
        os.waitpid(pid, os.WNOHANG)
