"""A self-managing cluster of real processes, which are given directives and no admin commands."""

from __future__ import annotations

import time
from contextlib import contextmanager, suppress

from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.autopilot_status import AutopilotStatus, read_status
from starling.tools.lib.local.cluster import HOST, LocalCluster
from starling.tools.lib.local.layout import Layout
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND
from tests.e2e.cluster import RunningCluster
from tests.support.durability import LIKE_REDIS

TIMEOUT_S = 180.0
POLL_S = 0.2
"""Asking all nodes for their members more often would cost more CPU time than the steps do."""
OPTIONS = {"cluster-write-acks": "1", "cluster-node-timeout": "2000", "repl-diskless-sync-delay": "0"}


def directives(first_port, **more):
    """Returns the directives for three shards with one replica each, with the first three nodes as seeds."""
    seeds = " ".join(f"{HOST}:{port}" for port in range(first_port, first_port + 3))
    shape = {"cluster-shards": "3", "cluster-replicas": "1"}
    return {"cluster-seeds": seeds, **shape, "cluster-settle-ms": "1000", **more}


class ManagedView:
    """Adds methods for inspecting the autopilot to a RunningCluster."""

    @property
    def port(self):
        return self.running_ports()[0]

    def status(self):
        """Returns the coordinator's status, or else that of another node."""
        found = AutopilotStatus()
        for port in self.running_ports():
            with suppress(AdminError):
                found = read_status(self.client(port), with_members=True)
                if found.coordinator == found.myself:
                    break
        return found

    def wait_for_status(self, what, holds):
        """Waits for a status of the coordinator that satisfies `holds`, and returns it."""
        seen = []

        def missing():
            time.sleep(POLL_S if seen else 0)
            seen[:] = [status := self.status()]
            is_there = status.coordinator and status.coordinator == status.myself and holds(status)
            members = [(one.port, one.role, one.slots, one.health) for one in status.members]
            return "" if is_there else f"{status.summary}; {members}"

        wait_until(what, missing, TIMEOUT_S)
        return seen[0]

    def wait_for_shape(self, shards, spares):
        """Waits until the cluster is stable with these numbers, and every member is up."""
        wanted = sorted(["primary", "replica"] * shards + ["spare"] * spares)

        def has_shape(status):
            roles = sorted(one.role if one.health == "ok" else one.health for one in status.members)
            return status.is_stable and roles == wanted

        return self.wait_for_status(f"{shards} shards and {spares} spares", has_shape)


class SeededCluster(ManagedView, RunningCluster):
    """Blank nodes in three zones, which find each other and found a cluster."""

    def __init__(self, folder, nodes, *, tls, command=NODE_COMMAND, real_defaults=False, **options):
        port = free_port(nodes)
        chosen = {**OPTIONS, "appendonly": "yes", "appendfsync": "everysec"}
        if real_defaults:
            chosen = {name: value for name, value in chosen.items() if name not in LIKE_REDIS}
        chosen |= directives(port, **options)
        self.local = LocalCluster(folder, Layout(port, nodes, 0, chosen, tls), command)
        for index, node_dir in enumerate(self.local.node_dirs):
            node_dir.add_config(f"availability-zone eu-1{'abc'[index % 3]}")

    def __enter__(self):
        try:
            for node_dir in self.local.node_dirs:
                self.local.start(node_dir)
        except BaseException:
            self.stop()
            raise
        return self


@contextmanager
def phase(name, writer=None):
    """Prints how long a block took, and waits for writes after it. `pytest -s` shows the output."""
    started_s, before = time.monotonic(), (writer.count, len(writer.errors)) if writer else None
    yield
    took = f"{name}: {time.monotonic() - started_s:.1f} s"
    if writer:
        writer.wait_for_writes(20)
        took += f", {writer.count - before[0]} writes acknowledged, {len(writer.errors) - before[1]} refused"
    print(took)
