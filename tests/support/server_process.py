"""Runs Starling, Redis or Valkey with the same arguments, so that one test can check each."""

from __future__ import annotations

import shutil
import signal
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from typing import Self

from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND, NodeDir, start
from tests.support.durability import like_redis
from tests.support.oracle import Connection, real_server
from tests.support.peers import peer_program
from tests.support.waiting import until

SERVER_TIMEOUT_S = 30.0
KINDS = STARLING, REDIS_7_0 = "starling", "redis-server"
_DEFAULTS = {"cluster-enabled": "no", "save": "", "bind": HOST, "enable-debug-command": "yes"}
# Start full syncs at once, and avoid PINGs that would advance the offset while a test compares offsets.
_DEFAULTS |= {"repl-diskless-sync-delay": "0", "repl-ping-replica-period": "3600"}


def command_of(kind: str) -> Sequence[str]:
    """Returns the command of one of KINDS or of a peer. Skips the test if that is not installed."""
    return NODE_COMMAND if kind == STARLING else [real_server() if kind == REDIS_7_0 else peer_program(kind)]


def _stated(config: str) -> set[str]:
    return {line.partition(" ")[0] for line in config.splitlines()}


class ServerProcess:
    """A server that gives raw replies, and can restart with other arguments or another `command`.

    `config` is the text of its config file, and `files` a folder with the data that it starts with.
    """

    def __init__(
        self, kind, folder, *args, config=None, files=None, command=None, wait=True, real_defaults=False
    ) -> None:
        self.kind, self.folder, self.port = kind, folder, free_port()
        self.address = f"{HOST}:{self.port}"
        self.command = command or command_of(kind)
        self._args, self._dir, self._connections = args, NodeDir(folder, self.port), ExitStack()
        self.config = self._dir.config
        self._has_real_defaults = real_defaults
        stated = _stated(config or "") | ({"save"} if real_defaults else set())
        self._defaults = {name: value for name, value in _DEFAULTS.items() if name not in stated}
        if files:
            shutil.copytree(files, folder, ignore=shutil.ignore_patterns("node.*", "*.conf*", "*.tmp"))
        folder.mkdir(exist_ok=True)
        self._dir.log.touch()
        if config is not None:
            self.config.write_text(config)
        self.start(wait=wait)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.kill()

    def start(self, *more: str, wait: bool = True) -> None:
        """Starts or restarts the server with the files in its folder, and waits until it has loaded them."""
        given: dict[str, list[str]] = {}
        for arg in (*self._args, *more):
            if arg.startswith("--"):
                values = given[arg[2:]] = []
            else:
                values.append(arg)
        options = self._defaults | self._durability() | {name: " ".join(given[name]) for name in given}
        self.process = start(self._dir, options, self.command)
        if wait:
            self.client = self.connect()
            until("the load", lambda: not self.do("PING").startswith(b"-LOADING"))

    def _durability(self) -> dict[str, str]:
        """A flag would override the config file, which CONFIG REWRITE may have changed meanwhile."""
        stated = _stated(self.config.read_text(errors="replace") if self.config.exists() else "")
        wanted = {} if self._has_real_defaults else like_redis(self.command)
        return {name: value for name, value in wanted.items() if name not in stated}

    def connect(self, protocol: int = 2) -> Connection:
        """Returns a new connection as soon as the server listens. kill() closes it."""

        def attempt() -> Connection:
            assert self.process.poll() is None, self.log
            return Connection(self.port, protocol, SERVER_TIMEOUT_S)

        return self._connections.enter_context(closing(until("a connection", attempt, despite=OSError)))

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
        return self._dir.log.read_text(errors="replace")

    def wait_for_log(self, text: str) -> None:
        until(f"the log to say {text!r}", lambda: text in self.log or self.process.poll() is not None)
        assert text in self.log, self.log

    def wait_for(self, section: str, name: str, value: str) -> None:
        """Waits until an INFO field has this value."""
        until(f"{name}:{value} on {self.kind}", lambda: self.info(section, name) == value)

    def wait_for_bgsave(self) -> None:
        """Waits until SAVE is accepted. A primary may reap the child of a full sync after the link is up."""
        self.wait_for("persistence", "rdb_bgsave_in_progress", "0")

    def save(self) -> None:
        """Sends SAVE, even just after a full sync."""
        self.wait_for_bgsave()
        self.ok("SAVE")

    def run(self, *commands: str) -> bytes:
        """Sends commands whose arguments are separated by spaces, and returns the last reply."""
        replies = [self.do(*command.split()) for command in commands]
        assert not any(reply.startswith(b"-") for reply in replies), list(zip(commands, replies, strict=True))
        return replies[-1]

    def reset(self) -> None:
        """Makes the server an empty primary."""
        self.run("REPLICAOF NO ONE", "SELECT 0", "FLUSHALL", "FUNCTION FLUSH", "CONFIG RESETSTAT")

    def replicate(self, primary: Self) -> None:
        """Becomes a replica and waits until the data has arrived."""
        self.run(f"REPLICAOF 127.0.0.1 {primary.port}")
        self.catch_up(primary)
        primary.wait_for_bgsave()

    def catch_up(self, primary: Self) -> None:
        """Waits until this replica has applied all that `primary` has propagated."""
        self.wait_for("replication", "master_link_status", "up")
        offset = int(primary.info("replication", "master_repl_offset"))
        until("the stream", lambda: int(self.info("replication", "master_repl_offset")) >= offset)

    def load(self, other: Self) -> None:
        """Replaces the data with that of another server's RDB file."""
        shutil.copy(other.folder / "dump.rdb", self.folder)
        self.run("DEBUG RELOAD NOSAVE")

    def rewrite_aof(self) -> None:
        """Turns the AOF on or rewrites it, and waits until that is done."""
        self.run(
            "BGREWRITEAOF" if self.info("persistence", "aof_enabled") == "1" else "CONFIG SET appendonly yes"
        )
        busy = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
        until("the rewrite", lambda: all(self.info("persistence", name) == "0" for name in busy))

    def exit_code(self) -> int:
        until("the server to exit", lambda: self.process.poll() is not None)
        return self.process.wait()

    def shutdown(self) -> None:
        """Stops the server with SHUTDOWN SAVE and asserts a clean exit."""
        self.client._socket.sendall(b"SHUTDOWN SAVE\r\n")
        assert self.exit_code() == 0

    def kill(self) -> None:
        """Kills the server, whatever state it is in."""
        self._connections.close()
        self.process.send_signal(signal.SIGKILL)
        self.process.wait()


Launch = Callable[..., ServerProcess]
