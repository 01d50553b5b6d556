"""Gives up a paused shard of real processes, and gets its keys back by the commands in the node's log."""

import re
import shlex
import subprocess

import pytest

from starling.protocol.keyslot import key_slot
from starling.tools.testing.cluster import Cluster
from starling.tools.testing.options import Options
from tests.support.process import CLI
from tests.support.waiting import until

SLOTS = range(5361, 5461)
"""What is left of the first shard. A whole one would take `fix` a minute on a busy machine."""
KEYS = [key for key in (b"key%d" % number for number in range(20_000)) if key_slot(key) in SLOTS]


def starling(*args):
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.run([*CLI, *args], text=True, timeout=120, check=False, **pipes)


def advised(folder, subcommand):
    """Waits for a node to log such a command, and returns its arguments."""

    def commands():
        logs = "".join(path.read_text() for path in folder.rglob("*.log"))
        return re.findall(rf"`starling ({subcommand} [^`]*)`", logs)

    until(f"advice to run {subcommand}", commands)
    return shlex.split(commands()[0])


@pytest.mark.slow
@pytest.mark.parametrize("write_acks", ["auto", 0])
@pytest.mark.ci_cases(1)
def test_the_keys_of_a_given_up_shard_can_be_restored(tmp_path, write_acks):
    options = Options(replicas=1, write_acks=write_acks, directives={"appendonly": "yes"})
    with Cluster(tmp_path, options) as cluster:
        primary = cluster.primary_of(KEYS[0])
        shard = cluster.shard_of(primary)
        entry = next(node for node in cluster.primaries() if node not in shard)
        where = f"127.0.0.1:{entry.port}"
        cluster.move_slots(SLOTS.start, primary, entry, "atomic")
        primary.admin.call_all([("SET", key, key) for key in KEYS])
        for node in shard:
            node.pause()
        asked = starling("fix", where, "--with-unreachable-primaries")
        assert (asked.returncode, "Their number is unknown" in asked.stdout) == (1, True), asked.stdout
        done = starling("fix", where, "--with-unreachable-primaries", "--yes")
        assert "All 16384 slots covered" in done.stdout
        for node in shard:
            node.resume()
        done = starling(*advised(tmp_path, "fix" if write_acks else "restore"), "--yes")
        assert done.returncode == 0, done.stdout
        with cluster.client(entry) as client:
            assert [*map(client.get, KEYS)] == KEYS
        until("a healthy cluster", lambda: starling("check", where).returncode == 0)
