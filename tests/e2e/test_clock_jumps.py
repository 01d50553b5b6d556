"""Tests replication between real processes while libfaketime sets the replica's wall clock back."""

from contextlib import ExitStack
from pathlib import Path

import pytest
import redis

from starling.tools.up.ports import free_port
from tests.support.process import Process
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.xdist_group("e2e")]

FAKETIME = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)


@pytest.mark.skipif(FAKETIME is None, reason="needs libfaketime")
def test_writes_go_on_when_the_clock_of_the_replica_goes_back(tmp_path):
    offset = tmp_path / "offset"
    offset.write_text("+0")
    faked = {"LD_PRELOAD": str(FAKETIME), "FAKETIME_TIMESTAMP_FILE": str(offset)}
    faked |= {"FAKETIME_CACHE_DURATION": "1", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    with ExitStack() as stack:

        def run(port, arguments, environment=None):
            node = Process(tmp_path, f"--port {port} --bind 127.0.0.1 {arguments}".split(), "", environment)
            stack.enter_context(node.process)
            stack.callback(node.end)
            stack.callback(node.process.kill)
            node.wait_for("Ready to accept connections")
            return stack.enter_context(redis.Redis("127.0.0.1", port))

        port = free_port()
        primary = run(port, "--min-replicas-to-write 1 --repl-diskless-sync-delay 0")
        replica = run(free_port(), f"--replicaof 127.0.0.1 {port}", faked)
        until("the replica", lambda: replica.info()["master_link_status"] == "up")
        until("its first ack", lambda: primary.info()["min_slaves_good_slaves"] == 1)
        offset.write_text("-600")
        until("the jump", lambda: replica.time()[0] < primary.time()[0] - 500)

        def is_acknowledged():
            primary.incr("n")
            return primary.info()["slave0"]["offset"] > written

        written = primary.info()["master_repl_offset"]
        until("an ack after the jump", is_acknowledged)
