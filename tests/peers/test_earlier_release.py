"""Exchanges data with earlier Starling releases, which report Redis 7.0 and take this one for Redis 7.4."""

from __future__ import annotations

import subprocess
from pathlib import Path

import pytest

from starling.tools.cli import main
from tests.peers.content import PRODUCER_DEFAULTS, assert_equal, content
from tests.peers.workloads import EVERY_TYPE, FIELD_EXPIRY, STREAM_STATE
from tests.support.extremes import LOWERED
from tests.support.releases import node_command
from tests.support.server_process import REDIS_7_0, STARLING, Launch

pytestmark = pytest.mark.parity


SCORES = "ZADD scores 19.99 a 12345.1234567 b 1e-7 c 1e23 d 5e18 e 5e-324 f"


@pytest.mark.parametrize("commit", ["41037ec", "e662a7c9"])
def test_data_moves_to_and_from_an_earlier_release(launch: Launch, tmp_path: Path, commit: str) -> None:
    ours, old = launch(STARLING), launch(STARLING, command=node_command(commit))
    old.run(*EVERY_TYPE, "PERSIST number", SCORES, *FIELD_EXPIRY, *STREAM_STATE, "SAVE")
    retry = "XADD idempotent IDMPAUTO other * f v g w f v"
    added, expected = old.run(retry), content(old)
    loaded = launch(STARLING, files=old.folder)
    assert (content(loaded), loaded.run(retry)) == (expected, added)

    for primary, replica in ((old, ours), (ours, old)):
        primary.run("REPLICAOF NO ONE")
        replica.reset()
        replica.replicate(primary)
        primary.run(f"XADD idempotent IDMP {primary.port} m * f v", "XNACK released group FAIL IDS 1 2-1")
        replica.catch_up(primary)
        assert_equal(primary, replica)

    old.reset()
    expected = content(ours)
    ours.run("SAVE")
    old.load(ours)
    kept = content(ours)
    if commit == "41037ec":  # See "Downgrading to 0.x" in docs/reference/upgrading.md.
        (_, _, producers, _), _ = kept[0, b"idempotent"]
        producers.update(PRODUCER_DEFAULTS)
    assert content(old) == kept

    old.reset()
    keys = [key[1] for key in expected if key != "functions"]
    for source, target in ((ours, old), (old, ours)):
        source.ok("MIGRATE", "127.0.0.1", target.port, "", 0, 30_000, "KEYS", *keys)
        assert content(target) == expected

    for source, target in ((ours, old), (old, ours)):
        target.reset()
        backup = str(tmp_path / f"backup-{source.port}")
        assert main(["backup", f"127.0.0.1:{source.port}", backup]) == 0
        assert main(["restore", f"127.0.0.1:{target.port}", backup, "--yes"]) == 0
        assert content(target) == kept


def test_the_restore_of_release_e662a7c9_reaches_older_replicas(launch: Launch, tmp_path: Path) -> None:
    """That tool sends Redis 7.4's format to this release, and neither of these replicas reads it."""
    source, ours = launch(STARLING, command=node_command("e662a7c9")), launch(STARLING)
    replicas = [launch(STARLING, command=node_command("41037ec")), launch(REDIS_7_0)]
    for replica in replicas:
        replica.replicate(ours)
    source.run(*EVERY_TYPE, SCORES)

    def run_old_tool(*args: str) -> None:
        subprocess.run([*source.command[:-1], *args], cwd=tmp_path, check=True, capture_output=True)

    run_old_tool("backup", f"127.0.0.1:{source.port}", "first")
    run_old_tool("restore", f"127.0.0.1:{ours.port}", "first", "--yes")
    for replica in replicas:
        replica.catch_up(ours)
        assert_equal(source, replica)
    assert ours.info("stats", "sync_full") == "2"

    replicas.pop().reset()
    ours.wait_for("replication", "connected_slaves", "1")
    ours.run(*FIELD_EXPIRY, *STREAM_STATE)
    expected = content(ours)
    run_old_tool("backup", f"127.0.0.1:{ours.port}", "second")
    for target in (source, ours):
        target.run("FLUSHALL")
        run_old_tool("restore", f"127.0.0.1:{target.port}", "second", "--yes")
        assert content(target) == expected


def test_a_stream_whose_nodes_overlap_in_release_e662a7c9_opens_whole(launch: Launch) -> None:
    aof = ("--appendonly", "yes", "--aof-use-rdb-preamble", "no")
    old = launch(STARLING, "--stream-node-max-entries", "3", *aof, command=node_command("e662a7c9"))
    old.run(*LOWERED, "SAVE")
    old.rewrite_aof()
    for ours in (launch(STARLING, files=old.folder), launch(STARLING, *aof, files=old.folder)):
        entries = ours.client.call("XRANGE", "k", "-", "+").children
        assert [entry.children[0].text for entry in entries] == [b"2-0", b"5-0", b"6-0"]
