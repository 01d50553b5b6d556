"""A cluster of real processes for tests of what uses one: its nodes fail when they are told to."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import Self

from starling.tools.admin.client import Access, AdminError, ServerError, show
from starling.tools.admin.form import form
from starling.tools.admin.membership import add_node, del_node
from starling.tools.admin.plan import assign_roles
from starling.tools.testing.health import ask, refusal
from starling.tools.testing.network import Network, has_own_addresses, own_address
from starling.tools.testing.node import MisuseError, Node
from starling.tools.testing.options import Options
from starling.tools.testing.running import RunningCluster
from starling.tools.up.local import HOST
from starling.tools.up.ports import free_port
from starling.tools.up.processes import NODE_COMMAND, prepare
from starling.tools.up.tls import tls_files

_DEFAULTS = {
    "bind": HOST,
    # A replica that went to another shard would be missing in the next test.
    "cluster-allow-replica-migration": "no",
    "protected-mode": "no",  # of 127.0.0.0/8 it lets in 127.0.0.1 alone
    "repl-diskless-sync-delay": "0",
    "save": "",
}


class Cluster(RunningCluster):
    """Its nodes keep their files in `folder`. A context manager: within it the cluster runs. What it waits
    for in vain raises AdminError."""

    def __init__(self, folder: Path, options: Options | None = None) -> None:
        self.options = options or Options()
        self.tls = tls_files(folder) if self.options.tls else None
        # Who knows redis.conf says it so.
        self._password = self.options.directives.get("requirepass", self.options.password)
        access = Access((self._password,) if self._password else (), self.tls.context() if self.tls else None)
        super().__init__(access, self.tls.authority if self.tls else None)
        self._folder = folder
        self._command: Sequence[str] = shlex.split(self.options.server) or NODE_COMMAND
        self._numbers = count()
        self._has_network = has_own_addresses()
        size = self.options.primaries * (self.options.replicas + 1)
        first = free_port(size)
        self._first_nodes = [self._node(port) for port in range(first, first + size)]
        self.nodes = list(self._first_nodes)

    def _node(self, port: int) -> Node:
        return Node(
            self._folder / str(port),
            own_address(next(self._numbers)) if self._has_network else HOST,
            port,
            self._command,
            self._directives,
            self._access,
            self.journal,
        )

    def _directives(self, address: str, port: int) -> Mapping[str, str]:
        options = self.options
        found = _DEFAULTS | {
            "cluster-announce-ip": address,
            "cluster-node-timeout": str(options.node_timeout_ms),
        }
        if self.network:
            self.network.call("carry", address, port)
            found |= {
                "bind-source-addr": address,
                # Clients are told this one, and go past the network of the nodes.
                "cluster-announce-hostname": HOST,
                "cluster-preferred-endpoint-type": "hostname",
            }
        if not options.server and options.replicas:
            found["cluster-write-acks"] = str(options.write_acks)
        if self._password:
            found |= {"requirepass": self._password, "masterauth": self._password}
        if self.tls:
            found |= {**self.tls.options(port), "tls-auth-clients": "optional"}
        return {**found, **options.directives}

    def __enter__(self) -> Self:
        prepare(self._command)
        try:
            if self._has_network:
                self.network = Network(self._folder)
            self._begin()
            self.journal.begin()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.loss = None
            node.end()
        if self.network:
            self.network.close()

    def _begin(self) -> None:
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_until_serving()
        clients = {node.admin.address: node.admin for node in self.nodes}
        form(assign_roles(list(clients), self.options.replicas), clients)
        self.wait_ok()
        self._empty()

    def add_node(self, primary: Node | None = None) -> Node:
        """Starts an empty node and has it join: as a replica of `primary`, or as a primary without slots.
        Raises ValueError when that is no primary that runs."""
        if primary:
            self._require_primary(primary)
        node = self.start_node()
        try:
            self.join(node, primary)
        except BaseException:
            node.end()
            raise
        return node

    def start_node(self) -> Node:
        """Starts an empty node. The caller has it join, or ends it."""
        node = self._node(free_port())
        try:
            node.start()
            node.wait_until_serving()
        except BaseException:
            node.end()
            raise
        return node

    def join(self, node: Node, primary: Node | None) -> None:
        """Adds an empty node that runs: as a replica of `primary`, or as a primary without slots."""
        self.journal.note(f"add {node.port}" + (f", a replica of {primary.port}" if primary else ""))
        with self._topology() as cluster:
            followed = cluster.find(show(primary.admin.address)) if primary else None
            add_node(cluster, node.admin.address, followed, lambda _: None)
        self.nodes.append(node)

    def remove_node(self, node: Node) -> None:
        """Takes a node out of the cluster, and ends it. A primary's slots go to the others first. Raises
        ValueError when it is no node that runs."""
        self._require(node)
        if not node.is_running:
            raise MisuseError(f"{node} is not running: it can't be told to leave")
        self.wait_ok()  # A node that loads its primary's data can't be told to leave.
        self.journal.note(f"remove {node.port}")
        if ask(node.admin).me.slots:
            self.rebalance(leaving=node)
        with self._topology() as cluster:
            del_node(cluster, cluster.find(show(node.admin.address)), lambda _: None)
        node.end()
        self.nodes.remove(node)

    def _unserved(self, lost: Node, key: str) -> str:
        reason = super()._unserved(lost, key)
        if "NOREPLICAS" in reason and self.options.replicas <= self.options.write_acks:
            return f"{reason} (to outlive its primary a shard needs more replicas, or write_acks=0)"
        return reason

    def reset(self) -> None:
        """Makes the cluster as good as new for the next test: healed, empty, and the slots spread evenly. One
        that can't be healed is formed anew, at the same ports."""
        try:
            for node in self.nodes:
                if node.is_running:
                    with suppress(AdminError):  # heal() waits for one that is not ready
                        node.admin.call("CLIENT", "UNPAUSE")
            self.heal()
            self._require_first_nodes()  # Another primary may have no replica, and can't be emptied then.
            self._empty()
            self.rebalance()
        except AdminError as error:
            self.journal.note(f"form the cluster anew, since it can't be healed: {error}")
            for node in {*self.nodes, *self._first_nodes}:
                node.end()
                node.clear()
            self.nodes = list(self._first_nodes)
            self._begin()

    def _require_first_nodes(self) -> None:
        if self.nodes != self._first_nodes:
            raise AdminError("nodes were added or removed")
        if (found := len(self._primaries())) != self.options.primaries:
            raise AdminError(f"there are {found} primaries")

    def _empty(self) -> None:
        self._wait("all primaries to take writes, and their replicas", self._flush)

    def _flush(self) -> str:
        for node in self._primaries():
            try:
                node.admin.call_all([("FLUSHALL",), ("FUNCTION", "FLUSH")])
            except ServerError as error:
                return refusal(node.admin, error)
            if node.admin.call("WAIT", self.options.replicas, 1000) < self.options.replicas:
                return f"{node} waits for its replicas"
        for node in self.nodes:
            node.admin.call("SCRIPT", "FLUSH")
        return ""
