"""Checks that the monitoring docs and the Grafana dashboard match the metrics that nodes export."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import cache
from typing import Any

import yaml
from prometheus_client.parser import text_string_to_metric_families

from starling.cluster.node.monitoring.metrics import exposition
from tests.cluster.node.replication.unsharded import Unsharded
from tests.cluster.node.simulated import formed_cluster
from tests.support.managed import coordinator_of, stable_cluster
from tests.support.manual import DOCS

REFERENCE = (DOCS / "reference/monitoring.md").read_text()
DASHBOARD = json.loads((DOCS / "grafana-dashboard.json").read_text())
NAME = re.compile(r"\b(?:redis|starling)_[a-z_]+")


@cache
def texts() -> list[str]:
    """Returns the metrics of a primary, its replica, a coordinator and a voter, after enough activity for
    every metric to appear.
    """
    cluster = formed_cluster(2, primaries=1, appendonly="yes")
    cluster.ask("SET", "key", "value")
    cluster.hosts[0].call("LPUSH", "key", "value")
    cluster.hosts[0].call("REPLCONF", "archive-point", "0")
    servers = [host.node.server for host in cluster.hosts]
    cluster.until(lambda: any(each.is_online for each in servers[0].primary_side.replicas), 10_000)
    servers.append(coordinator_of(stable_cluster(3)).node.server)
    servers.append(Unsharded().primary.node.server)
    return [b"".join(exposition(server)).decode() for server in servers]


def exported() -> dict[str, str]:
    """Maps each metric, written with its labels as in docs/reference/monitoring.md, to its type."""
    found = {}
    for family in (family for text in texts() for family in text_string_to_metric_families(text)):
        assert family.documentation, family.name
        name = family.name + ("_total" if family.type == "counter" else "")
        labels = sorted({label for sample in family.samples for label in sample.labels} - {"le"})
        if labels and name != "redis_instance_info":
            name += "{" + ",".join(labels) + "}"
        found[name] = family.type
    return found


def queries(value: Any) -> Iterator[str]:
    """Yields every PromQL expression in a dashboard or an alert rules file."""
    if isinstance(value, dict):
        yield from (
            value[name] for name in ("expr", "query", "definition") if isinstance(value.get(name), str)
        )
        value = list(value.values())
    if isinstance(value, list):
        for each in value:
            yield from queries(each)


def unknown(found: list[str]) -> set[str]:
    """Returns the metric names that the PromQL queries in `found` use but no node exports."""
    samples = {
        sample.name
        for text in texts()
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }
    return {name for query in found for name in NAME.findall(query)} - samples


def test_the_documented_table_lists_exactly_the_exported_metrics() -> None:
    tables = REFERENCE.partition("\n## Metrics\n")[2].partition("\n|")[2]
    names = re.findall(r"`((?:redis|starling)_.*?)`", tables)
    types = {name: "counter" if name.partition("{")[0].endswith("_total") else "gauge" for name in names}
    types["redis_commands_latencies_usec{cmd}"] = "histogram"
    assert types == exported()


def test_the_dashboard_uses_only_exported_metrics() -> None:
    found = list(queries(DASHBOARD))
    assert len(found) > 30
    assert any("redis_search_used_memory_indexes_bytes" in query for query in found)
    assert unknown(found) == set()


def test_the_metrics_that_common_redis_exporter_alerts_use_are_exported() -> None:
    names = (
        "up memory_used_bytes total_system_memory_bytes memory_max_bytes connected_clients config_maxclients "
        "cluster_state cluster_slots_fail cluster_slots_pfail rejected_connections_total connected_slaves "
        "instance_info rdb_last_save_timestamp_seconds slowlog_length"
    )
    assert unknown([f"redis_{name}" for name in names.split()]) == set()


def test_the_dashboard_works_with_any_data_source() -> None:
    names = [variable["name"] for variable in DASHBOARD["templating"]["list"]]
    assert names == ["datasource", "instance"]
    sources = {panel["datasource"]["uid"] for panel in DASHBOARD["panels"] if panel["type"] != "row"}
    assert sources == {"${datasource}"}
    ids = [panel["id"] for panel in DASHBOARD["panels"]]
    assert len(set(ids)) == len(ids)


def test_the_alerts_use_only_exported_metrics() -> None:
    found = list(queries(yaml.safe_load((DOCS / "alerts.yml").read_text())))
    assert len(found) > 8
    assert unknown(found) == set()
