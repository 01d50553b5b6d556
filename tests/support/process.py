"""Runs a node as a real process, for testing startup, signals, logs and exit codes."""

from __future__ import annotations

import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from starling.hot_path import FORM, VARIABLE
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND
from tests.support import connecting

ROOT = Path(__file__).parents[2]
PROGRAM = "import sys; from starling.cluster.node.process import main; sys.exit(main(sys.argv[1:]))"
CLI = NODE_COMMAND[:-1]
"""The command line of `starling`."""


def output_of(*command: str | Path, code: int | None = 0, timeout_s: float = 280, **options: Any) -> str:
    """Runs a program, asserts its exit code unless `code` is None, and returns its standard output."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout_s, **options)
    assert code in (None, done.returncode), f"{command}: {done.stdout[-4000:]}{done.stderr[-4000:]}"
    return done.stdout


class Process:
    """A node process whose output is collected in `lines` by a background thread."""

    def __init__(self, folder, arguments, stdin="", environment=None, command=None) -> None:
        folder.mkdir(exist_ok=True)
        variables = {"PYTHONPATH": str(ROOT), "PATH": "/usr/bin:/bin", "TZ": "UTC", VARIABLE: FORM}
        self.process = subprocess.Popen(
            [*(command or (sys.executable, "-c", PROGRAM)), *arguments],
            cwd=folder,
            env=variables | (environment or {}),
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        assert self.process.stdin is not None
        self.process.stdin.write(stdin)
        self.process.stdin.close()
        self.lines: list[str] = []
        self._grown = threading.Condition()
        self._reader = threading.Thread(target=self._read)
        self._reader.start()

    def _read(self) -> None:
        assert self.process.stdout is not None
        for line in self.process.stdout:
            with self._grown:
                self.lines.append(line.rstrip("\n"))
                self._grown.notify_all()
        with self._grown:
            self._grown.notify_all()

    def wait_for(self, text: str, timeout_s: float = 20) -> str:
        """Waits for a log line that contains `text`, and returns the first one."""

        def found() -> list[str]:
            return [line for line in self.lines if text in line]

        with self._grown:
            assert self._grown.wait_for(lambda: bool(found()) or self.process.poll() is not None, timeout_s)
        assert found(), self.lines
        return found()[0]

    def end(self) -> tuple[int, str]:
        """Waits for the process to exit, and returns its exit code and all its output."""
        code = self.process.wait(timeout=20)
        self._reader.join()
        self.process.stdout.close()
        return code, "\n".join(self.lines)

    def kill(self) -> None:
        self.process.kill()
        self.end()


Start = Callable[..., Process]


def ready(start: Start, *arguments: str, **options: Any) -> tuple[Process, redis.Redis]:
    """Starts a node, waits until it accepts connections, and returns it with a client."""
    port = free_port()
    process = start(*connecting.server_args(port), "--bind", "127.0.0.1", *arguments, **options)
    process.wait_for("Ready to accept connections")
    return process, client_of(port)


def client_of(port: int) -> redis.Redis:
    """Returns a redis-py client that raises on a closed connection instead of retrying."""
    tls = connecting.for_redis_py(connecting.certificates())
    return redis.Redis(port=port, decode_responses=True, retry=Retry(NoBackoff(), 0), **tls)
