"""Replicates between Starling and each newer Redis or Valkey release, in both directions."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from random import Random

import pytest

from tests.parity.drive import LATER, SOON, Family
from tests.parity.families import families
from tests.peers.content import assert_equal
from tests.peers.workloads import FIELD_EXPIRY, fill, newer_writes
from tests.support.server_process import STARLING, Launch, ServerProcess
from tests.support.waiting import until

pytestmark = pytest.mark.parity

RUNS = int(os.environ.get("STARLING_PEER_RUNS", "1"))
SKIPPED = (b"SUBSCRIBE", b"UNSUBSCRIBE", b"PSUBSCRIBE", b"PUNSUBSCRIBE", b"SSUBSCRIBE", b"SUNSUBSCRIBE")
RARE_WRITES = (
    "RPUSH l a b c",
    *(f"LSET l {index} {index}" for index in (2**32 + 1, 2**63 - 1, -(2**63))),
    *(f"XADD x {number} f v" for number in range(1, 4)),
    "XGROUP CREATE x g 0",
    "XREADGROUP GROUP g c STREAMS x >",
    "XDEL x 1",
    "XNACK x g FAIL IDS 1 1",
    "XTRIM x MAXLEN 1 DELREF",
)


def syncs(primary: ServerProcess) -> tuple[str, str]:
    return primary.info("stats", "sync_full"), primary.info("stats", "sync_partial_ok")


def test_data_arrives_by_replication_and_goes_back(kind: str, launch: Launch, ours: ServerProcess) -> None:
    peer, chained = launch(kind), launch(kind)
    fill(peer, kind)
    for diskless, load in (("yes", "disabled"), ("no", "swapdb")):
        ours.reset()
        peer.run(f"CONFIG SET repl-diskless-sync {diskless}", "CONFIG RESETSTAT")
        ours.run(f"CONFIG SET repl-diskless-load {load} repl-diskless-sync {diskless}")
        ours.replicate(peer)
        assert_equal(peer, ours)
    chained.replicate(ours)
    assert_equal(peer, chained)

    peer.run("CLIENT KILL TYPE replica", "FLUSHALL", "FUNCTION FLUSH")
    fill(peer, kind)
    ours.catch_up(peer)
    chained.catch_up(peer)
    assert syncs(peer) == ("1", "1")
    assert_equal(peer, ours, counters=False)
    assert_equal(peer, chained, counters=False)

    peer.run(f"FAILOVER TO 127.0.0.1 {ours.port}")
    until("the failover", lambda: ours.info("replication", "connected_slaves") == "2" == _online(ours))
    ours.run("FLUSHALL", "FUNCTION FLUSH")
    fill(ours, kind)
    peer.catch_up(ours)
    assert_equal(ours, peer, counters=False)
    assert ours.info("stats", "sync_full") == "1"
    assert "Failed to apply" not in ours.log
    assert "CRITICAL" not in peer.log


def _online(primary: ServerProcess) -> str:
    is_primary = primary.info("replication", "role") == "master"
    return str(is_primary * primary.do("INFO", "replication").count(b"state=online"))


def test_a_peer_that_needs_a_password_gets_data_created_in_starling(
    kind: str, launch: Launch, native: ServerProcess
) -> None:
    peer = launch(kind)
    fill(native, kind)
    peer.run("CONFIG SET requirepass secret")
    peer.replicate(native)
    peer.do("CONFIG", "SET", "requirepass", "")
    assert_equal(native, peer)


def _sent(script: Iterable[Sequence[bytes]]) -> Iterator[Sequence[bytes]]:
    """Yields a fuzzer's commands. A short TTL becomes one that has ended, to which all servers agree."""
    for argv in script:
        if argv[0] == SOON:
            yield (b"PEXPIREAT", argv[1], b"1")
        elif argv[0].upper() not in (LATER, *SKIPPED):
            yield argv


def test_every_write_command_is_applied(kind: str, launch: Launch, ours: ServerProcess) -> None:
    peer, theirs = launch(kind), launch(kind)
    ours.replicate(peer)
    theirs.replicate(peer)
    driven = [family for _, family in sorted(families().items()) if isinstance(family, Family)]
    for seed in range(RUNS):
        rng = Random(seed)
        scripts = [[*newer_writes(rng, 400)], *(family.cases().draw(rng).script for family in driven)]
        for script in [*scripts, [each.encode().split() for each in RARE_WRITES]]:
            peer.client.pipeline(_sent(script))
            peer.do("DISCARD")
            ours.catch_up(peer)
            theirs.catch_up(peer)
            # A primary does not propagate all stream counters, so its own replica is the reference.
            assert_equal(theirs, ours)
            peer.run("SELECT 0", "FLUSHALL")
    assert "Failed to apply" not in ours.log


