"""Keeps the child process of a save or rewrite busy, and finds its pid."""

from __future__ import annotations

import re

from tests.support.server_process import ServerProcess

LARGE = {"starling": 5_000_000, "redis-server": 100_000_000}
"""For Starling and for redis-server, a string size in bytes that takes that server a noticeable time to
save.
"""


def fill(server: ServerProcess) -> None:
    """Writes enough data that a BGSAVE or BGREWRITEAOF child process is still running when the test
    interrupts it.
    """
    if server.kind == "starling":
        # The compiled build saves this data in milliseconds.
        server.do("CONFIG", "SET", "rdb-key-save-delay", 400_000)
    for number in range(4):
        server.do("SETRANGE", f"large{number}", LARGE[server.kind], "x")


def child(server: ServerProcess, message: str) -> int:
    """Returns the pid of the latest BGSAVE or BGREWRITEAOF child process, taken from the log line "<message>
    by pid N".
    """
    return int(re.findall(rf"{message} by pid (\d+)", server.log)[-1])
