"""Starts and manages a local cluster of real processes for application tests."""

from __future__ import annotations

import os
import shlex
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import fields, replace
from datetime import timedelta
from functools import partial
from itertools import count
from typing import TYPE_CHECKING, Any, Self

from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD
from starling.tools.lib.client.connection import Access, ServerError, show
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.lib.local.cluster import HOST
from starling.tools.lib.local.managed import (
    CLOSED_PORTS,
    UNMANAGED,
    managed_databases,
    open_plain_ports,
    start_managing,
)
from starling.tools.lib.local.plain_ports import PlainPorts, sentinel_problem
from starling.tools.lib.local.ports import free_port
from starling.tools.lib.local.processes import NODE_COMMAND, prepare
from starling.tools.lib.local.shared_state import command_passwords
from starling.tools.lib.local.tls import tls_files
from starling.tools.lib.members.form import form
from starling.tools.lib.members.joining import copy_shared_passwords
from starling.tools.lib.members.membership import add_node, del_node
from starling.tools.lib.migration.plan import Assignment, assign_roles
from starling.tools.lib.nodes.keyspace import database_sizes
from starling.tools.lib.nodes.topology import own_view, view
from starling.tools.testing.clock import Clock, wait_replicated
from starling.tools.testing.health import refusal
from starling.tools.testing.network import Network, has_own_addresses, own_address
from starling.tools.testing.node import TIMEOUT_S, MisuseError, Node
from starling.tools.testing.options import FAILOVER_PRIMARIES_MIN, Options
from starling.tools.testing.running import RunningCluster
from starling.tools.testing.workspace import Workspace

if TYPE_CHECKING:
    from redis.asyncio import RedisCluster as AsyncRedisCluster

_DEFAULTS = {
    # Without this, a restart would load the AOF that an earlier test has turned on and off.
    "appendonly": "no",
    "appendfsync": "everysec",
    "bind": HOST,
    # Replica migration would leave a shard short of replicas in the next test.
    "cluster-allow-replica-migration": "no",
    # Protected mode accepts only 127.0.0.1, and nodes connect from other loopback addresses.
    "protected-mode": "no",
    "repl-diskless-sync-delay": "0",
    "save": "",
}