def test_redis_8_8_applies_the_newer_commands_from_starling(launch: Launch, native: ServerProcess) -> None:
    peer = launch("redis-8.8")
    peer.replicate(native)
    for seed in range(RUNS):
        # Redis cannot be told about an idempotent XADD that has trimmed its own entry.
        writes = [each for each in newer_writes(Random(seed), 400) if b"*" not in each or b"0" not in each]
        native.client.pipeline(writes)
        peer.catch_up(native)
        assert_equal(native, peer, counters=False)
        native.run("FLUSHALL")
    assert "CRITICAL" not in peer.log


def test_a_retried_xadd_is_recognised_after_a_move_in_either_direction(
    launch: Launch, ours: ServerProcess
) -> None:
    peer = launch("redis-8.8")
    for primary, replica in ((peer, ours), (ours, peer)):
        primary.reset()
        # Only a full sync waits until the replica's version is known.
        assert primary.run("DEBUG CHANGE-REPL-ID") == b"+OK\r\n"
        replica.replicate(primary)
        requests = ("XADD s IDMP p m * f v", "XADD s IDMPAUTO p * f v g w g w", "XADD s IDMP p m * f v")
        added = [primary.run(request) for request in requests]
        replica.catch_up(primary)
        replica.run("REPLICAOF NO ONE")
        assert [replica.run(request) for request in requests] == added
        assert replica.run("XLEN s") == b":2\r\n"


def test_redis_7_2_is_disconnected_rather_than_lose_field_ttls(launch: Launch, native: ServerProcess) -> None:
    peer = launch("redis-7.2")
    native.run("SET kept 1")
    peer.replicate(native)
    native.run("HSETEX h EX 5000 FIELDS 1 f v")
    native.wait_for_log("it does not support hash field expiry")
    native.wait_for_log("cannot be synced")
    assert peer.run("KEYS *") == b"*1\r\n$4\r\nkept\r\n"
    native.run("HPERSIST h FIELDS 1 f")
    peer.catch_up(native)
    assert_equal(native, peer)


def test_rdb_format_names_a_replica_that_cannot_be_probed(launch: Launch, native: ServerProcess) -> None:
    peer = launch("redis-7.4", "--replica-announce-ip", "localhost")
    native.run(*FIELD_EXPIRY)
    peer.run(f"REPLICAOF 127.0.0.1 {native.port}")
    native.wait_for_log("set rdb-format")
    native.run("CONFIG SET rdb-format redis-7.4")
    peer.catch_up(native)
    assert_equal(native, peer)


def test_a_field_ttl_beyond_our_range_is_loaded_as_the_latest_time(
    launch: Launch, ours: ServerProcess
) -> None:
    peer = launch("valkey-9.1")
    peer.run("HSET h a 1 b 2", f"HPEXPIREAT h {2**62} FIELDS 1 a")
    ours.replicate(peer)
    peer.run(f"HPEXPIREAT h {2**62} FIELDS 1 b")
    ours.catch_up(peer)
    assert ours.run("HPEXPIRETIME h FIELDS 2 a b") == b"*2\r\n" + b":%d\r\n" % (2**46 - 1) * 2


def test_the_primary_is_not_bound_by_our_proto_max_bulk_len(launch: Launch) -> None:
    peer = launch("valkey-9.1", "--appendonly", "yes", "--appendfsync", "always")
    ours = launch(STARLING, "--proto-max-bulk-len", "1mb")
    ours.replicate(peer)
    peer.run(f"SETRANGE a {2**20} x", "APPEND a y", f"SETBIT b {2**23} 1", f"BITFIELD c SET u8 {2**23} 1")
    peer.ok("SET", "d", bytes(2**20 + 1))
    ours.catch_up(peer)
    assert_equal(peer, ours)
    assert_equal(
        peer, launch(STARLING, "--proto-max-bulk-len", "1mb", "--appendonly", "yes", files=peer.folder)
    )
