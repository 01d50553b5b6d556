"""Clusters of real processes with standalone ports, such as an unsharded one of three nodes."""

from __future__ import annotations

import re
from contextlib import closing

from starling.tools.lib.client.connection import Client
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.ports import free_port
from tests.e2e.managed import TIMEOUT_S, SeededCluster
from tests.support.waiting import until

OPTIONS = {
    "cluster-unsharded": "yes",
    "cluster-shards": "0",
    "cluster-replicas": "2",
    "cluster-node-timeout": "15000",
    "cluster-write-acks-timeout-ms": "5000",  # On a loaded machine, a replica can need over a second.
    "protected-mode": "no",  # A relayed client is never local.
}


class StandalonePortCluster(SeededCluster):
    """`standalone_ports` has each node's standalone port by its `port`."""

    def __init__(self, folder, nodes, *, tls, **options):
        super().__init__(folder, nodes, tls=tls, **options)
        self.standalone_ports = {port: free_port() for port in self.ports}
        directive = "standalone-tls-port" if tls else "standalone-port"
        for port, standalone_port in self.standalone_ports.items():
            self.node_dir(port).add_config(f"{directive} {standalone_port}")

    def plain_call(self, port, *request):
        with closing(self.plain_client(port)) as client:
            return client.call(*request)

    def plain_client(self, port):
        """Returns a new connection to a node's standalone port."""
        return Client((HOST, self.standalone_ports[port]), self.local.access, timeout_s=TIMEOUT_S)


class UnshardedCluster(StandalonePortCluster):
    def __init__(self, folder, *, tls=False, **options):
        super().__init__(folder, 3, tls=tls, **OPTIONS | options)

    def wait_for_roles(self):
        """Waits until either replica could replace the primary. Returns the primary's port and theirs."""
        status = self.wait_for_status("three voters", lambda one: one.is_stable and len(one.voters) == 3)
        self.wait_until_ok(TIMEOUT_S)
        primary = status.member(status.coordinator).port
        if self.local.layout.options["cluster-write-acks"] != "0":
            until("both replicas to be in sync", lambda: len(self.in_sync(primary)) == 2, TIMEOUT_S)
        return primary, [port for port in self.standalone_ports if port != primary]

    def in_sync(self, primary):
        agreed = re.findall(r"Agreed in-sync set: (.*)", self.log(primary))
        return agreed[-1].split() if agreed else []
