"""Diagnoses members whose release the nodes and tools refuse."""

import pytest

from starling.cluster.commands.server import info
from starling.cluster.spec.version import UNSUPPORTED_RELEASE, UPGRADE_ADVICE
from starling.tools.lib.health.diagnosis import diagnose
from starling.tools.lib.health.reports import ClusterReport, NodeReport, status_from_view
from starling.tools.lib.nodes.topology import parse_nodes
from tests.support.managed import stable_cluster
from tests.tools.admin.autopilot.addresses import at
from tests.tools.lib.health.reported import LINES, codes, findings
from tests.tools.lib.health.staging import Operator

CURRENT = {"starling_version": "3.0.0"}
REFUSES_THE_REPLICA = CURRENT | {"cluster_nodes_refused": "10.0.0.9.7000,10.0.0.2.7000"}


@pytest.mark.parametrize("version", ["2.0.0", "2.10.0", "3.0.0-dev", "10.0.0", None])
def test_a_supported_release_and_redis_are_no_finding(version):
    assert codes(CURRENT, {"starling_version": version} if version else {}, {}) == []


@pytest.mark.parametrize("version", ["0.1.0", "1.4.0", "1.10.0"])
def test_a_refused_member_hides_the_findings_that_its_refusal_causes(version):
    [found] = findings(CURRENT | {"cluster_not_ready": "a reason"}, {"starling_version": version}, {})
    assert found.text.startswith("10.0.0.2:7000 runs a release before 2.0")
    assert [each.action for each in found.remedies] == [UPGRADE_ADVICE]


def test_a_member_that_was_just_upgraded_is_not_blamed():
    assert codes(REFUSES_THE_REPLICA, CURRENT, {}) == []


def test_a_refused_replica_that_does_not_answer_is_named_and_hides_nothing():
    view = parse_nodes(f"{LINES[0].format('myself,')}\n{LINES[1].format('')}\n", ("10.0.0.1", 7000))
    nodes = {view[0].id: NodeReport(REFUSES_THE_REPLICA, view)}
    found, *others = diagnose(ClusterReport(status_from_view(view), nodes, {view[1].id: "does not answer"}))
    assert (found.kind.code, *found.nodes) == ("older-release", view[1].id)
    assert others


@pytest.mark.parametrize(
    ("fields", "directives", "is_open"),
    [
        ({}, {}, True),
        ({"cluster_bus_closed": "1"}, {}, False),
        (CURRENT, {}, False),
        ({}, {"cluster-secret": "s" * 32}, False),
        ({}, {"tls-cluster": "yes"}, False),
    ],
)
def test_only_a_node_of_2_0_can_have_an_open_bus(fields, directives, is_open):
    fields = {"starling_version": "2.0.0", "cluster_state": "ok"} | fields
    found = codes(fields, fields, {"cluster-secret": "", "tls-cluster": "no"} | directives)
    assert ("open-bus" in found) == is_open


@pytest.mark.slow
def test_what_the_subcommands_say_about_a_refused_cluster(starling, monkeypatch):
    cluster = stable_cluster(6, replicas=1)
    entry = at(cluster.hosts[0])
    monkeypatch.setattr(info, "STARLING_VERSION", "1.4.0")
    Operator(starling, cluster).sees("older-release", entry)
    assert UPGRADE_ADVICE in starling(cluster, f"status {entry} --check", code=3).out
    assert "[OK]" not in starling(cluster, f"check {entry}", code=1).out
    assert UPGRADE_ADVICE in starling(cluster, f"status {entry} --can-stop {entry}", code=3).out
    for line in f"status {entry} --wait", f"scale {entry} --shards 4", f"fix {entry}", f"info {entry}":
        assert UNSUPPORTED_RELEASE in starling(cluster, line, code=1).err
    assert starling(cluster, f"call {entry} PING", code=0).out.count("PONG") == 6
