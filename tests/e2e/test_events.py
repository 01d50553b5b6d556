"""Tests that `starling events --follow` reports a failover as it happens."""

from __future__ import annotations

import json
import signal
import subprocess
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.cluster import RunningCluster
from tests.e2e.conftest import plain_and_tls
from tests.support.waiting import until

pytestmark = pytest.mark.e2e


@plain_and_tls
def test_events_report_a_failover_and_the_old_primarys_return(
    cluster: RunningCluster, tmp_path: Path
) -> None:
    output = tmp_path / "events.json"

    def events() -> list[dict[str, Any]]:
        lines = output.read_text().splitlines(keepends=True)
        return [json.loads(line) for line in lines if line.endswith("\n")]

    def has(event: str, node_id: str) -> bool:
        return any((one["event"], one.get("node")) == (event, node_id) for one in events())

    command = [*cluster.command_of("starling", "events"), cluster.address, "--follow", "--json"]
    # A shell's background jobs ignore SIGINT, and their children inherit that. Restore the default.
    restore_sigint = partial(signal.signal, signal.SIGINT, signal.SIG_DFL)
    with (
        output.open("w") as file,
        subprocess.Popen(command, stdout=file, preexec_fn=restore_sigint) as process,
    ):
        try:
            lost = next(member for member in cluster.primaries() if member.address[1] == cluster.port)
            successor = cluster.replica_of(lost)
            until("the past events", lambda: has("follows", successor.id))
            cluster.kill(cluster.port)
            until("the promotion", lambda: has("promoted", successor.id))
            cluster.restart(cluster.port)
            until("its return", lambda: has("follows", lost.id) and has("fail-cleared", lost.id))
            process.send_signal(signal.SIGINT)
            assert process.wait(20) == 0
        finally:
            process.kill()
    timeline = [(one["event"], one["node"]) for one in events() if one.get("node") in (lost.id, successor.id)]
    wanted = [
        ("fail", lost.id),
        ("election", successor.id),
        ("vote", successor.id),
        ("election-won", successor.id),
        ("promoted", successor.id),
        ("slots", successor.id),
        ("started", lost.id),
    ]
    # On its return, the node's FAIL flag is cleared and it becomes a replica, in either order.
    at_its_return = {("fail-cleared", lost.id), ("follows", lost.id)}
    since_failure = [
        one for one in timeline[timeline.index(wanted[0]) :] if one in wanted or one in at_its_return
    ]
    assert since_failure[: len(wanted)] == wanted
    assert set(since_failure[len(wanted) :]) == at_its_return
    (fail,) = (one for one in events() if one["event"] == "fail")
    assert len(fail["voters"]) == 2
    assert len(fail["seen-by"]) >= 2
