"""Turns on the autopilot of a local cluster that has just been formed, and reads its status."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from itertools import chain

from starling.cluster.spec.options import DIRECTIVES
from starling.tools.lib.client.connection import Client, show
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.health.autopilot_status import AutopilotStatus, read_status
from starling.tools.lib.local.plain_ports import PORT_DIRECTIVES, PlainPorts
from starling.tools.lib.nodes.topology import cluster_info

UNMANAGED = {"cluster-shards": "0", "cluster-seeds": ""}
"""The directives with which nodes are started until they have their roles. They would otherwise
find each other and assign roles at the same time.
"""
CLOSED_PORTS = dict.fromkeys(PORT_DIRECTIVES, "0")
"""These go with UNMANAGED, because only a self-managing cluster can have the ports."""


def managed_databases(directives: Mapping[str, str]) -> dict[str, str]:
    """Returns the databases of a self-managing node, which one that starts with UNMANAGED would lack."""
    count = directives.get("databases", str(DIRECTIVES["databases"].default))
    return {"cluster-databases": directives.get("cluster-databases", count)}


def autopilot_status(client: Client) -> AutopilotStatus | None:
    """Returns the status of a cluster that manages itself, and None for any other."""
    # CLUSTER INFO also works for a user without @admin.
    is_managed = "cluster_autopilot_state" in when_loaded(lambda: cluster_info(client))
    return read_status(client, with_members=True) if is_managed else None


def start_managing(
    clients: Collection[Client],
    directives: Mapping[str, str],
    timeout_s: float,
    report: Callable[[str], None] | None = None,
) -> None:
    """Sets the directives that UNMANAGED has replaced, and waits until all nodes know the coordinator."""
    if all(UNMANAGED[name] == value for name, value in directives.items()):
        return
    for client in clients:
        client.call("CONFIG", "SET", *chain(*directives.items()))

    def missing() -> str:
        for client in clients:
            status = read_status(client)
            if status.is_managed and not (status.is_current and status.shape.shards):
                return f"{show(client.address)} reports {status.summary}"
        return ""

    wait_until("a coordinator", missing, timeout_s, report)


def open_plain_ports(client: Client, ports: PlainPorts, *, tls: bool) -> None:
    """Sets the directives that CLOSED_PORTS has replaced."""
    for name, port in ports.directives(tls=tls).items():
        client.call("CONFIG", "SET", name, port)
