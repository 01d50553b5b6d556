"""Checks who answers on a new connection, as `Client.identify`.

An address proves nothing: that of a dead node may be reused, and a load balancer's leads to any node.
The checks use CLUSTER NODES and INFO, which every user of the tools may run, unlike CLUSTER MYID.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from starling.tools.lib.client.connection import (
    Address,
    Client,
    ServerError,
    UnreachableError,
    config,
    info,
    numeric,
    show,
)
from starling.tools.lib.client.refusals import Refusal
from starling.tools.lib.nodes.replicas import primary_of
from starling.tools.lib.nodes.topology import UNUSABLE_FLAGS, Member, known_ids, parse_nodes

_ENTRY_RECONNECTS = 40


class WrongServerError(UnreachableError):
    """Another server answers at a node's address, so the node itself is unreachable."""

    def __init__(self, address: Address, kind: str) -> None:
        super().__init__(f"{show(address)} now has a different {kind} id")


class ClusterIdentity:
    """Recognizes the nodes of a cluster. `ids` has the node that is expected at each address."""

    def __init__(self, entry: Address) -> None:
        self._entry = entry
        self.ids: dict[Address, str] = {}

    def expect(self, members: Iterable[Member]) -> None:
        """Of two members with one address, the healthy one has taken it over."""
        ranked = sorted(members, key=lambda each: not each.flags & {*UNUSABLE_FLAGS, "fail?"})
        self.ids = {each.address: each.id for each in ranked if not each.flags & {"noaddr", "handshake"}}

    def check(self, client: Client) -> None:
        ids = self.ids

        def is_expected(view: list[Member]) -> bool:
            if client.address in ids:
                return view[0].id == ids[client.address]
            # A redirect may lead to a node that has just joined.
            return not known_ids(view).isdisjoint(ids.values())

        if ids and not is_expected(_seek(client, self._entry, _view, is_expected)):
            raise WrongServerError(client.address, "node")


class ReplicationIdentity:
    """Recognizes the standalone server to which `entry` is connected, and those that share its history."""

    def __init__(self, entry: Client) -> None:
        self._entry = entry.address
        self._addresses = {entry.address, *numeric(entry.address)}
        self._ids: set[str] = set()
        fields = server_fields(entry)
        self._entry_run_id, self._installation = fields.get("run_id"), _installation(entry, fields)
        self.learn(fields)

    def learn(self, fields: dict[str, str]) -> None:
        """Takes the INFO of a recognized server, whose replication id changes with its role and backlog."""
        self._ids.update(filter(None, map(fields.get, ("run_id", "master_replid"))))

    def check(self, client: Client) -> None:
        run_id = self._entry_run_id
        fields = _seek(client, self._entry, server_fields, lambda each: each.get("run_id") == run_id)
        is_entry = client.address == self._entry
        # A restart may keep no id. Only at the address that the operator gave is a likeness enough.
        if not self._is_related(fields) and not (
            is_entry and _installation(client, fields) == self._installation
        ):
            raise WrongServerError(client.address, "replication")
        if is_entry:
            self._entry_run_id = fields.get("run_id")
        self._addresses.add(client.address)
        self.learn(fields)

    def _is_related(self, fields: dict[str, str]) -> bool:
        if any(fields.get(name) in self._ids for name in ("run_id", "master_replid", "master_replid2")):
            return True
        # A replica gets the replication id only at the end of its first sync.
        is_down = fields.get("master_link_status") == "down"
        return is_down and not self._addresses.isdisjoint(numeric(primary_of(fields)))


def _seek[T](
    client: Client, entry: Address, read: Callable[[Client], T], is_wanted: Callable[[T], bool]
) -> T:
    """Reads who answers. At the entry, which may be a load balancer, it reconnects to get the wanted node."""
    for _ in range(_ENTRY_RECONNECTS if client.address == entry else 0):
        if is_wanted(found := read(client)):
            return found
        client.close()
    return read(client)


def _view(client: Client) -> list[Member]:
    try:
        return parse_nodes(client.text("CLUSTER", "NODES"), client.address)
    except ServerError as error:
        if Refusal.NO_CLUSTER.matches(error):
            raise WrongServerError(client.address, "node") from error
        # Not a LoadingError, because this client cannot read the progress before it has passed the check.
        raise ServerError(client.address, error.reply) from error


def server_fields(client: Client) -> dict[str, str]:
    """Before Redis 7.0, INFO takes only one section."""
    return info(client, "server") | info(client, "replication")


def _installation(client: Client, fields: dict[str, str]) -> tuple[str | None, ...]:
    return *map(fields.get, ("role", "redis_mode", "config_file")), config(client, "dir")
