"""Finds the shards of a cluster or of a standalone server, at the addresses that clients use."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace

from starling.tools.lib.client.connection import (
    Access,
    Address,
    Client,
    Clients,
    ServerError,
    UnreachableError,
    as_dict,
    config,
    info,
    numeric,
    show,
)
from starling.tools.lib.client.refusals import hidden_cluster
from starling.tools.lib.client.waiting import loaded_cluster_text, when_loaded
from starling.tools.lib.nodes.identity import (
    ClusterIdentity,
    ReplicationIdentity,
    WrongServerError,
    lacks_cluster,
)
from starling.tools.lib.nodes.replicas import listed_replicas
from starling.tools.lib.nodes.slots import ALL_SLOTS, SLOT_COUNT, show_ranges
from starling.tools.lib.nodes.topology import UNUSABLE_FLAGS, Member, parse_nodes


@dataclass
class Shard:
    """A primary with its slots and replicas. A standalone server is a shard with all slots and no id."""

    primary: Address
    slots: frozenset[int]
    replicas: list[Address]
    id: str = ""
    epoch: int = 0
    open_slots: frozenset[int] = frozenset()


@dataclass
class Layout:
    """Each reachable primary as it describes itself, and the reasons why the others were not reached."""

    shards: list[Shard]
    unreachable: list[str] = field(default_factory=list)
    members: list[Member] = field(default_factory=list)

    @property
    def serving(self) -> list[Shard]:
        """The shards that own slots, in slot order."""
        return sorted((shard for shard in self.shards if shard.slots), key=lambda shard: min(shard.slots))

    @property
    def uncovered(self) -> frozenset[int]:
        """The slots that no reachable primary claims."""
        return ALL_SLOTS.difference(*(shard.slots for shard in self.shards))

    def require_disjoint(self) -> None:
        """Raises UnreachableError while a replaced primary still claims its slots."""
        if sum(len(shard.slots) for shard in self.shards) + len(self.uncovered) > SLOT_COUNT:
            raise UnreachableError("two primaries claim the same slots")

    def describe_uncovered(self) -> str:
        """Names the uncovered slots, and the primaries that could not be reached."""
        reasons = f" ({'; '.join(self.unreachable)})" if self.unreachable else ""
        return f"no reachable primary serves the slots {show_ranges(self.uncovered)}{reasons}"


class Nodes:
    """The connections to the nodes of the cluster, or to the standalone server, at `entry`.

    A primary that is loading its data is waited for, and `report` receives its progress.
    Every connection that is made with `self.access` checks that the expected node answers.
    """

    def __init__(self, entry: Address, access: Access, report: Callable[[str], None]) -> None:
        self.entry = entry
        self._scouts = Clients(access)
        """Unchecked connections, which only find out who is where."""
        self._seeds = [entry]
        self._ids: set[str] = set()
        self.addresses: set[Address] = set()
        """The addresses of all members that a layout has listed, including failed ones."""
        self._report = report
        self._wait_until_loaded(first := self._scouts[entry])
        fields = info(first, "cluster")
        self.is_cluster = fields.get("cluster_enabled") == "1"
        self.is_managed = "cluster_autopilot_enabled" in fields
        self.identity = ClusterIdentity(entry)
        self._replication: ReplicationIdentity | None = None
        if self.is_cluster:
            access = replace(access, identify=self.identity.check)
        elif config(first, "cluster-enabled") != "yes":  # A standalone port stands for changing nodes.
            self._replication = ReplicationIdentity(first)
            access = replace(access, identify=self._replication.check)
        self.access = access
        self._clients = Clients(access)
        if not self.is_cluster:
            self._clients[entry], first.identify = self._scouts.pop(entry), access.identify

    def client(self, address: Address) -> Client:
        """Returns the cached connection to a node."""
        return self._clients[address]

    def close(self) -> None:
        self._clients.close()
        self._scouts.close()

    def replicas(self, address: Address, state: str = "") -> list[Address]:
        """Returns the replicas that a standalone server lists, and notes the id that they must have."""
        found = listed_replicas(self.client(address), state)
        if self._replication is not None:
            self._replication.learn(info(self.client(address), "replication"))
        return found

    def layout(self) -> Layout:
        """Reads the current layout. Raises UnreachableError if no known node answers."""
        if not self.is_cluster:
            return Layout([self._standalone()])
        members = self._members()
        layout = Layout([], members=members)
        for member in members:
            if member.is_primary:
                try:
                    self._add_shard(layout, member, members)
                except UnreachableError as error:
                    layout.unreachable.append(str(error))
        return layout

    def _wait_until_loaded(self, client: Client) -> None:
        try:
            when_loaded(lambda: client.call("PING"), self._report)
        except ServerError as error:
            if error.code not in ("NOPERM", "MASTERDOWN", "MISCONF"):
                raise

    def _standalone(self) -> Shard:
        self._wait_until_loaded(self.client(self.entry))
        if hidden_cluster(self.client(self.entry)):
            return Shard(self.entry, ALL_SLOTS, [])  # The replicas' standalone ports lead to the primary too.
        return Shard(self.entry, ALL_SLOTS, self.replicas(self.entry, "online"))

    def _members(self) -> list[Member]:
        """Returns the members as the first known node that answers lists them."""
        failure = UnreachableError("no node of the cluster can be reached")
        for seed in dict.fromkeys((*self._seeds, self.entry)):
            try:
                members = self._view(seed)
                endpoints = self._endpoints(seed)
            except UnreachableError as error:
                failure = error
                continue
            # A node that was reset knows only itself, and would show all slots uncovered.
            if self._ids and (members[0].id not in self._ids or len(members) == 1 < len(self._ids)):
                continue
            if self.identity.ids.get(seed) != members[0].id:
                members[0].address = self._own_address(endpoints.get(members[0].id), members[0])
            for member in members[1:]:
                member.address = self._reachable(endpoints.get(member.id), member)
            self.identity.expect(members)
            self.addresses.update(member.address for member in members)
            self._ids = {member.id for member in members}
            self._seeds = [member.address for member in members if not member.flags & UNUSABLE_FLAGS]
            return members
        raise failure

    def _view(self, address: Address) -> list[Member]:
        try:
            return parse_nodes(loaded_cluster_text(self._scouts[address], "NODES"), address)
        except ServerError as error:
            if self._ids and lacks_cluster(error):
                raise WrongServerError(address, "node") from error
            if error.code != "LOADING":
                raise
            raise UnreachableError(f"{show(address)} is loading its data") from error

    def _endpoints(self, seed: Address) -> dict[str, Address]:
        """Returns the address that clients are given for each node id. It may be a hostname, or an IP address
        other than the one that the nodes use among themselves.
        """
        found = {}
        with suppress(ServerError):
            # CLUSTER SLOTS would omit new replicas and primaries without slots.
            for shard in map(as_dict, self._scouts[seed].call("CLUSTER", "SHARDS")):
                for node in map(as_dict, shard[b"nodes"]):
                    host, port = node.get(b"endpoint"), node.get(b"tls-port" if self.access.tls else b"port")
                    if port and host != b"?":
                        found[node[b"id"].decode()] = (host.decode() if host else seed[0], port)
        uses = Counter(found.values())  # An endpoint that several nodes share is a load balancer's.
        return {node_id: endpoint for node_id, endpoint in found.items() if uses[endpoint] == 1}

    def _own_address(self, endpoint: Address | None, seed: Member) -> Address:
        """Replaces the address at which a node was found, which may be a load balancer's, unless it is the
        only way to the node, as a tunnel is.
        """
        if seed.address in (endpoint, seed.listed) or numeric(seed.address) == [seed.listed]:
            return seed.address
        for address in dict.fromkeys((endpoint or seed.listed, seed.listed)):
            with suppress(UnreachableError, ServerError):
                if all(address) and self._view(address)[0].id == seed.id:
                    return address
        return seed.address

    def _reachable(self, endpoint: Address | None, member: Member) -> Address:
        """Prefers a node's client endpoint, but falls back to its address in CLUSTER NODES, because a host
        inside the cluster's network may be unable to reach the endpoint.
        """
        if endpoint is None or endpoint == member.address or member.flags & UNUSABLE_FLAGS:
            return member.address
        for address in sorted((endpoint, member.address), key=lambda each: each not in self._seeds):
            with suppress(UnreachableError):
                if self._view(address)[0].id == member.id:
                    return address
        return endpoint

    def _add_shard(self, layout: Layout, member: Member, members: list[Member]) -> None:
        if flags := member.flags & UNUSABLE_FLAGS:
            name = member.id if "noaddr" in flags else show(member.address)
            raise UnreachableError(f"{name} is marked {','.join(sorted(flags))}")
        self._wait_until_loaded(self._scouts[member.address])
        own = self._view(member.address)[0]
        if own.id != member.id:
            raise WrongServerError(member.address, "node")
        if not own.is_primary:
            raise UnreachableError(f"{show(member.address)} has become a replica")
        replicas = [
            each.address
            for each in members
            if each.primary_id == own.id and not each.flags & {*UNUSABLE_FLAGS, "fail?"}
        ]
        open_slots = frozenset((*own.migrating, *own.importing))
        layout.shards.append(Shard(own.address, own.slots, replicas, own.id, own.epoch, open_slots))
