from __future__ import annotations

import subprocess

import pytest

from starling.tools.admin.client import AdminError
from starling.tools.live import actions
from starling.tools.live.processes import Process, is_paused
from tests.tools.live.watched import flock_of_four, member_at, wait_for, watched


def test_failover_goes_to_the_replica_of_a_primary() -> None:
    flock = flock_of_four()
    with watched(flock) as nodes:
        for port in (1, 4):
            action = actions.failover(nodes, member_at(nodes, port))
            assert action.question == "Make 127.0.0.1:4 the primary of its shard?"
        with pytest.raises(AdminError, match="has no replica"):
            actions.failover(nodes, member_at(nodes, 2))
        action.run()
    assert flock.sent("CLUSTER FAILOVER") == [4]


def test_signals_go_to_a_process_of_this_machine_only() -> None:
    with watched(flock_of_four()) as nodes, subprocess.Popen(["sleep", "100"]) as process:
        member = member_at(nodes, 1)
        for plan in (actions.pause, actions.wake, actions.kill):
            with pytest.raises(AdminError, match="no process of this machine is known"):
                plan(nodes, member)
        node = nodes.of(member)
        node.process = Process(process.pid)
        with pytest.raises(AdminError, match="not paused"):
            actions.wake(nodes, member)
        actions.pause(nodes, member).run()
        wait_for(lambda: nodes.state(member) == "paused")
        actions.wake(nodes, member).run()
        wait_for(lambda: not is_paused(node.process))
        action = actions.kill(nodes, member)
        assert action.question == f"Kill 127.0.0.1:1 (SIGKILL to process {process.pid})?"
        action.run()
        assert process.wait() == -9
        with pytest.raises(AdminError, match="no longer exists"):
            action.run()
