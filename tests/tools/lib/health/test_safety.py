"""Tests when the writes of a cluster are called safe."""

import pytest

from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.reports import ClusterReport, NodeReport
from starling.tools.lib.health.safety import safety_facts
from starling.tools.lib.settings.state import DIRECTIVE, NodeSettings


def node(role, appendfsync, aof_enabled="1", **more):
    directives = {"appendfsync": appendfsync, "no-appendfsync-on-rewrite": "yes"} if appendfsync else {}
    fields = {"role": role, "aof_enabled": aof_enabled, "write_acks": "auto"}
    return NodeReport(fields | more, settings=NodeSettings("", {DIRECTIVE: directives}))


@pytest.mark.parametrize(
    ("replica", "start"),
    [
        (node("slave", "always"), "safe: "),
        (node("slave", "everysec"), "not safe: a power cut"),
        (node("slave", "always", aof_enabled="0"), "not safe: a power cut"),
        (node("slave", None), "unknown: "),
        (node("slave", "always", aof_enabled="0", loading="1"), "safe: "),
        (node("slave", "always", aof_enabled="0", master_sync_in_progress="1"), "safe: "),
    ],
)
def test_the_replicas_must_fsync_too(replica, start):
    members = (
        MemberStatus("a", "host", 1, role="primary", slots=16384),
        MemberStatus("b", "host", 2, role="replica", primary="a"),
    )
    nodes = {"a": node("master", "always"), "b": replica}
    report = ClusterReport(AutopilotStatus(myself="a", members=members), nodes, {})
    assert safety_facts(report)[0].text.startswith(start)


def test_nothing_is_said_of_a_primary_that_is_loading():
    members = (MemberStatus("a", "host", 1, role="primary", slots=16384),)
    nodes = {"a": node("master", "always", aof_enabled="0", loading="1")}
    report = ClusterReport(AutopilotStatus(myself="a", members=members), nodes, {})
    assert safety_facts(report)[0].text == "unknown: still loading on host:1"