class Cluster(RunningCluster):
    """A test cluster whose nodes keep their files in `folder`, or in a temporary folder.

    Use it as a context manager, or call start() and stop(). Keyword arguments replace fields of `options`,
    and any others are directives: `Cluster(replicas=0, maxmemory="100mb")`. Methods that wait raise
    AdminError on timeout.
    """

    def __init__(
        self, folder: str | os.PathLike[str] | None = None, options: Options | None = None, **changes: Any
    ) -> None:
        names = {option.name for option in fields(Options)} - {"port"}  # That is only for a server.
        known = {name: changes.pop(name) for name in names & changes.keys()}
        options = replace(options or Options(), **known)
        self.options = replace(options, directives={**options.directives, **changes})
        self._workspace = Workspace(folder, "*/node.log")
        self.folder = self._workspace.path
        """The folder that holds each node's working directory."""
        self._set_up()

    def _set_up(self) -> None:
        """Creates the certificates and the nodes of a new cluster, without starting them."""
        self._is_spent = False
        self._workspace.create()
        self.tls = tls_files(self.folder) if self.options.tls else None
        # Users who know redis.conf may set the password as a directive instead.
        self._password = self.options.directives.get("requirepass", self.options.password)
        access = Access(
            (self._password,) if self._password else (),
            self.tls.context() if self.tls else None,
            self._command_passwords,
        )
        super().__init__(access, self.tls.ca_file if self.tls else None)
        self._command: Sequence[str] = shlex.split(self.options.server) or NODE_COMMAND
        self._numbers = count()
        self._clock = Clock(self.options)
        self._is_forming = False
        size = self.options.shards * (self.options.replicas + 1) + self.options.spares
        self.has_network_faults = size > 1 and has_own_addresses() and has_own_addresses(size)
        """Whether partition(), delay() and drop() work here. They need a loopback address for each node."""
        first = self._unused_ports(size)
        self._first_nodes = [self._node(port) for port in range(first, first + size)]
        self.nodes = list(self._first_nodes)

    def _command_passwords(self) -> list[str]:
        files = (self.folder / str(node.original_port) / "nodes.conf" for node in self.nodes)
        return command_passwords([*files])

    def _unused_ports(self, size: int) -> int:
        """Returns the first of `size` free ports for which the folder has no files of an earlier cluster."""
        tried = set()
        while (first := free_port(size)) not in tried:
            if not any(
                (self.folder / str(port) / "nodes.conf").exists() for port in range(first, first + size)
            ):
                return first
            tried.add(first)
        raise AdminError(f"{self.folder} is full of earlier clusters: use an empty folder")

    def _node(self, port: int) -> Node:
        node = Node(
            self.folder / str(port),
            own_address(next(self._numbers)) if self.has_network_faults else HOST,
            port,
            self._command,
            self._directives,
            self._access,
            self.event_log,
            self._refuse_bus,
            self._clock.catch_up,
        )
        if self.options.unsharded:
            node.plain_ports = PlainPorts(free_port(), free_port(), free_port())
        elif self.options.one_address:
            node.plain_ports = PlainPorts(free_port())
        return node

    def _refuse_bus(self, port: int) -> None:
        if self.network:
            self.network.call("refuse_bus", port)

    def _directives(self, address: str, port: int) -> Mapping[str, str]:
        options = self.options
        found = _DEFAULTS | {
            **self._clock.directives(),
            "cluster-announce-ip": address,
            "cluster-node-timeout": str(options.node_timeout_ms),
        }
        if self.network:
            self.network.call("add_node", address, port)
            found |= {
                "bind-source-addr": address,
                # Clients are redirected to this address, so they bypass the fault-injecting proxy.
                "cluster-announce-hostname": HOST,
                "cluster-preferred-endpoint-type": "hostname",
            }
        if not options.server:
            can_be_met = options.replicas >= options.required_replicas
            found["cluster-write-acks"] = str(options.write_acks if can_be_met else 0)
        if options.managed:
            found["cluster-replicas"] = str(options.replicas)
            found["cluster-settle-ms"] = str(options.node_timeout_ms)
            # Earlier releases, which `server` may name, know only the older spelling.
            found |= (
                {"cluster-unsharded": "yes"} if options.unsharded else {"cluster-shards": str(options.shards)}
            )
        if options.founds_itself:
            found["cluster-seeds"] = " ".join(
                f"{one.address}:{one.original_port}" for one in self._first_nodes
            )
        if self._password:
            found |= {"requirepass": self._password, "masterauth": self._password}
        if self.tls:
            found |= {**self.tls.options(port), "tls-auth-clients": "optional"}
        if self._is_forming and not options.server:
            found |= managed_databases(options.directives)
        if self._is_forming and options.one_address:
            found |= CLOSED_PORTS
        return {**found, **options.directives, **(UNMANAGED if self._is_forming else {})}

    def __enter__(self) -> Self:
        self.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.stop()

    def start(self) -> None:
        """Starts the nodes, forms a new, empty cluster and waits until it is healthy."""
        if self._is_spent:
            self._set_up()
        self._workspace.open()
        try:
            prepare(self._command)
            if self.has_network_faults:
                self.network = Network(self.folder)
            self._start_and_form()
            self.event_log.begin()
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        """Closes the clients from client(), kills the nodes and deletes a temporary folder."""
        self._clients.close()
        for node in self.nodes:
            node.loss = None
            node.end()
        if self.network:
            self.network.close()
            self.network = None
        self._workspace.close()
        self._is_spent = True

    def _start_and_form(self) -> None:
        options = self.options
        self._is_forming = options.managed and not options.founds_itself
        for node in self.nodes:
            node.start()
        self._is_forming = False
        for node in self.nodes:
            node.wait_until_serving()
        if options.founds_itself:
            self._wait_until_founded()
        else:
            self._form()
        self.wait_ok()
        self._empty()

    def _wait_until_founded(self) -> None:
        self.autopilot.wait_until("the cluster to be founded", lambda status: status.is_stable)
        for address in self.sentinels:
            self._wait("the Sentinel ports", partial(sentinel_problem, address, self._access))

    def _form(self) -> None:
        options = self.options
        clients = {node.admin.address: node.admin for node in self.nodes}
        in_shards = len(clients) - options.spares
        spares = [Assignment(address) for address in list(clients)[in_shards:]]
        form([*assign_roles(list(clients)[:in_shards], options.replicas, primaries_min=1), *spares], clients)
        if options.managed:
            wanted = {**UNMANAGED, **options.directives, "cluster-shards": str(options.primaries)}
            start_managing(clients.values(), {name: wanted[name] for name in UNMANAGED}, TIMEOUT_S)
            for node in self.nodes:
                open_plain_ports(node.admin, node.plain_ports, tls=options.tls)
            self.autopilot.wait_idle()
            if options.shards < FAILOVER_PRIMARIES_MIN:
                self.autopilot.wait_stable()  # Only then do the replicas vote.

    def async_client(self, node: Node | None = None, /, **options: Any) -> AsyncRedisCluster | Any:
        """Like client(), but for redis.asyncio. The client is closed at the latest with its event loop."""
        node = node or self._client_entry()
        create = self._clients.async_plain if node.standalone_port else self._clients.async_cluster
        return create(self.url_of(node), **options)

    def async_cluster_client(self, node: Node | None = None, /, **options: Any) -> AsyncRedisCluster:
        """Like async_client(), but always returns a RedisCluster."""
        return self._clients.async_cluster(self._cluster_url(node or self.entry()), **options)

    def advance(self, seconds: float | timedelta) -> None:
        """Moves the clock that commands see forward, until reset() or stop(). On return, the keys and fields
        that are due have expired, also on connected replicas, and blocked clients have timed out. Paused,
        dead and new nodes catch up later. Failure detection keeps the real time.

        Raises ValueError for a negative time, with another `server`, or with `enable-debug-command no`.
        """
        if self._is_spent or not any(node.pid for node in self.nodes):
            raise MisuseError("the cluster is not started: use it in a `with` block, or call start()")
        self._clock.advance(seconds, self.nodes)
        self.event_log.note(f"advance the clock to {self.ahead_s} s ahead")
        wait_replicated(self.nodes, self.faults.connects)

    @property
    def ahead_s(self) -> float:
        """How far advance() has moved the clock."""
        return self._clock.offset_ms / 1000

    def wait_ok(self, timeout_s: float = TIMEOUT_S) -> None:
        self._require_majority()
        super().wait_ok(timeout_s)

    def wait_failover(self, timeout_s: float = TIMEOUT_S) -> float:
        self._require_majority()
        return super().wait_failover(timeout_s)

    def _require_majority(self) -> None:
        """Raises MisuseError if a primary is lost, and the cluster is too small ever to replace it."""
        if self.options.can_elect:
            return
        away = [node for node in self.nodes if not node.is_running or node in self._cut_off]
        # The test may have added shards, or promoted a replica with CLUSTER FAILOVER TAKEOVER.
        views = [when_loaded(partial(view, node.admin)) for node in self.nodes if node not in away]
        owners = [{member.address[1] for member in members if member.slots} for members in views]
        for node in away:
            if node.loss and all(node.port in each and len(each) < FAILOVER_PRIMARIES_MIN for each in owners):
                raise MisuseError(
                    f"cannot fail over {node}: that takes a replica and at least {FAILOVER_PRIMARIES_MIN} "
                    "primaries, so that a majority is left to vote; call heal(), or use the option `managed`"
                )

    def _set_faults(self, **faults: Any) -> None:
        if len(self._first_nodes) == 1:
            raise MisuseError("network faults need a cluster that starts with at least two nodes")
        super()._set_faults(**faults)

    def add_node(self, primary: Node | None = None) -> Node:
        """Starts a node and adds it as a replica of `primary`, or as a primary without slots. In a
        self-managing cluster it becomes a spare.

        Raises ValueError if `primary` is not a running primary, or is given in a self-managing cluster.
        """
        if primary and self.options.managed:
            raise MisuseError("cannot add a replica: this cluster assigns roles itself, so add a spare")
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
        """Starts an empty node that is not part of the cluster yet. The caller must either add it with join()
        or kill it with its end() method.
        """
        node = self._node(free_port())
        try:
            node.start()
            node.wait_until_serving()
        except BaseException:
            node.end()
            raise
        return node

    def join(self, node: Node, primary: Node | None) -> None:
        """Adds a running, empty node as a replica of `primary`, or as a primary without slots."""
        self.event_log.note(f"add {node.port}" + (f", a replica of {primary.port}" if primary else ""))
        self._clock.catch_up(node)
        if self.options.managed:
            self._wait(f"all nodes to know {node}", partial(self._meet, node))
        else:
            with self._topology() as cluster:
                primary_member = cluster.find(show(primary.admin.address)) if primary else None
                add_node(cluster, node.admin.address, primary_member, lambda _: None)
        self.nodes.append(node)

    def _meet(self, new: Node) -> str:
        """Introduces a node, which the autopilot may give a role at any moment. Returns what is missing."""
        copy_shared_passwords(self.entry().admin, new.admin)
        me, *known = view(new.admin)
        if not known:
            new.admin.call("CLUSTER", "MEET", *self.entry().admin.address)
        unaware = [node for node in self._reachable() if all(one.id != me.id for one in view(node.admin))]
        return f"{unaware[0]} does not" if unaware else ""

    def grow(self, shards: int, spread: str | int | None = None) -> None:
        """Gives a self-managing cluster this number of shards, starts the nodes that it lacks for them, and
        waits until it is stable. `spread` is as for autopilot.scale(). A smaller number leaves spares.
        """
        self.autopilot.scale(shards, spread=spread)
        for _ in range(self.autopilot.status().shape.size - len(self.nodes)):
            self.add_node()
        self.autopilot.wait_stable()
        self.wait_ok()

    def remove_node(self, node: Node) -> None:
        """Removes a node from the cluster and stops it. A primary's slots are moved to the others first. In a
        self-managing cluster the node is drained, which takes a spare if it is in a shard.

        Raises ValueError if the node is not running or is not part of this cluster.
        """
        self._require(node)
        if not node.is_running:
            raise MisuseError(f"{node} is not running, so it cannot be removed")
        self.wait_ok()  # A node rejects the commands of del-node while it loads its primary's data.
        self.event_log.note(f"remove {node.port}")
        if self.options.managed:
            self._drain_and_stop(node)
            return
        if own_view(node.admin).slots:
            self.rebalance(leaving=node)
        with self._topology() as cluster:
            del_node(cluster, cluster.find(show(node.admin.address)), lambda _: None)
        node.end()
        self.nodes.remove(node)

    def _drain_and_stop(self, node: Node) -> None:
        autopilot, node_id = self.autopilot, own_view(node.admin).id
        autopilot.drain(node)
        autopilot.wait_until(f"{node} to be drained", lambda _: node in autopilot.spares(), TIMEOUT_S)
        node.end()
        self.nodes.remove(node)
        autopilot.wait_until(f"{node} to be removed", lambda status: not status.member(node_id), TIMEOUT_S)

    def _unserved(self, lost: Node, key: str) -> str:
        reason = super()._unserved(lost, key)
        if "NOREPLICAS" in reason and self.options.replicas <= self.options.required_replicas:
            return f"{reason} (to accept writes after a failover, use more replicas or write_acks='auto')"
        return reason

    def reset(self) -> None:
        """Prepares the cluster for the next test: heals it, returns to the real time, deletes all data and
        rebalances the slots.

        If it cannot be healed, it is recreated on the same ports.
        """
        try:
            for node in self.nodes:
                if node.is_running:
                    with suppress(AdminError):  # heal() waits for nodes that are not ready.
                        node.admin.call("CLIENT", "UNPAUSE")
            self.heal()
            # An added primary may have no replica, and would then reject FLUSHALL.
            self._require_first_nodes()
            self._clock.rewind(self.nodes)
            self._empty()
            self.rebalance()
        except AdminError as error:
            self.event_log.note(f"recreate the cluster, because it cannot be healed: {error}")
            for node in {*self.nodes, *self._first_nodes}:
                node.end()
                node.clear()
            self.nodes = list(self._first_nodes)
            self._clock.offset_ms = 0
            self._start_and_form()

    def _require_first_nodes(self) -> None:
        if self.nodes != self._first_nodes:
            raise AdminError("nodes were added or removed")
        if self.options.managed:
            self._restore_shape()
        if (found := len(self._primaries())) != self.options.shards:
            raise AdminError(f"there are {found} primaries")

    def _restore_shape(self) -> None:
        """Undoes a test's pause, drains and scaling, and waits for the cluster to follow."""
        autopilot, options = self.autopilot, self.options
        status = autopilot.status()
        for node in self.nodes:
            if own_view(node.admin).id in status.drained:
                autopilot.undrain(node)
        if (status.shape.shards, status.shape.replicas) != (options.shards, options.replicas):
            autopilot.scale(options.shards, options.replicas)
        if status.paused:
            autopilot.resume()
        autopilot.wait_stable(TIMEOUT_S)
        first = NONE_SPREAD if options.founds_itself else ALL_SPREAD
        if first and self.spread != first:
            raise AdminError(f"the spread databases are {self.spread}")
        self._wait(
            f"{first} of the databases to be spread", lambda: "" if self.spread == first else str(self.spread)
        )
        self.wait_ok()

    def _empty(self) -> None:
        self._wait("FLUSHALL to reach all primaries and replicas", self._flush)

    def _flush(self) -> str:
        for node in self._primaries():
            try:
                node.admin.call_all([("FLUSHALL",), ("FUNCTION", "FLUSH")])
            except ServerError as error:
                if not Refusal.UNKNOWN_COMMAND.matches(error):
                    return refusal(node.admin, error)
                if database_sizes(node.admin):  # Without FLUSHALL, reset() must recreate the cluster.
                    raise
            if node.admin.call("WAIT", self.options.replicas, 1000) < self.options.replicas:
                return f"{node} is waiting for its replicas"
        for node in self.nodes:
            node.admin.call("SCRIPT", "FLUSH")
        return ""
