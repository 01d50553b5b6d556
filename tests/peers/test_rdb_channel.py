"""Full syncs over the RDB channel between real processes, with Redis 8 on either side."""

from __future__ import annotations

import re

import pytest

from tests.support.server_process import STARLING, Launch
from tests.support.waiting import until

pytestmark = pytest.mark.parity

REDIS = "redis-8.8"


@pytest.mark.parametrize(
    ("source", "target", "diskless"),
    [(STARLING, REDIS, "yes"), (STARLING, REDIS, "no"), (REDIS, STARLING, "yes")],
)
def test_a_sync_survives_more_writes_than_the_primary_may_buffer(
    launch: Launch, source: str, target: str, diskless: str
) -> None:
    primary, replica = launch(source), launch(target)
    primary.do("CONFIG", "SET", "client-output-buffer-limit", "replica 1mb 0 0")
    primary.run(
        "DEBUG POPULATE 100",
        f"CONFIG SET repl-diskless-sync {diskless} repl-diskless-sync-delay 0 rdb-key-save-delay 10000",
    )
    replica.run(f"REPLICAOF 127.0.0.1 {primary.port}")
    until("the fork", lambda: primary.info("stats", "total_forks") != "0")
    for number in range(10):
        primary.do("APPEND", "k", str(number) * 200_000)
        until(
            "the write to be sent",
            lambda: not re.search(rb"flags=S .* omem=\d{6}", primary.run("CLIENT LIST")),
        )
    replica.catch_up(primary)
    assert replica.run("GET k") == primary.run("GET k")
    assert primary.info("stats", "sync_full") == "1"
    assert "initialize RDB channel" in replica.log
    assert primary.run("SET last 1", "WAIT 1 0") == b":1\r\n"
