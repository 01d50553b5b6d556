"""Checks that docs/alerts.yml and /ready agree with the findings of `starling status`."""

from __future__ import annotations

import operator
import re

import pytest
import yaml

from starling.cluster.node.monitoring.readiness import why_not_ready
from starling.tools.lib.health.findings import Severity
from starling.tools.reference.findings import declared_kinds
from tests.cluster.node.lifecycle.sickness import fail_saves
from tests.cluster.node.monitoring.http_client import scrape
from tests.cluster.node.replication.outages import UNKNOWN, WRONG_TYPE, replicate
from tests.cluster.node.replication.shard import AOF, KEY, Shard
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import break_link, config_set, crash_all, hold_children
from tests.support.manual import DOCS
from tests.tools.lib.health.staging import Operator

pytestmark = pytest.mark.slow

RULES = {
    each["alert"]: each for each in yaml.safe_load((DOCS / "alerts.yml").read_text())["groups"][0]["rules"]
}
OPERATORS = {"==": operator.eq, "<": operator.lt, ">": operator.gt}


def codes_of(alert):
    return RULES[alert].get("annotations", {}).get("findings", "").split()


def holds(alert, cluster):
    """Evaluates a rule that compares one metric with a number."""
    metric, sign, limit = RULES[alert]["expr"].split()
    samples = (each for host in cluster.alive() for each in scrape(host.node.server).items())
    return any(OPERATORS[sign](value, int(limit)) for (name, _), value in samples if name == metric)


def test_each_critical_finding_has_an_alert_and_no_alert_names_an_unknown_code():
    # The answers of --can-stop are about a stop that has not happened.
    kinds = [each for each in declared_kinds() if not each.code.startswith("stop-")]
    named = {code for alert in RULES for code in codes_of(alert)}
    assert {each.code for each in kinds if each.severity is Severity.CRITICAL} - named == set()
    assert named - {each.code for each in kinds} == set()


def test_a_long_index_build_and_indexing_failures_have_alerts():
    assert codes_of("IndexBuildSlow") == ["index-building"]
    assert codes_of("IndexingFailures") == ["indexing-failures"]


def test_no_alert_aggregates_or_joins_the_series_of_different_clusters():
    for alert, rule in RULES.items():
        for labels in re.findall(r"\b(?:min|max|sum|avg|count|on)\b\s*(?:by\s*)?\(([^)]*)", rule["expr"]):
            assert labels.startswith("job, namespace, service, cluster"), alert
    # Even clusters with the same labels must not hide each other.
    assert "starling_archive_lag_seconds > starling_archive_max_lag_seconds" in RULES["ArchiveBehind"]["expr"]


def lose_replica(shard, directive="cluster-write-acks"):
    config_set(shard.hosts, directive, "1")
    shard.run(1000)
    shard.replica.crash()


def lose_good_replica(shard):
    lose_replica(shard, "min-replicas-to-write")


def forbid_failover(shard):
    config_set([shard.replica], "cluster-replica-no-failover", "yes")
    shard.primary.crash()


def lose_shard(shard):
    config_set(shard.hosts, "cluster-require-full-coverage", "no")
    crash_all([shard.primary, shard.replica])


def fill_memory(shard):
    config_set([shard.primary], "maxmemory", "1")
    shard.primary.call("RPUSH", KEY, "value")


def restart_without_data(shard):
    config_set(shard.hosts, "cluster-write-acks", "1")
    shard.run(2000)
    shard.changed["cluster-write-acks"] = "1"
    shard.replica.crash()
    shard.restart(shard.primary, files={})


def block_port(shard):
    shard.network.blocked.add((shard.replica.host, (shard.primary.host, shard.primary.port)))


def unassign_slot(shard):
    for host in shard.hosts:
        host.call("CLUSTER", "DELSLOTS", "1")


@pytest.mark.parametrize(
    ("code", "alert", "stage"),
    [
        ("too-few-replicas", "WritesRefused", lose_replica),
        ("too-few-replicas", "WritesRefused", lose_good_replica),
        ("out-of-memory", "WritesRefused", fill_memory),
        ("no-successor", "FailoverBlocked", forbid_failover),
        ("no-successor", "SlotsNotServed", lose_shard),
        (
            "id-in-use",
            "NodeIdInUse",
            lambda shard: shard.start_copy(shard.primary.copy_directory(), "10.0.0.99"),
        ),
        ("waiting-for-replica", "FailoverBlocked", restart_without_data),
        ("slots-unassigned", "SlotsNotServed", unassign_slot),
        ("no-majority", "ClusterDown", lambda shard: crash_all(shard.hosts[:2])),
        (
            "partitioned",
            "ClusterDown",
            lambda shard: shard.network.cut(*([each.host] for each in shard.hosts)),
        ),
        ("sick-primary", "NodeSick", lambda shard: fail_saves(shard, *shard.hosts)),
        ("replica-refused", "ReplicaLinkDown", lambda shard: break_link(shard.replica)),
        ("replication-blocked", "ReplicaSilent", block_port),
    ],
)
@pytest.mark.ci_cases(5)
def test_an_alert_fires_together_with_the_finding_that_it_names(starling, code, alert, stage):
    shard = Shard(**AOF)
    shard.write()
    assert code in codes_of(alert)
    assert not holds(alert, shard)
    stage(shard)
    shard.run(12_000)
    assert code in Operator(starling, shard).codes()
    assert holds(alert, shard)


def test_a_primary_that_lacks_replicas_stays_ready():
    shard = Shard()
    lose_replica(shard)
    shard.run(6000)
    assert holds("WritesRefused", shard)
    assert not holds("NodeNotReady", shard)


def test_a_spare_and_a_cache_at_maxmemory_refuse_no_writes():
    shard = Shard(replicas=2, cluster_write_acks="1", maxmemory_policy="allkeys-lru")
    assert shard.replica.call("CLUSTER", "RESET") == b"OK"
    shard.run(6000)
    fill_memory(shard)
    shard.run(100)
    assert not holds("WritesRefused", shard)


def test_an_import_raises_an_alert_only_once_its_tool_is_gone():
    cluster = Unsharded()
    tool = cluster.client(cluster.primary.host)
    assert tool.call("CLUSTER", "IMPORT", "START") == b"OK"
    assert not holds("WritesRefused", cluster)
    tool.close()
    cluster.run(100)
    assert holds("WritesRefused", cluster)


def test_a_replica_with_different_data_is_unready_unless_it_waits_for_an_upgrade():
    shard = Shard()
    shard.write()
    server = shard.replica.node.server
    replicate(shard, WRONG_TYPE)
    assert "could not apply" in why_not_ready(server)
    assert holds("NodeNotReady", shard)
    shard.until(lambda: not (server.replication.divergence.error or why_not_ready(server)), 20_000)
    replicate(shard, UNKNOWN)
    assert server.replication.divergence.error
    assert not holds("NodeNotReady", shard)


def test_the_reason_of_the_probe_is_a_finding(starling):
    shard = Shard(replicas=2, cluster_write_acks="1", **AOF)
    shard.write()
    shard.restart(shard.replica, files={})
    release = hold_children(shard.replica)
    shard.until(lambda: "first AOF" in why_not_ready(shard.replica.node.server), 10_000)
    user = Operator(starling, shard)
    user.sees("not-ready", shard.replica.host, "first AOF")
    release()
    user.sees_gone("not-ready")
    assert not holds("NodeNotReady", shard)
