"""Tests replication from Starling to redis-server and the reverse, under write load, with dropped replication
connections and a promotion of the replica.

STARLING_REPLICATION_S extends the test to that many seconds, with the connection dropped every 5 seconds.
"""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from contextlib import closing

import pytest

from tests.support.data_sets import NOT_REPLICATED, Reader, differences
from tests.support.mixed_load import MixedLoad
from tests.support.proxy import Proxy
from tests.support.server_process import KINDS, Launch, ServerProcess
from tests.support.waiting import until

DURATION_S = float(os.environ.get("STARLING_REPLICATION_S", "0"))
CUT_EVERY_S = 5.0
CUTS_MIN = 2
WRITES_BETWEEN_CUTS = 200
SOON_MS = 300_000


pytestmark = [
    pytest.mark.parity,
    pytest.mark.xdist_group("replication"),
    pytest.mark.timeout(300 + 2 * DURATION_S),
]


@pytest.mark.parametrize("kinds", [KINDS, KINDS[::-1]], ids=KINDS)
def test_each_replicates_the_other_through_cuts_and_a_promotion(launch: Launch, kinds: Sequence[str]) -> None:
    primary, replica = (launch(kind, "--repl-backlog-size", "32mb") for kind in kinds)
    with closing(Proxy(primary.port)) as link:
        replica.ok("REPLICAOF", "127.0.0.1", link.port)
        replica.wait_for("replication", "master_link_status", "up")
        cuts = load_with_cuts(primary, replica, link)
        assert_same(primary, replica)
    assert primary.info("stats", "sync_full") == "1"
    keys = len(Reader(primary.client).content())
    print(f"{cuts} cuts, {partial_resyncs(primary)} partial resyncs, 1 full sync, {keys} keys")

    assert replica.do("REPLICAOF", "NO", "ONE") == b"+OK\r\n"
    assert replica.do("SET", "promoted", "yes") == b"+OK\r\n"
    primary.ok("REPLICAOF", "127.0.0.1", replica.port)
    primary.wait_for("replication", "master_link_status", "up")
    with MixedLoad(replica.port, seed=2) as load:
        load.wait_for(WRITES_BETWEEN_CUTS)
    assert_same(replica, primary)
    assert primary.do("GET", "promoted") == b"$3\r\nyes\r\n"
    # The old primary was in sync at the promotion, so it needs only a partial resync.
    assert replica.info("stats", "sync_full") == "0"
    assert partial_resyncs(replica) >= 1


def load_with_cuts(primary: ServerProcess, replica: ServerProcess, link: Proxy) -> int:
    """Sends random writes to the primary while repeatedly dropping the replication connection, and waits for
    a partial resync after each drop. Returns the number of drops.
    """
    cuts, end_s = 0, time.monotonic() + DURATION_S
    with MixedLoad(primary.port, seed=1) as load:
        while cuts < CUTS_MIN or time.monotonic() < end_s:
            load.wait_for(WRITES_BETWEEN_CUTS)
            if DURATION_S:
                time.sleep(CUT_EVERY_S)
            assert link.cut() >= 1
            cuts += 1
            until("the link to be resumed", lambda: partial_resyncs(primary) >= cuts)  # noqa: B023
            replica.wait_for("replication", "master_link_status", "up")
    return cuts


def partial_resyncs(primary: ServerProcess) -> int:
    return int(primary.info("stats", "sync_partial_ok"))


def assert_same(primary: ServerProcess, replica: ServerProcess) -> None:
    """Waits until the replica has caught up, and asserts that both servers have the same data."""
    until("what expires soon to be gone", lambda: Reader(primary.client).settle(SOON_MS))
    until("the replica to have all", lambda: offset(primary) == offset(replica))
    contents = [Reader(side.client).content(without=NOT_REPLICATED) for side in (primary, replica)]
    assert not differences(*contents, encodings=False)[:3]
    assert contents[0]


def offset(side: ServerProcess) -> str:
    return side.info("replication", "master_repl_offset")
