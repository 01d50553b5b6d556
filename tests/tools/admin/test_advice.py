"""Tests the advice of `create`, `check` and `up` on real nodes."""

import pytest

from starling.tools.cli import main
from starling.tools.up.ports import free_port
from tests.support.waiting import until

pytestmark = pytest.mark.slow


def test_create_and_check_say_what_would_make_a_failover_slow(start, tmp_path, starling, capsys):
    ports = [str(free_port()) for _ in range(6)]
    common = "--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0", "--bind", "127.0.0.1"
    for port in ports:
        (tmp_path / port).mkdir()
        start("--port", port, *common, folder=tmp_path / port).wait_for("Ready to accept connections")
    addresses = [f"127.0.0.1:{port}" for port in ports]
    created = starling("create", *addresses, "--replicas", "1", "--yes").out
    [advised] = (line.split()[1:] for line in created.splitlines() if line.startswith("  starling "))
    starling(*advised)
    assert starling("config", "get", addresses[5], "cluster-fast-failover").out.split()[-1] == "yes"

    assert "cluster-write-acks" not in starling("check", addresses[0]).out
    starling("config", "set", addresses[0], "cluster-write-acks", "1")
    until("the check", lambda: main(["check", addresses[0]]) == 0)
    assert "[WARNING] cluster-write-acks needs every replica of 127.0.0.1:" in capsys.readouterr().out

    starling("config", "set", addresses[0], "cluster-write-acks", "2")
    assert "[WARNING] Writes are refused by 127.0.0.1:" in starling("check", addresses[0]).out
