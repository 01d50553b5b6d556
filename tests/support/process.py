"""Runs a node as a real process, for testing startup, signals, logs and exit codes."""

from __future__ import annotations

import atexit
import signal
import subprocess
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any
from uuid import uuid4

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.hot_path import FORM, VARIABLE
from starling.tools.lib.local import processes
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from starling.tools.testing.workspace import Workspace
from tests.support import connecting
from tests.support.durability import like_redis
from tests.support.forking import fork_node
from tests.support.waiting import until

ROOT = Path(__file__).parents[2]
PROGRAM = "import sys; from starling.cluster.node.process import main; sys.exit(main(sys.argv[1:]))"
CLI = NODE_COMMAND[:-1]
"""The command line of `starling`."""
_ENVIRONMENT = {"PYTHONPATH": str(ROOT), "PATH": "/usr/bin:/bin", "TZ": "UTC", VARIABLE: FORM}


def output_of(*command: str | Path, code: int | None = 0, timeout_s: float = 280, **options: Any) -> str:
    """Runs a program, asserts its exit code unless `code` is None, and returns its standard output."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout_s, **options)
    assert code in (None, done.returncode), f"{command}: {done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


@cache
def _logs() -> Path:
    """Returns the folder for the output of nodes. If pytest is killed, its janitor kills those nodes."""
    workspace = Workspace(None, "*.log")
    workspace.open()
    atexit.register(workspace.close)
    return workspace.path


class Process:
    """A node process. It comes from a fork server, unless it has its own stdin, environment or command."""

    def __init__(self, folder, arguments, stdin="", environment=None, command=None) -> None:
        folder.mkdir(exist_ok=True)
        # Tests list the node's folder and make it read-only, so the output goes elsewhere.
        self._output = _logs() / f"{uuid4()}.log"
        self._output.touch()
        if processes.CAN_FORK and not (stdin or environment or command):
            self.process = fork_node([*NODE_COMMAND, *arguments], folder, self._output, _ENVIRONMENT)
            return
        with self._output.open("ab") as output:
            self.process = subprocess.Popen(
                [*(command or NODE_COMMAND), *arguments],
                cwd=folder,
                env=_ENVIRONMENT | (environment or {}),
                stdin=subprocess.PIPE,
                stdout=output,
                stderr=output,
                text=True,
            )
        with self.process.stdin as pipe:
            pipe.write(stdin)

    @property
    def lines(self) -> list[str]:
        """What the process has written to stdout and stderr."""
        return self._output.read_text(errors="replace").splitlines()

    def wait_for(self, text: str, timeout_s: float = 60) -> str:
        """Waits for a log line that contains `text`, and returns the first one."""

        def found() -> list[str]:
            return [line for line in self.lines if text in line]

        until(f"the log to say {text!r}", lambda: found() or self.process.poll() is not None, timeout_s)
        assert found(), self.lines
        return found()[0]

    def end(self) -> tuple[int, str]:
        """Waits for the process to exit, and returns its exit code and all its output."""
        until("the process to exit", lambda: self.process.poll() is not None)
        return self.process.returncode, "\n".join(self.lines)

    def terminate(self) -> None:
        self.process.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()


Start = Callable[..., Process]


def ready(
    start: Start, *arguments: str, real_defaults: bool = False, **options: Any
) -> tuple[Process, redis.Redis]:
    """Starts a node, waits until it accepts connections, and returns it with a client."""
    port = free_port()
    durability = {} if real_defaults else like_redis(options.get("command") or ())
    flags = [arg for name, value in durability.items() for arg in (f"--{name}", value)]
    process = start(*connecting.server_args(port), "--bind", "127.0.0.1", *flags, *arguments, **options)
    process.wait_for("Ready to accept connections")
    return process, client_of(port)


def client_of(port: int) -> redis.Redis:
    """Returns a redis-py client that raises on a closed connection instead of retrying."""
    tls = connecting.for_redis_py(connecting.certificates())
    return redis.Redis(port=port, decode_responses=True, retry=Retry(NoBackoff(), 0), **tls)
