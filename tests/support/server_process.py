"""Runs Starling or redis-server with the same arguments, so that one test can check both."""

from __future__ import annotations

import subprocess
from pathlib import Path

from starling.tools.admin.common.waiting import wait_until
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND
from tests.conftest import real_server
from tests.support.oracle import Connection
from tests.support.waiting import until

SERVER_TIMEOUT_S = 30.0


class ServerProcess:
    """A Starling or redis-server process with its own directory. Automatic RDB saves are off by default."""

    def __init__(self, kind: str, folder: Path, *args: str, config: str | None = None) -> None:
        """`kind` is "starling" or "redis-server". `config` is the text of an optional config file."""
        redis_server = real_server()
        self.kind = kind
        self.command = NODE_COMMAND if kind == "starling" else (redis_server,)
        self.folder = folder
        self.port = free_port()
        self._args = args
        folder.mkdir()
        self.config = folder / "redis.conf"
        if config is not None:
            self.config.write_text(config)
        self.start()

    def start(self, *more: str) -> None:
        """Starts or restarts the server with the files in its directory, and waits until it has loaded
        them.
        """
        base_args = [str(self.config)] if self.config.exists() else []
        base_args += [
            "--port",
            str(self.port),
            "--dir",
            str(self.folder),
            "--save",
            "",
            "--bind",
            "127.0.0.1",
        ]
        # Start full syncs at once, and avoid PINGs that would advance the offset while a test compares
        # offsets.
        base_args += ["--repl-diskless-sync-delay", "0", "--repl-ping-replica-period", "3600"]
        with (self.folder / "log").open("ab") as log:
            self.process = subprocess.Popen(
                [*self.command, *base_args, *self._args, *more], stdout=log, stderr=log
            )
        self.client: Connection
        wait_until("the server to answer", self._why_not_ready, SERVER_TIMEOUT_S)

    def _why_not_ready(self) -> str:
        assert self.process.poll() is None, self.log
        try:
            self.client = Connection(self.port, timeout_s=SERVER_TIMEOUT_S)
        except OSError as error:
            return str(error)
        if self.do("PING").startswith(b"-LOADING"):
            self.client.close()
            return "still loading"
        return ""

    def do(self, *argv: bytes | str | int) -> bytes:
        """Sends a command and returns the raw bytes of its reply."""
        return self.client.raw(*argv)

    def ok(self, *argv: bytes | str | int) -> None:
        """Sends a command and asserts that the reply is OK."""
        assert self.do(*argv) == b"+OK\r\n", argv

    def info(self, section: str, name: str) -> str:
        """Returns the value of an INFO field, or "" if the field is absent."""
        for line in self.do("INFO", section).decode().split("\r\n"):
            if line.startswith(f"{name}:"):
                return line.partition(":")[2]
        return ""

    @property
    def log(self) -> str:
        return (self.folder / "log").read_text(errors="replace")

    def wait_for_log(self, text: str) -> None:
        until(f"the log to say {text!r}", lambda: text in self.log)

    def wait_for_bgsave(self) -> None:
        """Waits until SAVE is accepted. A primary may reap the child of a full sync after the link is up."""
        until("the end of BGSAVE", lambda: self.info("persistence", "rdb_bgsave_in_progress") == "0")

    def shutdown(self) -> None:
        """Stops the server with SHUTDOWN SAVE and asserts a clean exit."""
        self.client._socket.sendall(b"SHUTDOWN SAVE\r\n")
        assert self.process.wait(SERVER_TIMEOUT_S) == 0
        self.client.close()

    def kill(self) -> None:
        """Kills the server, whatever state it is in."""
        self.client.close()
        self.process.kill()
        self.process.wait()
