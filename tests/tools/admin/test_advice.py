"""Tests the advice of `create`, `check` and `up` on real nodes."""

import pytest

from starling.tools.cli import main
from tests.support.server_process import STARLING
from tests.support.waiting import until

pytestmark = pytest.mark.slow


def test_create_and_check_say_what_would_make_a_failover_slow(launch, starling, capsys):
    addresses = [launch(STARLING, "--cluster-enabled", "yes").address for _ in range(6)]
    created = starling("create", *addresses, "--replicas", "1", "--yes").out
    [advised] = (line.split()[1:] for line in created.splitlines() if line.startswith("  starling "))
    starling(*advised)
    assert starling("config", "get", addresses[5], "cluster-fast-failover").out.split()[-1] == "yes"

    assert "cluster-write-acks" not in starling("check", addresses[0]).out
    starling("config", "set", addresses[0], "cluster-write-acks", "1")
    until("the check", lambda: main(["check", addresses[0]]) == 0)
    assert "[WARNING] cluster-write-acks needs every replica of 127.0.0.1:" in capsys.readouterr().out

    starling("config", "set", addresses[0], "cluster-write-acks", "2")
    assert "refuses writes, because cluster-write-acks is 2" in starling("check", addresses[0], code=1).out
