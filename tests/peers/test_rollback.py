"""Rolls back the AOFs of nodes that replicate, with the check-aof of Starling and of Redis."""

import subprocess
import time

import pytest

from starling.tools.lib.local.processes import NODE_COMMAND
from tests.support.peers import peer_program
from tests.support.server_process import STARLING
from tests.support.waiting import until

pytestmark = pytest.mark.parity

AOF = ("--appendonly", "yes", "--aof-timestamp-enabled", "yes", "--appendfsync", "always")


def roll_back(tool, server, unix_s):
    """Returns whether the tool has succeeded."""
    manifest = server.folder / "appendonlydir/appendonly.aof.manifest"
    return not subprocess.run([*tool, "--truncate-to-timestamp", str(unix_s), manifest]).returncode


def test_only_a_time_since_the_last_rewrite_is_accepted(launch, oracle):
    tools = [
        (*NODE_COMMAND[:-1], "check-aof"),
        ("redis-check-aof",),
        (peer_program("redis-8.8", "check-aof"),),
    ]
    too_early_s = int(time.time()) - 1
    servers = [launch(STARLING, *AOF, "--repl-diskless-sync-delay", "0") for _ in range(2)]
    primary, replica = servers
    replica.replicate(primary)
    replica.wait_for("persistence", "aof_rewrite_in_progress", "0")
    primary.rewrite_aof()
    primary.run(*["SET key good", "WAIT 1 0"] * 10)  # The last ones get short trailers.
    replica.catch_up(primary)
    good_s = int(time.time())
    until("the next second", lambda: time.time() > good_s + 1)
    primary.ok("FLUSHALL")
    replica.catch_up(primary)
    for server, last_tool in ((replica, tools[0]), (primary, tools[-1])):
        server.shutdown()
        assert [tool for tool in tools if roll_back(tool, server, too_early_s)] == []
        assert roll_back(last_tool, server, good_s)
        server.start()
        assert server.do("GET", "key") == b"$4\r\ngood\r\n"
