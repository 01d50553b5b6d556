"""Implements `starling create --ensure`, for jobs that run every time the nodes are started.

Such a job may start before the nodes do, and it or a node may be killed at any point. It keeps no state of
its own: the nodes show how far an earlier run got, and each step is safe to repeat.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from starling.tools.lib.autopilot.manual_changes import require_no_founders
from starling.tools.lib.client.connection import Access, Address, Client, UnreachableError, show
from starling.tools.lib.client.waiting import wait_until
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.advice import slow_failover
from starling.tools.lib.health.bus import BUS_UNREACHABLE
from starling.tools.lib.health.links import REPLICA_SYNCING
from starling.tools.lib.health.nodes import NOT_READY
from starling.tools.lib.health.settling import unsettled
from starling.tools.lib.health.slots import VIEWS_DIFFER
from starling.tools.lib.health.writes import WRITES_AWAIT_SYNC
from starling.tools.lib.members.form import all_met, meet_unknown, resolve
from starling.tools.lib.migration.plan import Assignment, assign_roles
from starling.tools.lib.nodes.slots import from_ranges
from starling.tools.lib.nodes.topology import Member, known_ids, view

TIMEOUT_S = 120.0
"""How long each step may wait, apart from loading data. Containers start slowly on a busy machine."""


def ensure_cluster(
    addresses: Sequence[Address], replicas: int, access: Access, report: Callable[[str], None]
) -> None:
    """Waits for the nodes, forms them into a cluster unless that was done before, and waits until it is up.

    It finishes an interrupted `create`, and changes nothing in any other cluster. Raises AdminError.
    """
    assign_roles(addresses, replicas)  # Reject too few nodes before waiting for them.
    nodes = _Nodes(addresses, replicas, access)

    def wait(what: str, missing: Callable[[], str]) -> None:
        wait_until(what, partial(_unless_unreachable, missing), TIMEOUT_S, report)

    try:
        wait("all nodes to answer", nodes.survey)
        if nodes.is_unfinished():
            require_no_founders(nodes.clients.values())
            report("Forming the cluster")
            wait("all nodes to take their slots", nodes.assign_slots)
            wait("all nodes to know each other", nodes.meet)
            wait("the replicas to sync", nodes.attach_replicas)
            members = list(addresses)
            for line in slow_failover(nodes.clients[addresses[0]]) if replicas else ():
                report(line)
        else:
            members = nodes.members()
            report("The cluster exists already")
        for address in addresses:
            if address not in members:
                report(f"[WARNING] {show(address)} is not in the cluster; `starling add-node` adds it")
        wait("all nodes to report cluster_state:ok", partial(nodes.why_not_ok, members))
    finally:
        for client in nodes.clients.values():
            client.close()
    report(f"[OK] {len(members)} nodes, cluster_state:ok")


def _unless_unreachable(missing: Callable[[], str]) -> str:
    try:
        return missing()
    except UnreachableError as error:
        return str(error)


def _planned_slots(role: Assignment) -> frozenset[int]:
    return from_ranges([role.slots] if role.slots else [])


class _Nodes:
    """The nodes, by the addresses that the user gave. Each step returns what is still missing, or ""."""

    def __init__(self, addresses: Sequence[Address], replicas: int, access: Access) -> None:
        self.clients = {address: Client(address, access) for address in addresses}
        self._replicas = replicas
        self._views: dict[Address, list[Member]] = {}
        self._ids: dict[Address, str] = {}
        self._with_keys: list[Address] = []
        self._roles: list[Assignment] = []

    def survey(self) -> str:
        """Reads the state of every node, and plans the same roles as `starling create`."""
        self._views = {address: view(client) for address, client in self.clients.items()}
        self._ids = {address: members[0].id for address, members in self._views.items()}
        self._with_keys = [
            address for address, client in self.clients.items() if "keys=" in client.text("INFO", "keyspace")
        ]
        resolved = [resolve(address) for address in self.clients]
        given = dict(zip(resolved, self.clients, strict=True))
        self._roles = [
            Assignment(given[one.address], one.slots, given[one.primary] if one.primary else None)
            for one in assign_roles(resolved, self._replicas)
        ]
        return ""

    def is_unfinished(self) -> bool:
        """Whether the nodes are in a state that `create` passes through before its last command.

        It assigns all slots, then introduces all nodes, and then attaches the replicas. Any other state is
        the result of a failover, a lost disk or an operator's decision, and must not be undone.
        """
        ids = set(self._ids.values())
        known = [known_ids(members) for members in self._views.values()]
        if not all(each <= ids for each in known):
            return False
        have_met, are_alone = all(each == ids for each in known), all(len(each) == 1 for each in known)
        if self._with_keys and not have_met:
            return False
        lacks_replica = False
        for role in self._roles:
            me = self._views[role.address][0]
            if me.slots != _planned_slots(role) and (me.slots or not are_alone):
                return False
            if me.primary_id and not (have_met and role.primary and me.primary_id == self._ids[role.primary]):
                return False
            if me.migrating or me.importing:
                return False
            lacks_replica |= role.primary is not None and me.primary_id is None
        return lacks_replica or not have_met

    def members(self) -> list[Address]:
        """Returns the nodes that belong to the existing cluster. Raises AdminError if there is none."""
        ids = set(self._ids.values())
        clusters = [known_ids(each) for each in self._views.values() if any(member.slots for member in each)]
        if not clusters:
            raise AdminError("the nodes are not empty, but none of them owns slots: reset them first")
        largest = max(clusters, key=lambda known: len(known & ids))
        return [address for address, node_id in self._ids.items() if node_id in largest]

    def assign_slots(self) -> str:
        """Gives each node its slots, and a distinct config epoch so that no two slot claims can tie."""
        for epoch, role in enumerate(self._roles, 1):
            client = self.clients[role.address]
            me, *others = view(client)
            if role.slots and not me.slots:
                client.call("CLUSTER", "ADDSLOTSRANGE", *role.slots)
            if not me.epoch and not others:
                client.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)
        return ""

    def meet(self) -> str:
        """Makes the first node meet those that it does not know, and checks that all know each other."""
        meet_unknown({node_id: self.clients[address] for address, node_id in self._ids.items()})
        return all_met(list(self.clients.values()), set(self._ids.values()))

    def attach_replicas(self) -> str:
        """Attaches each replica that has no primary, and checks that every node sees all replicas in sync."""
        replicas = {role.address: role.primary for role in self._roles if role.primary}
        for address, primary in replicas.items():
            me = view(self.clients[address])[0]
            # A replica may have taken over already, if its primary was killed meanwhile.
            if me.is_primary and not me.slots:
                self.clients[address].call("CLUSTER", "REPLICATE", self._ids[primary])
        return unsettled(self.clients.values(), BUS_UNREACHABLE, VIEWS_DIFFER, REPLICA_SYNCING)

    def why_not_ok(self, members: Sequence[Address]) -> str:
        """Checks that these nodes report cluster_state:ok, and that write acks no longer hold up writes."""
        return unsettled((self.clients[each] for each in members), NOT_READY, WRITES_AWAIT_SYNC)
