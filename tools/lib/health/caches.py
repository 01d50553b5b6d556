"""Finds caches that pay for the defaults, which keep every acknowledged write."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, NodeReport, names
from starling.tools.lib.settings.durability import CACHE_SETTINGS

DURABLE_CACHE = Kind(
    "durable-cache",
    Severity.INFO,
    "A node evicts keys like a cache, but its writes wait for replicas or the disk, as they do by default",
    "If a failure may lose writes, configure `cluster-write-acks 0`, `appendonly no` and "
    "`appendfsync everysec`",
)


def find(report: ClusterReport) -> Iterator[Finding]:
    lacking = {each: lines for each in report.members if (lines := _lacking_lines(report.of(each)))}
    if lacking:
        listed = ", ".join(dict.fromkeys(line for each in lacking.values() for line in each))
        text = (
            f"maxmemory-policy evicts keys on {names(lacking)}, as in a cache, but writes wait for replicas "
            "or the disk. That is the default"
        )
        action = "If a failure may lose writes, make writes faster with these lines on all nodes"
        yield DURABLE_CACHE.found(lacking, text, Remedy(f"{action}: {listed}"))


def _lacking_lines(node: NodeReport) -> list[str]:
    """Returns what a cache lacks of CACHE_SETTINGS. Whoever requires replicas has chosen durability."""
    evicts = node.number("maxmemory") and node.fields.get("maxmemory_policy", "noeviction") != "noeviction"
    if not evicts or "starling_version" not in node.fields or node.write_acks.required:
        return []
    waits_for_disk = node.directive("appendonly") == "yes" and node.directive("appendfsync") == "always"
    lacks = dict.fromkeys(CACHE_SETTINGS, waits_for_disk)
    lacks["cluster-write-acks"] = node.directive("cluster-write-acks") == "auto"
    return [f"`{name} {value}`" for name, value in CACHE_SETTINGS.items() if lacks[name]]
