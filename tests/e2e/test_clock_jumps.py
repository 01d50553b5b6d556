"""Tests replication between real processes while libfaketime sets the replica's wall clock back."""

from pathlib import Path

import pytest

from tests.support.process import ready
from tests.support.waiting import until

pytestmark = pytest.mark.e2e

FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


@pytest.mark.skipif(FAKETIME is None, reason="needs libfaketime")
def test_writes_go_on_when_the_clock_of_the_replica_goes_back(start, tmp_path):
    offset = tmp_path / "offset"
    offset.write_text("+0")
    faked = {"LD_PRELOAD": str(FAKETIME), "FAKETIME_TIMESTAMP_FILE": str(offset)}
    faked |= {"FAKETIME_CACHE_DURATION": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    _, primary = ready(start, "--min-replicas-to-write", "1")
    port = primary.get_connection_kwargs()["port"]
    _, replica = ready(
        start, "--replicaof", "127.0.0.1", str(port), environment=faked, folder=tmp_path / "replica"
    )
    until("the replica", lambda: replica.info()["master_link_status"] == "up")
    until("its first ack", lambda: primary.info()["min_slaves_good_slaves"] == 1)
    offset.write_text("-600")
    until("the jump", lambda: replica.time()[0] < primary.time()[0] - 500)

    def is_acknowledged():
        primary.incr("n")
        return primary.info()["slave0"]["offset"] > written

    written = primary.info()["master_repl_offset"]
    until("an ack after the jump", is_acknowledged)
