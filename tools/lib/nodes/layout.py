"""Finds the shards of a cluster or of a standalone server, at the addresses that clients use."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field, replace

from starling.protocol.spread import ALL_SPREAD, NONE_SPREAD, Spread, parse_spread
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
from starling.tools.lib.client.waiting import when_loaded
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.identity import ClusterIdentity, ReplicationIdentity
from starling.tools.lib.nodes.replicas import listed_replicas
from starling.tools.lib.nodes.slots import ALL_SLOTS, SLOT_COUNT, show_ranges
from starling.tools.lib.nodes.standalone import find_servers, routing_node
from starling.tools.lib.nodes.topology import UNUSABLE_FLAGS, Cluster, Member, view


@dataclass
class Shard:
    """A primary with its slots and replicas. A standalone server is a shard with all slots and no id."""

    primary: Address
    replicas: list[Address]
    slots: frozenset[int] = ALL_SLOTS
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
        self._unchecked = access
        self._topology: _ClientTopology | None = None
        self.addresses: set[Address] = set()
        """The addresses of all members that a layout has listed, including failed ones."""
        self._report = report
        self._wait_until_loaded(first := Client(entry, access))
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
        if self.is_cluster:
            first.close()
        else:
            self._clients[entry], first.identify = first, access.identify

    def client(self, address: Address) -> Client:
        """Returns the cached connection to a node."""
        return self._clients[address]

    def close(self) -> None:
        self._clients.close()
        if self._topology is not None:
            self._topology.close()

    def servers(self, known: Iterable[Address]) -> dict[Address, dict[str, str] | AdminError]:
        """Asks these standalone servers and all their replicas, as find_servers() does."""
        return find_servers(self.client, known, self._replication)

    def layout(self) -> Layout:
        """Reads the current layout. Raises UnreachableError if no known node answers.

        It asks only the primaries, so that a hung replica delays nothing, and thus lacks chained replicas.
        """
        if not self.is_cluster:
            return Layout([self._standalone()])
        if self._topology is None:
            self._topology = _ClientTopology(self.entry, self._unchecked, report=self._report)
        else:
            self._topology.reload()
        topology = self._topology
        layout = Layout([], [*topology.lost.values()], topology.seed_view)
        listed = {each.id for each in layout.members if each.is_primary}
        demoted = (each for each in topology.members if each.id in listed and not each.is_primary)
        layout.unreachable += (f"{show(each.address)} has become a replica" for each in demoted)
        self.identity.expect(layout.members)
        self.addresses.update(member.address for member in layout.members)
        healthy = [each for each in layout.members if not each.flags & {*UNUSABLE_FLAGS, "fail?"}]
        for own in topology.primaries:
            replicas = [each.address for each in healthy if each.primary_id == own.id]
            open_slots = frozenset((*own.migrating, *own.importing))
            layout.shards.append(Shard(own.address, replicas, own.slots, own.id, own.epoch, open_slots))
        return layout

    def spread(self, layout: Layout) -> Spread:
        """Reads the spread databases. It uses INFO, because the tools' users may lack CLUSTER INFO."""
        if not self.is_managed:
            return ALL_SPREAD if self.is_cluster else NONE_SPREAD
        client = self.client(next((each.primary for each in layout.serving), self.entry))
        if listed := info(client, "cluster").get("cluster_spread_databases"):
            return parse_spread(listed)
        # Release 2.0 lacks that field, and its clusters never change their kind.
        if unsharded := config(client, "cluster-unsharded"):
            return NONE_SPREAD if unsharded == "yes" else ALL_SPREAD
        return NONE_SPREAD if [each.slots for each in layout.serving] == [ALL_SLOTS] else ALL_SPREAD

    def _wait_until_loaded(self, client: Client) -> None:
        try:
            when_loaded(lambda: client.call("PING"), self._report)
        except ServerError as error:
            if error.code not in ("NOPERM", "MASTERDOWN", "MISCONF"):
                raise

    def _standalone(self) -> Shard:
        self._wait_until_loaded(client := self.client(self.entry))
        if hidden_cluster(client):
            return Shard(self.entry, [])  # The replicas' standalone ports lead to the primary too.
        fields = info(client, "replication")
        if self._replication is not None:
            self._replication.learn(fields)
        return Shard(self.entry, listed_replicas(fields, "online"))


def nodes_with_streams(entry: Address, access: Access, report: Callable[[str], None]) -> Nodes:
    """Like Nodes(), for a tool that reads snapshots or streams. It bypasses a routing standalone port."""
    nodes = Nodes(entry, access, report)
    with ExitStack() as stack:
        stack.callback(nodes.close)
        if not nodes.is_cluster and (node := routing_node(nodes.client(entry), access)):
            return Nodes(node, access, report)
        stack.pop_all()
    return nodes


class _ClientTopology(Cluster):
    """A Cluster at the addresses that clients use. Its connections only find out who is where."""

    asks_replicas = False

    def _load_from(self, first: list[Member]) -> None:
        seed, endpoints = first[0], self._endpoints(first[0].address)
        last = {each.id: each.address for each in self.members}
        # The seed's address may be a load balancer's. It stays if it is the only way there, as a tunnel is.
        own = endpoints.get(seed.id, seed.listed), seed.listed
        if seed.address not in (last.get(seed.id), *own) and numeric(seed.address) != [seed.listed]:
            seed.address = self._first_to_answer(seed, own) or seed.address
        for member in first[1:]:
            endpoint = endpoints.get(member.id, member.listed)
            if endpoint != member.listed and not member.flags & UNUSABLE_FLAGS:
                # A host inside the cluster's network may be unable to reach the endpoint.
                both = sorted((endpoint, member.listed), key=lambda each: each != last.get(member.id))
                member.address = self._first_to_answer(member, both) or endpoint
        super()._load_from(first)

    def _first_to_answer(self, member: Member, addresses: Iterable[Address]) -> Address | None:
        for address in dict.fromkeys(addresses):
            with suppress(UnreachableError, ServerError):
                if all(address) and view(self.client(address))[0].id == member.id:
                    return address
        return None

    def _endpoints(self, seed: Address) -> dict[str, Address]:
        """Returns the address that clients are given for each node id. It may be a hostname, or an IP address
        other than the one that the nodes use among themselves.
        """
        found = {}
        with suppress(ServerError):
            # CLUSTER SLOTS would omit new replicas and primaries without slots.
            for shard in map(as_dict, self.client(seed).call("CLUSTER", "SHARDS")):
                for node in map(as_dict, shard[b"nodes"]):
                    host, port = node.get(b"endpoint"), node.get(b"tls-port" if self.access.tls else b"port")
                    if port and host != b"?":
                        found[node[b"id"].decode()] = (host.decode() if host else seed[0], port)
        uses = Counter(found.values())  # An endpoint that several nodes share is a load balancer's.
        return {node_id: endpoint for node_id, endpoint in found.items() if uses[endpoint] == 1}
