"""Tests the FAILOVER command between a redis-server and a Starling node, in both directions."""

from __future__ import annotations

from collections.abc import Sequence

import pytest

from tests.support.server_process import KINDS, Launch, ServerProcess
from tests.support.waiting import until

pytestmark = [pytest.mark.parity, pytest.mark.xdist_group("replication")]


@pytest.mark.parametrize("kinds", [KINDS, KINDS[::-1]], ids=KINDS)
def test_failover_there_and_back_needs_no_full_sync(launch: Launch, kinds: Sequence[str]) -> None:
    primary, replica = map(launch, kinds)
    assert primary.do("SET", "before", "1") == b"+OK\r\n"
    replica.ok("REPLICAOF", "127.0.0.1", primary.port)
    replica.wait_for("replication", "master_link_status", "up")
    hand_over(primary, replica, b"there")
    assert replica.info("stats", "sync_full") == "0"
    hand_over(replica, primary, b"back")
    assert primary.info("stats", "sync_full") == "1"
    assert primary.do("DEBUG", "DIGEST") == replica.do("DEBUG", "DIGEST")


def hand_over(primary: ServerProcess, replica: ServerProcess, key: bytes) -> None:
    """Runs FAILOVER from the primary to the replica, then checks that a write to the new primary is
    replicated to the old one.
    """
    until("the full sync to be acknowledged", lambda: b"state=online" in primary.do("INFO", "replication"))
    assert primary.do("FAILOVER", "TO", "127.0.0.1", replica.port) == b"+OK\r\n"
    until("the old primary to follow", lambda: b"role:slave" in primary.do("INFO", "replication"))
    primary.wait_for("replication", "master_link_status", "up")
    assert primary.info("replication", "master_failover_state") == "no-failover"
    assert replica.do("SET", key, "1") == b"+OK\r\n"
    until("the write", lambda: primary.do("EXISTS", key) == b":1\r\n")
