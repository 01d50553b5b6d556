"""Moves data between Starling and each newer Redis or Valkey release as RDB files and AOFs."""

from __future__ import annotations

import pytest

from starling.tools.check_files.aof import Checker
from starling.tools.check_files.rdb import check_rdb
from starling.tools.lib.local.ports import free_port
from tests.peers.content import assert_equal, content
from tests.peers.formats import FORMATS
from tests.peers.workloads import fill
from tests.support.peers import peer_program
from tests.support.process import output_of
from tests.support.server_process import STARLING, Launch, ServerProcess

pytestmark = pytest.mark.parity


def test_an_rdb_file_arrives_and_goes_back(kind: str, launch: Launch) -> None:
    peer = launch(kind, "--maxmemory-policy", "allkeys-lfu" if "7" in kind else "allkeys-lru")
    fill(peer, kind)
    peer.ok("SAVE")
    assert check_rdb(peer.folder / "dump.rdb", 0, lambda _: None).error is None
    ours = launch(STARLING, files=peer.folder)
    assert_equal(peer, ours)
    ours.ok("DEBUG", "RELOAD")  # The origin of the data must survive a restart.
    ours.ok("SAVE")
    assert_equal(peer, launch(kind, "--sanitize-dump-payload", "yes", files=ours.folder))


def test_an_aof_arrives_and_goes_back(kind: str, launch: Launch) -> None:
    aof = ("--appendonly", "yes", "--aof-timestamp-enabled", "yes")
    peer = launch(kind, *aof, "--appendfsync", "always")
    fill(peer, kind)
    ours = launch(STARLING, *aof, files=peer.folder)
    assert_equal(peer, ours, counters=False)
    for preamble in ("no", "yes"):
        peer.run(f"CONFIG SET aof-use-rdb-preamble {preamble}")
        peer.rewrite_aof()
        peer.run("RPUSH list later")
        Checker(lambda _: None, lambda _: False, 0, False, None).check(peer.folder / "appendonlydir")
        assert "Failed to apply" not in ours.log
        ours = launch(STARLING, *aof, "--appendfsync", "always", files=peer.folder)
        # Redis leaves out the pending entries whose stream entries were deleted, as Starling does on XCLAIM.
        assert content(ours) == content(launch(kind, *aof, files=peer.folder))
    ours.rewrite_aof()
    ours.run("RPUSH list back")
    assert_equal(ours, launch(kind, *aof, files=ours.folder))


def test_rdb_format_saves_data_that_was_created_in_starling(kind: str, launch: Launch) -> None:
    aof = ("--appendonly", "yes", "--appendfsync", "always", "--aof-use-rdb-preamble", "no")
    ours = launch(STARLING, "--rdb-format", FORMATS[kind], *aof)
    fill(ours, kind)
    ours.ok("SAVE")
    assert_equal(ours, launch(kind, files=ours.folder))
    assert_equal(ours, launch(kind, *aof, files=ours.folder), counters=False)
    ours.rewrite_aof()
    assert_equal(ours, launch(kind, *aof, files=ours.folder))


def test_the_default_file_loads_everywhere_and_keeps_producers_for_starling(launch: Launch) -> None:
    ours = launch(STARLING)
    added = ours.run("XADD s IDMP p m * f v")
    ours.ok("SAVE")
    assert (ours.folder / "dump.rdb").read_bytes().startswith(b"REDIS0010")
    for kind in FORMATS:
        output_of(peer_program(kind, "check-rdb"), ours.folder / "dump.rdb")
    ours.ok("DEBUG", "RELOAD")
    assert ours.run("XADD s IDMP p m * f v") == added


def test_a_file_from_cluster_mode_loads(kind: str, launch: Launch, ours: ServerProcess) -> None:
    # The keys come from a file, because a new cluster refuses writes for two seconds.
    standalone = launch(kind)
    standalone.run("SET a 1", "SET b 2 EX 5000", "SAVE")
    peer = launch(
        kind, "--cluster-enabled", "yes", "--cluster-port", str(free_port()), files=standalone.folder
    )
    peer.run("SAVE")
    ours.load(peer)
    assert ours.run("MGET a b") == b"*2\r\n$1\r\n1\r\n$1\r\n2\r\n"
