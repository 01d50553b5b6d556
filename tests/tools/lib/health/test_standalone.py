"""Tests the findings and the safety of a node without cluster mode."""

from contextlib import closing

import pytest

from starling.tools.lib.client.connection import NO_AUTH, Client, info
from starling.tools.lib.health.autopilot_status import AutopilotStatus, MemberStatus
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.reading import read_standalone
from starling.tools.lib.health.reports import ClusterReport, NodeReport
from starling.tools.lib.health.safety import safety_facts
from starling.tools.lib.local import processes
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.settings.state import DIRECTIVE, NodeSettings


def report_of(fields, appendfsync="always", directives=()):
    status = AutopilotStatus(myself="a", members=(MemberStatus("a", "host", 1, role="primary", slots=16384),))
    settings = NodeSettings("host:1", {DIRECTIVE: {"appendfsync": appendfsync, **dict(directives)}})
    usual = {"role": "master", "aof_enabled": "1", "cluster_enabled": "0", "write_acks": "auto"}
    node = NodeReport(usual | fields, settings=settings)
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


def test_writes_are_not_safe_if_a_rewrite_suspends_the_fsyncs():
    report = report_of({}, directives={"no-appendfsync-on-rewrite": "yes"})
    assert safety_facts(report)[0].text.startswith("not safe: a power cut")


@pytest.mark.e2e
def test_reading_a_node_adds_nothing_to_its_error_statistics(tmp_path):
    node_dir = processes.NodeDir(tmp_path, free_port())
    process = processes.start(node_dir, {"cluster-enabled": "no", "bind": HOST})
    try:
        with closing(Client((HOST, node_dir.port), NO_AUTH)) as client:
            processes.wait_until_serving(client, node_dir, lambda: process.poll() is not None)
            before = info(client, "errorstats")
            assert read_standalone(client).directive("appendfsync")
            assert info(client, "errorstats") == before
    finally:
        processes.stop([node_dir])
        process.wait()


def test_a_replica_that_keeps_its_keys_names_the_choice():
    fields = {"role": "slave", "master_host": "primary", "master_port": "2", "master_sync_held": "1"}
    (finding,) = diagnose(report_of(fields))
    _, promote, erase = finding.remedies
    assert promote.command.endswith("REPLICAOF NO ONE")
    assert erase.command.endswith("REPLICAOF primary 2")
    assert erase.may_lose == "all keys of this replica"
