"""Findings about the move from the defaults of release 1.4 to those that keep every acknowledged write."""

from __future__ import annotations

from collections.abc import Iterator

from starling.tools.lib.client.connection import show
from starling.tools.lib.client.releases import has_async_defaults
from starling.tools.lib.console.units import first_few, show_bytes
from starling.tools.lib.health.autopilot_status import MemberStatus
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, NodeReport, names
from starling.tools.lib.settings.durability import CACHE_SETTINGS

ACKS_AWAIT_UPGRADE = Kind(
    "write-acks-await-upgrade",
    Severity.WARNING,
    "`cluster-write-acks auto` acts as 0 until every member is upgraded, so a failover can lose writes",
    "Upgrade the remaining members, and remove those that are gone for good",
)
DURABLE_CACHE = Kind(
    "durable-cache",
    Severity.INFO,
    "A node evicts keys like a cache, but its writes wait for replicas or the disk, as they do by default",
    "If a failure may lose writes, configure `cluster-write-acks 0`, `appendonly no` and "
    "`appendfsync everysec`",
)
AOF_TOO_LARGE = Kind(
    "stop-aof-does-not-fit",
    Severity.CRITICAL,
    "The node runs release 1.4 without an AOF, and its disk is too small for the one that it would write "
    "after the upgrade",
    "Free some space or enlarge the disk",
)
AOF_UNCHECKED = Kind(
    "stop-aof-unchecked",
    Severity.WARNING,
    "The node runs release 1.4 without an AOF, and does not report whether its disk can hold one",
    "Check the free space in its `dir` before you upgrade it",
)

_LISTED_MAX = 4


def find(report: ClusterReport) -> Iterator[Finding]:
    yield from _awaited_members(report)
    yield from _caches(report)


def _awaited_members(report: ClusterReport) -> Iterator[Finding]:
    lists = (node.fields.get("cluster_write_acks_waits_for", "") for node in report.nodes.values())
    if not (awaited := {address for each in lists for address in each.split(",") if address}):
        return
    # CLUSTER INFO has no colons in values.
    known = {show(each.address).replace(":", "."): each for each in report.members}
    members = [known[each] for each in sorted(awaited) if each in known]
    listed = first_few([each.name for each in members] + sorted(awaited - known.keys()), _LISTED_MAX)
    text = (
        "cluster-write-acks auto acts as 0, so a failover can still lose acknowledged writes. It waits for "
        f"the upgrade of {listed}"
    )
    yield ACKS_AWAIT_UPGRADE.found(members, text)


def _caches(report: ClusterReport) -> Iterator[Finding]:
    lacking = {each: lines for each in report.members if (lines := _lacking_lines(report.of(each)))}
    if lacking:
        listed = ", ".join(dict.fromkeys(line for each in lacking.values() for line in each))
        text = (
            f"maxmemory-policy evicts keys on {names(lacking)}, as in a cache, but writes wait for replicas "
            "or the disk. That is the default since release 2.0"
        )
        action = "If a failure may lose writes, keep the faster behavior of 1.4 with these lines on all nodes"
        yield DURABLE_CACHE.found(lacking, text, Remedy(f"{action}: {listed}"))


def _lacking_lines(node: NodeReport) -> list[str]:
    """Returns what a cache lacks of CACHE_SETTINGS. Whoever requires replicas has chosen durability."""
    evicts = node.number("maxmemory") and node.fields.get("maxmemory_policy", "noeviction") != "noeviction"
    if not evicts or has_async_defaults(node.fields) or node.write_acks.required:
        return []
    waits_for_disk = node.directive("appendonly") == "yes" and node.directive("appendfsync") == "always"
    lacks = dict.fromkeys(CACHE_SETTINGS, waits_for_disk)
    lacks["cluster-write-acks"] = node.directive("cluster-write-acks") == "auto"
    return [f"`{name} {value}`" for name, value in CACHE_SETTINGS.items() if lacks[name]]


def aof_space(member: MemberStatus, node: NodeReport) -> Iterator[Finding]:
    """Checks the disk of a node that gets its first AOF with the upgrade. Such a node cannot say whether its
    `appendonly no` is the default or configured. With `save ""`, it writes no files afterwards either.
    """
    is_old = "starling_version" in node.fields and has_async_defaults(node.fields)
    if not is_old or node.directive("appendonly") != "no" or not node.directive("save"):
        return
    # The AOF grows before each rewrite, which keeps the old files until it ends.
    needed_bytes = 2 * node.data_bytes + int(node.directive("auto-aof-rewrite-min-size") or 0)
    text = (
        f"{member.name} has no AOF, and writes one after its upgrade unless it is configured with "
        f"`appendonly no`. That needs about {show_bytes(needed_bytes)}"
    )
    files = node.settings.files if node.settings else None
    if files is None or files.free_bytes is None:
        why = "the node cannot measure it" if files else "the node refuses CLUSTER SHARED FILES"
        yield AOF_UNCHECKED.found([member], f"{text}. The free space was not checked, because {why}")
    elif files.free_bytes < needed_bytes:
        without = Remedy(
            "If the node is to stay without an AOF, put `appendonly no` in its configuration, and ask the "
            "`starling` of release 1.4, which makes all other checks"
        )
        text += f", but its disk has {show_bytes(files.free_bytes)} free"
        yield AOF_TOO_LARGE.found([member], text, Remedy(AOF_TOO_LARGE.remedy), without)
