"""Reads the problems that `starling status` reports, and runs the commands that it suggests."""

from __future__ import annotations

import json

from tests.cluster.node.replication.shard import TIMEOUT_MS
from tests.support.managed import core_of
from tests.tools.admin.autopilot.addresses import at


def status_of(starling, cluster, host=None):
    done = starling(cluster, f"status {at(host or cluster.alive()[-1])} --json --check")
    status = json.loads(done.out)
    assert (done.code, status["needs_operator"]) == ((3, True) if status["problems"] else (0, False))
    return status


def solve(starling, cluster, kind, text):
    """Checks the only problem, runs its commands, and waits until the cluster serves. Returns them."""
    cluster.simulation.run_for(4 * TIMEOUT_MS)
    (problem,) = status_of(starling, cluster)["problems"]
    assert problem["kind"] == kind
    assert text in problem["text"]
    remedies = [each for each in problem["remedies"] if each["command"]]
    shown = starling(cluster, f"status {at(cluster.alive()[-1])}")
    assert (shown.code, "waiting for one of its replicas" in shown.out) == (0, False)
    for remedy in remedies:
        assert remedy["may_lose"]
        assert all(part in shown.out for part in (problem["text"], *remedy.values()))
        done = starling(cluster, with_yes(remedy["command"].removeprefix("starling ")))
        assert done.code == 0 or "All 16384 slots covered" in done.out, done
    cluster.until(lambda: all(core_of(host).is_ok for host in cluster.alive()), 30_000)
    # With write acks, a shard whose other nodes are gone needs a new replica next.
    left = {each["kind"] for each in status_of(starling, cluster)["problems"]}
    assert left <= ({"too-few-replicas"} if cluster.write_acks else set())
    return [each["command"] for each in remedies]


def with_yes(line):
    """Answers the question of an advised command, as the operator would on a terminal."""
    return f"{line} --yes" if line.split()[0] in ("failover", "fix", "del-node") else line


def takeover(*hosts):
    return [f"starling failover {at(host)} --takeover" for host in hosts]
