"""Tests the findings and the safety of a node without cluster mode."""

import pytest

from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.reports import ClusterReport, NodeReport
from starling.tools.lib.health.safety import safety_facts
from starling.tools.lib.settings.state import DIRECTIVE, NodeSettings


def report_of(fields, appendfsync="always"):
    status = AutopilotStatus(myself="a", members=(MemberStatus("a", "host", 1, role="primary", slots=16384),))
    settings = NodeSettings("host:1", {DIRECTIVE: {"appendfsync": appendfsync}})
    node = NodeReport({"role": "master", "aof_enabled": "1"} | fields, settings=settings)
    return ClusterReport(status, {"a": node}, {}, is_standalone=True)


@pytest.mark.parametrize(
    ("fields", "codes"),
    [
        ({}, []),
        ({"min_slaves_good_slaves": "1", "connected_slaves": "1"}, []),
        ({"min_slaves_good_slaves": "0"}, ["too-few-replicas"]),
        ({"role": "slave", "master_link_status": "down"}, ["replica-syncing"]),
        ({"aof_last_write_status": "err"}, ["sick-primary"]),
    ],
)
def test_findings(fields, codes):
    assert [each.kind.code for each in diagnose(report_of(fields))] == codes


@pytest.mark.parametrize(
    ("fields", "appendfsync", "start"),
    [
        ({}, "always", "one copy"),
        ({}, "everysec", "not safe: a power cut"),
        ({"aof_enabled": "0"}, "always", "not safe: a power cut"),
        ({"connected_slaves": "1"}, "always", "not safe: a failover"),
    ],
)
def test_the_safety_of_writes(fields, appendfsync, start):
    assert safety_facts(report_of(fields, appendfsync))[0].text.startswith(start)
