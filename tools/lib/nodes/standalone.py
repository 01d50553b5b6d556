"""Finds what belongs to a server without CLUSTER NODES: its replicas, or the cluster that it hides."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import closing, suppress

from starling.protocol.data_check import OPTION
from starling.tools.lib.client.connection import Access, Address, Client, ServerError, config, info, show
from starling.tools.lib.client.refusals import hidden_cluster
from starling.tools.lib.errors import AdminError
from starling.tools.lib.nodes.identity import ReplicationIdentity, server_fields
from starling.tools.lib.nodes.replicas import listed_replicas, primary_of


def find_servers(
    connect: Callable[[Address], Client],
    known: Iterable[Address],
    identity: ReplicationIdentity | None = None,
) -> dict[Address, dict[str, str] | AdminError]:
    """Returns the INFO, or the error, of the `known` servers and all their replicas. A chained replica comes
    after the one that feeds it. `identity` learns the ids that the replicas must have.
    """
    found: dict[Address, dict[str, str] | AdminError] = {}
    addresses, run_ids = [*known], set()
    for address in addresses:  # The list grows.
        try:
            fields = server_fields(connect(address))
        except AdminError as error:
            found[address] = error
            continue
        if (run_id := fields.get("run_id", address)) not in run_ids:  # A server can have several addresses.
            run_ids.add(run_id)
            found[address] = fields
            addresses += [each for each in listed_replicas(fields) if each not in addresses]
            if identity is not None:
                identity.learn(fields)
    return found


def path_from_primary(connect: Callable[[Address], Client], entry: Address) -> list[Address]:
    """Returns the servers through which `entry` replicates, ending with itself. The first may be down."""
    path, fields = [entry], info(connect(entry), "replication")
    with suppress(AdminError):
        while "master_host" in fields and primary_of(fields) not in path:
            path.insert(0, primary_of(fields))
            fields = info(connect(path[0]), "replication")
    return path


def member_address(client: Client, access: Access) -> Address:
    """Returns a node's own port for a standalone port, and otherwise the client's address."""
    with suppress(ServerError):
        if info(client, "cluster").get("cluster_enabled") == "1":
            return client.address
    if not (advice := hidden_cluster(client)):
        return client.address
    with suppress(AdminError):
        return primary_behind(client, access)
    raise AdminError(advice)


def routing_node(client: Client, access: Access) -> Address | None:
    """Returns the own port of a node whose standalone port routes requests, and so refuses replication."""
    if not (advice := hidden_cluster(client)):
        return None
    [reply] = client.pipeline([("REPLCONF", OPTION, "address")])
    if not (isinstance(reply, ServerError) and reply.code == "ERR"):
        return None
    address = client.address[0], int(config(client, "tls-port" if access.tls else "port") or 0)
    with suppress(AdminError), closing(Client(address, access)) as node:
        # That port may be another server's. A spare shares no history, but has our connection.
        histories = {info(each, "replication")["master_replid"] for each in (node, client)}
        if len(histories) == 1 or node.call("CLIENT", "LIST", "ID", client.call("CLIENT", "ID")):
            return address
    raise AdminError(advice)


def primary_behind(client: Client, access: Access) -> Address:
    """Like member_address(), but needs no CONFIG. A server that hides no cluster replies ERR."""
    if node := routing_node(client, access):
        return node
    host, port = client.call("REPLCONF", OPTION, "address")
    with closing(Client((host.decode() or client.address[0], port), access)) as member:
        # From outside the cluster's network, that address may belong to another server.
        if info(member, "replication")["master_replid"] != info(client, "replication")["master_replid"]:
            raise AdminError(f"{show(member.address)} is not the primary behind {show(client.address)}")
        return member.address
