from __future__ import annotations

import subprocess

import pytest

from starling.tools.lib.errors import AdminError
from starling.tools.lib.live import actions
from starling.tools.lib.live.processes import Process, is_paused
from tests.support.waiting import until
from tests.tools.lib.live.helpers import four_nodes, member_at, monitored


def test_failover_goes_to_the_replica_of_a_primary() -> None:
    fake = four_nodes()
    with monitored(fake) as monitor:
        for port in (1, 4):
            action = actions.failover(monitor, member_at(monitor, port))
            assert action.question == "Make 127.0.0.1:4 the primary of its shard?"
        with pytest.raises(AdminError, match="has no replica"):
            actions.failover(monitor, member_at(monitor, 2))
        action.run()
        monitor.of(member_at(monitor, 4)).fields["cluster_successor_status"] = "building-indexes"
        assert "still building" in actions.failover(monitor, member_at(monitor, 1)).question
    assert fake.sent("CLUSTER FAILOVER") == [4]


def test_signals_go_to_a_process_of_this_machine_only() -> None:
    with monitored(four_nodes()) as monitor, subprocess.Popen(["sleep", "100"]) as process:
        member = member_at(monitor, 1)
        for plan in (actions.pause, actions.wake, actions.kill):
            with pytest.raises(AdminError, match="is not a known process on this machine"):
                plan(monitor, member)
        node = monitor.of(member)
        node.process = Process(process.pid)
        with pytest.raises(AdminError, match="not paused"):
            actions.wake(monitor, member)
        actions.pause(monitor, member).run()
        until("the pause", lambda: monitor.state(member) == "paused")
        actions.wake(monitor, member).run()
        until("the process to resume", lambda: not is_paused(node.process))
        action = actions.kill(monitor, member)
        assert action.question == f"Kill 127.0.0.1:1 (SIGKILL to process {process.pid})?"
        action.run()
        assert process.wait() == -9
        with pytest.raises(AdminError, match="no longer exists"):
            action.run()
