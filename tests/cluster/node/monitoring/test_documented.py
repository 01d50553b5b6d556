"""What docs/ says of the metrics is true of the metrics."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from typing import Any

import yaml
from prometheus_client.parser import text_string_to_metric_families

from starling.cluster.node.monitoring.metrics import exposition
from starling.tools.sim.nodes.cluster import SimCluster

DOCS = Path(__file__).parents[4] / "docs"
GUIDE = (DOCS / "monitoring.md").read_text()
DASHBOARD = json.loads((DOCS / "grafana-dashboard.json").read_text())
NAME = re.compile(r"\b(?:redis|starling)_[a-z_]+")


@cache
def texts() -> list[str]:
    """What a primary and its replica tell, once all has happened that there is something to tell of."""
    cluster = SimCluster(1, 2, appendonly="yes")
    cluster.form(1)
    cluster.ask("SET", "key", "value")
    cluster.hosts[0].call("LPUSH", "key", "value")
    servers = [host.node.server for host in cluster.hosts]
    cluster.until(lambda: any(each.is_online for each in servers[0].replication.replicas), 10_000)
    return [b"".join(exposition(server)).decode() for server in servers]


def rows() -> set[str]:
    """The table as it has to be."""
    found = set()
    for family in (family for text in texts() for family in text_string_to_metric_families(text)):
        name = family.name + ("_total" if family.type == "counter" else "")
        words = sorted({label for sample in family.samples for label in sample.labels} - {"le"})
        labels = "" if name == "redis_instance_info" else " ".join(f"`{word}`" for word in words)
        found.add(f"| `{name}` | {family.type} | {labels} | {family.documentation} |")
    return found


def queries(value: Any) -> Iterator[str]:
    """All expressions in a dashboard, or in a file of rules."""
    if isinstance(value, dict):
        yield from (
            value[name] for name in ("expr", "query", "definition") if isinstance(value.get(name), str)
        )
        value = list(value.values())
    if isinstance(value, list):
        for each in value:
            yield from queries(each)


def unknown(found: list[str]) -> set[str]:
    """Names in queries that no node has."""
    samples = {
        sample.name
        for text in texts()
        for family in text_string_to_metric_families(text)
        for sample in family.samples
    }
    return {name for query in found for name in NAME.findall(query)} - samples


def test_the_table_has_all_metrics_and_no_others() -> None:
    assert set(re.findall(r"^\| `(?:redis|starling)_.*$", GUIDE, re.MULTILINE)) == rows()


def test_the_dashboard_asks_for_nothing_else() -> None:
    found = list(queries(DASHBOARD))
    assert len(found) > 30
    assert unknown(found) == set()


def test_the_dashboard_can_be_imported_with_any_source_of_data() -> None:
    names = [variable["name"] for variable in DASHBOARD["templating"]["list"]]
    assert names == ["datasource", "instance"]
    sources = {panel["datasource"]["uid"] for panel in DASHBOARD["panels"] if panel["type"] != "row"}
    assert sources == {"${datasource}"}
    ids = [panel["id"] for panel in DASHBOARD["panels"]]
    assert len(set(ids)) == len(ids)


def test_the_alerts_ask_for_nothing_else() -> None:
    blocks = [yaml.safe_load(block) for block in re.findall(r"```yaml\n(.*?)```", GUIDE, re.DOTALL)]
    found = [query for block in blocks for query in queries(block)]
    assert len(found) > 8
    assert unknown(found) == set()
