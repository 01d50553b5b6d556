"""Forms a cluster from empty nodes. Both `starling create` and `starling up` use this module."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from functools import partial

from starling.tools.lib.client.connection import (
    Address,
    Arg,
    Client,
    ServerError,
    UnreachableError,
    numeric,
    show,
)
from starling.tools.lib.client.refusals import Refusal, not_a_cluster_node
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.errors import AdminError, WaitTimeoutError
from starling.tools.lib.health.bus import BUS_UNREACHABLE
from starling.tools.lib.health.links import REPLICA_SYNCING
from starling.tools.lib.health.nodes import NOT_READY
from starling.tools.lib.health.settling import unsettled
from starling.tools.lib.health.writes import WRITES_AWAIT_SYNC
from starling.tools.lib.members.saving import save_views
from starling.tools.lib.migration.plan import Assignment
from starling.tools.lib.nodes.topology import cluster_info, known_ids, own_view, view

_HEALTHY = "all nodes to report cluster_state:ok"
_AWAITED = BUS_UNREACHABLE, NOT_READY, REPLICA_SYNCING, WRITES_AWAIT_SYNC


def require_empty(client: Client, report: Callable[[str], None] | None = None) -> None:
    """Raises AdminError if the node is not in cluster mode, already belongs to a cluster, or has keys."""
    address = show(client.address)
    try:
        fields = when_loaded(lambda: cluster_info(client), report)
    except ServerError as error:
        if Refusal.NO_CLUSTER_MODE.matches(error):
            raise AdminError(not_a_cluster_node(client)) from error
        raise
    if fields["cluster_known_nodes"] != "1" or fields["cluster_slots_assigned"] != "0":
        raise AdminError(f"{address} is not empty: it already knows other nodes or owns slots")
    # Use INFO, because a node with cluster-write-acks and no replica refuses DBSIZE.
    if "keys=" in client.text("INFO", "keyspace"):
        raise AdminError(f"{address} is not empty: it has keys")


def form(
    assignments: Sequence[Assignment],
    clients: dict[Address, Client],
    *,
    timeout_s: float = 60.0,
    meet_timeout_s: float | None = None,
    report: Callable[[str], None] | None = None,
) -> None:
    """Assigns the slots, makes the nodes meet, attaches the replicas, and waits for a healthy cluster.

    Each node gets a distinct config epoch before the nodes meet, so that no two slot claims can tie.

    Raises AdminError on failure, which includes a wait longer than `timeout_s` (`meet_timeout_s` for the
    handshakes). Nodes that could not meet are reset to empty. `report` receives progress messages.
    """
    for epoch, one in enumerate(assignments, 1):
        _prepare(clients[one.address], one, epoch)
    ids = {address: clients[address].text("CLUSTER", "MYID") for address in clients}
    by_id = {ids[one.address]: clients[one.address] for one in assignments}
    try:
        meet_all(by_id, meet_timeout_s or timeout_s, report)
    except BaseException:
        with suppress(AdminError):
            # Reset the nodes so that the user can retry: a node with slots is not empty, and a config epoch
            # can be set only once.
            _call_at_once([(client, ("CLUSTER", "RESET", "HARD")) for client in clients.values()])
        raise
    _call_at_once(
        [
            (clients[one.address], ("CLUSTER", "REPLICATE", ids[one.primary]))
            for one in assignments
            if one.primary
        ]
    )
    wait_until(_HEALTHY, partial(unsettled, clients.values(), *_AWAITED), timeout_s, report)
    save_views(clients.values())


def _prepare(client: Client, one: Assignment, epoch: int) -> None:
    if one.slots is not None:
        client.call("CLUSTER", "ADDSLOTSRANGE", *one.slots)
    client.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)


def _call_at_once(calls: Sequence[tuple[Client, Sequence[Arg]]]) -> None:
    """Sends one command to each of several nodes in parallel, so that the changes are gossiped together."""
    with ThreadPoolExecutor(len(calls) or 1) as pool:
        list(pool.map(lambda call: call[0].call(*call[1]), calls))


def meet_all(clients: Mapping[str, Client], timeout_s: float, report: Callable[[str], None] | None) -> None:
    """Makes the first node meet all others, and waits until every node knows every other. `clients` is keyed
    by node id.
    """
    waiting = list(clients.values())

    def missing() -> str:
        meet_unknown(clients)
        # Do not poll a node again once it knows all others. With a hundred nodes, the CLUSTER NODES replies
        # would take the CPU time that the handshakes need.
        while waiting and not (reason := all_met(waiting[:1], set(clients))):
            del waiting[0]
        return reason if waiting else ""

    wait_until_met("all nodes to know each other", missing, timeout_s, report, bus_port_of(waiting[0]))


def meet_unknown(clients: Mapping[str, Client]) -> None:
    """Makes the first node meet those that it neither knows nor is in a handshake with. `clients` is keyed by
    node id.

    The MEET commands are sent in one pipeline, so that the joins are gossiped together, which halves the
    number of messages. Call this repeatedly: on a busy machine, a handshake can time out and be dropped.
    """
    first = next(iter(clients.values()))
    members = view(first)
    known = {member.id for member in members}
    pending = {member.address for member in members if "handshake" in member.flags}
    first.call_all(
        [
            ("CLUSTER", "MEET", *address, bus_port_of(client))
            for node_id, client in clients.items()
            if node_id not in known and (address := resolve(client.address)) not in pending
        ]
    )


def bus_port_of(client: Client) -> int:
    return own_view(client).bus_port or client.address[1] + 10000


def wait_until_met(
    what: str,
    missing: Callable[[], str],
    timeout_s: float,
    report: Callable[[str], None] | None,
    bus_port: int,
) -> None:
    """Waits for nodes to complete CLUSTER MEET, by polling the `missing` callback until it returns "".

    On timeout it raises an AdminError that suggests checking firewalls and `bind`, and names `bus_port` as an
    example of a cluster bus port.
    """
    try:
        wait_until(what, missing, timeout_s, report)
    except WaitTimeoutError as error:
        raise WaitTimeoutError(
            f"{error}. Nodes connect through their cluster bus ports, such as {bus_port}. Check that no "
            "firewall blocks them, and that `bind` covers the announced address (cluster-announce-ip). Nodes "
            "also refuse a node that lacks their password, or one on another host in protected mode. Their "
            "logs then say what to set"
        ) from error


def resolve(address: Address) -> Address:
    """Returns the address with its host name resolved, because CLUSTER MEET accepts only IP addresses. Raises
    UnreachableError if the name does not resolve, like that of a container that is not running.
    """
    found = numeric(address)
    if not found:
        raise UnreachableError(f"'{address[0]}' cannot be resolved to an IP address")
    return found[0]


def all_met(clients: Sequence[Client], ids: set[str]) -> str:
    """Returns which node does not know all of `ids` yet, or ""."""
    for client in clients:
        known = known_ids(view(client))
        if not ids <= known:
            return f"{show(client.address)} knows {len(known & ids)} of {len(ids)}"
    return ""


def link_is_up(client: Client) -> bool:
    """Whether a replica's link to its primary is up, which means that its initial sync has finished."""
    return "master_link_status:up" in client.text("INFO", "replication")


def wait_until_healthy(
    clients: dict[Address, Client], *, timeout_s: float = 60.0, report: Callable[[str], None] | None = None
) -> None:
    """Waits until all nodes report cluster_state:ok, none is flagged as failing, and replicas are in sync.

    Members that are not in `clients` were added to the cluster later, and their state is ignored.
    """

    def missing() -> str:
        ids = {client.text("CLUSTER", "MYID") for client in clients.values()}
        return all_met([*clients.values()], ids) or unsettled(clients.values(), *_AWAITED)

    wait_until(_HEALTHY, missing, timeout_s, report)
