"""Finds nodes that have returned without nodes.conf or nodes.conf.key.

Either fault looks like several others, whose remedies would not help or would give up keys. So these findings
replace all others.
"""

from __future__ import annotations

from starling.tools.lib.client.connection import key_count
from starling.tools.lib.console.units import counted
from starling.tools.lib.health.findings import Finding, Kind, Remedy, Severity
from starling.tools.lib.health.reports import ClusterReport, names
from starling.tools.lib.nodes.slots import SLOT_COUNT

KEYS_WITHOUT_CLUSTER = Kind(
    "keys-without-cluster",
    Severity.CRITICAL,
    "The node that you asked has keys, but neither all slots nor other members, as after a loss of "
    "`nodes.conf`",
    "Put the file back, or save the keys and restore them into a new cluster",
)
NODE_KEYS_CHANGED = Kind(
    "node-keys-changed",
    Severity.CRITICAL,
    "Half of the voters or more are refused on the cluster bus, because they have lost `nodes.conf.key`",
    "Put the files back, or restart all nodes with the same `cluster-secret`",
    is_rechecked=True,
)


def blocking(report: ClusterReport) -> list[Finding]:
    return _without_cluster(report) or _with_changed_keys(report)


def _without_cluster(report: ClusterReport) -> list[Finding]:
    """Such a node claims the slots of its keys, whether it was a primary or a replica."""
    fields = report.best.fields
    is_alone = len(report.view) == 1 and len(report.view[0].slots) < SLOT_COUNT
    if not (is_alone and "starling_version" in fields and (keys := key_count(fields))):
        return []
    text = (
        f"{report.entry} has {counted(keys, 'key')} but knows no other member, as after a loss of "
        "nodes.conf. Keep its directory, which may have the only copy"
    )
    remedies = [
        Remedy("If you have its nodes.conf, stop the node, put that file back and start it"),
        Remedy(
            "If the other members still serve all slots, stop the node, move its directory aside, and add it "
            "to them as an empty node"
        ),
        Remedy(
            "If all nodes have lost the file, write a dump.rdb on the last primary of each shard, or else on "
            "one of its replicas",
            f"starling call {report.entry} SAVE",
        ),
        Remedy("Stop all nodes, and set up a new cluster in new, empty directories", follows=True),
        Remedy("Load those files into it", f"starling restore {report.entry} FILE...", follows=True),
    ]
    if report.status.state == "off":
        action = "If this node is meant to be the whole cluster, assign it all slots"
        remedies.append(Remedy(action, f"starling fix {report.entry}"))
    return [KEYS_WITHOUT_CLUSTER.found(report.members, text, *remedies)]


def _with_changed_keys(report: ClusterReport) -> list[Finding]:
    """A member admits a new key by the password, but not while it may have missed a change of passwords.
    Without a majority, it never finds out.
    """
    ids = {
        node_id
        for node in report.nodes.values()
        for node_id in node.fields.get("cluster_changed_key_ids", "").split()
        if node_id in node.suspects and node_id in report.nodes
    }
    voters = set(report.status.voters) or {each.id for each in report.owners}
    if report.best.is_ok or not voters or 2 * len(ids & voters) < len(voters):
        return []
    refused = [each for each in report.members if each.id in ids]
    text = (
        f"The other members refuse {names(refused)} on the cluster bus, because of a new nodes.conf.key. "
        "No data is lost"
    )
    remedies = (
        Remedy("If you have the former nodes.conf.key of each node, put it back and restart the node"),
        Remedy("Add the same random cluster-secret to the configuration of all nodes, and restart them all"),
    )
    return [NODE_KEYS_CHANGED.found(refused, text, *remedies)]
