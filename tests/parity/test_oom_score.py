"""Tests the OOM score that `oom-score-adj` sets, on both Starling and redis-server."""

from __future__ import annotations

from pathlib import Path

import pytest

from starling.tools.lib.local.ports import free_port
from tests.parity.children import child, fill
from tests.support.platforms import needs_linux
from tests.support.server_process import Launch
from tests.support.waiting import until

pytestmark = [pytest.mark.parity, needs_linux]


def test_the_score_follows_the_settings_and_the_role(make: Launch) -> None:
    server = make("--oom-score-adj", "relative", "--oom-score-adj-values", "10", "200", "800")
    before = int(Path("/proc/self/oom_score_adj").read_text())

    def score(pid: int = server.process.pid) -> int:
        return int(Path(f"/proc/{pid}/oom_score_adj").read_text()) - before

    assert score() == 10
    server.ok("REPLICAOF", "127.0.0.1", free_port())
    assert score() == 200
    server.ok("CONFIG", "SET", "oom-score-adj-values", "10 300 800")
    assert score() == 300
    server.ok("REPLICAOF", "NO", "ONE")
    assert score() == 10
    fill(server)
    server.do("BGSAVE")
    pid = child(server, "Background saving started")
    until("the child's", lambda: score(pid) == 800)
    server.ok("CONFIG", "SET", "oom-score-adj", "absolute")
    assert score() + before == 10
    server.ok("CONFIG", "SET", "oom-score-adj", "no")
    assert score() == 0
