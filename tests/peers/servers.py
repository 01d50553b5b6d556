"""Runs Starling and the newer Redis and Valkey releases for the tests of data exchange between them."""

from __future__ import annotations

import shutil
from collections.abc import Callable
from pathlib import Path

from tests.support.peers import peer_program
from tests.support.server_process import ServerProcess
from tests.support.waiting import until

STARLING = "starling"
REDIS_7_0 = "redis-server"


class Server(ServerProcess):
    """A Starling node, or the peer that `kind` names."""

    data: Path | None = None
    """The folder of the data files, if it is not `folder`."""

    def start(self, *more: str) -> None:
        if self.kind not in (STARLING, REDIS_7_0):
            self.command = (peer_program(self.kind),)
        super().start("--enable-debug-command", "yes", *more)

    def run(self, *commands: str) -> bytes:
        """Sends commands whose arguments are separated by spaces, and returns the last reply."""
        replies = [self.do(*command.split()) for command in commands]
        assert not any(reply.startswith(b"-") for reply in replies), list(zip(commands, replies, strict=True))
        return replies[-1]

    def reset(self) -> None:
        """Makes the server an empty primary."""
        self.run("REPLICAOF NO ONE", "SELECT 0", "FLUSHALL", "FUNCTION FLUSH", "CONFIG RESETSTAT")

    def replicate(self, primary: Server) -> None:
        """Becomes a replica and waits until the data has arrived."""
        self.run(f"REPLICAOF 127.0.0.1 {primary.port}")
        self.catch_up(primary)
        primary.wait_for_bgsave()

    def catch_up(self, primary: Server) -> None:
        """Waits until this replica has applied all that `primary` has propagated."""
        until("the link", lambda: self.info("replication", "master_link_status") == "up")
        offset = int(primary.info("replication", "master_repl_offset"))
        until("the stream", lambda: int(self.info("replication", "master_repl_offset")) >= offset)

    def load(self, other: Server) -> None:
        """Replaces the data with that of another server's RDB file."""
        shutil.copy(other.files / "dump.rdb", self.files)
        self.run("DEBUG RELOAD NOSAVE")

    def rewrite_aof(self) -> None:
        """Turns the AOF on or rewrites it, and waits until that is done."""
        self.run(
            "BGREWRITEAOF" if self.info("persistence", "aof_enabled") == "1" else "CONFIG SET appendonly yes"
        )
        busy = ("aof_rewrite_in_progress", "aof_rewrite_scheduled")
        until("the rewrite", lambda: all(self.info("persistence", name) == "0" for name in busy))

    @property
    def files(self) -> Path:
        """The folder that holds the RDB file and the AOF."""
        return self.data or self.folder


Launch = Callable[..., Server]
"""Starts a server of a kind with more arguments. `files` is a folder whose data files it starts with."""
