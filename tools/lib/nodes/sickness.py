"""The fields that say why a node is sick: running, but unable to serve or save writes."""

from __future__ import annotations

SICKNESS = "cluster_node_sickness"
"""The field of CLUSTER INFO with the cause. It is absent on a healthy node."""
ENDED_BY = "script_ended_by"
"""The field that the tools add for a BUSY node, with BusyNode.ended_by."""
