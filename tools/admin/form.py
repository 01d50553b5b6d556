"""Makes a cluster of empty nodes; `starling create` and `starling up` both do it here."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from starling.tools.admin.client import Address, AdminError, Arg, Client, ServerError, numeric, show
from starling.tools.admin.plan import Assignment
from starling.tools.admin.topology import Member, parse_nodes
from starling.tools.admin.waiting import WaitTimeoutError, wait_until


def require_empty(client: Client) -> None:
    """Raises AdminError when a node is no cluster node, is in a cluster, or has keys."""
    place = show(client.address)
    try:
        info = cluster_info(client)
    except ServerError as error:
        if "cluster support disabled" in error.reply:
            raise AdminError(f"{place} is not configured as a cluster node") from error
        raise
    if info["cluster_known_nodes"] != "1" or info["cluster_slots_assigned"] != "0":
        raise AdminError(f"{place} is not empty: it already knows other nodes or owns slots")
    # DBSIZE is refused by a node with cluster-write-acks that has no replica.
    if "keys=" in client.text("INFO", "keyspace"):
        raise AdminError(f"{place} is not empty: it has keys")


def cluster_info(client: Client) -> dict[str, str]:
    """CLUSTER INFO's fields."""
    lines = client.text("CLUSTER", "INFO").splitlines()
    return {name: value for name, colon, value in (line.partition(":") for line in lines) if colon}


def view(client: Client) -> list[Member]:
    """CLUSTER NODES of one node."""
    return parse_nodes(client.text("CLUSTER", "NODES"), client.address)


def form(
    assignments: Sequence[Assignment],
    clients: dict[Address, Client],
    *,
    timeout_s: float = 60.0,
    meet_timeout_s: float | None = None,
    report: Callable[[str], None] | None = None,
) -> None:
    """Gives out slots, makes all nodes meet, attaches the replicas, and waits until every node is content.

    Each node gets a config epoch of its own before the meeting, so that no two claims can ever be of equal
    rank.
    Raises AdminError, also when it takes longer than `timeout_s`, or the meeting than `meet_timeout_s`. Nodes
    that could not meet are empty again. `report` is for who watches.
    """
    for epoch, one in enumerate(assignments, 1):
        _prepare(clients[one.address], one, epoch)
    ids = {address: clients[address].text("CLUSTER", "MYID") for address in clients}
    own = set(ids.values())
    orders = {ids[one.address]: _order_to_meet(clients[one.address]) for one in assignments}
    try:
        _gather([clients[one.address] for one in assignments], orders, meet_timeout_s or timeout_s, report)
    except BaseException:
        with suppress(AdminError):
            # Nodes with slots would be refused at the next try, and those with a config epoch get no other.
            _call_at_once([(client, ("CLUSTER", "RESET", "HARD")) for client in clients.values()])
        raise
    followed = {ids[one.address]: ids[one.primary] for one in assignments if one.primary is not None}
    _call_at_once(
        [
            (clients[one.address], ("CLUSTER", "REPLICATE", ids[one.primary]))
            for one in assignments
            if one.primary
        ]
    )
    wait_until(
        "all nodes to report cluster_state:ok",
        lambda: _all_content(clients, own, followed),
        timeout_s,
        report,
    )


def _prepare(client: Client, one: Assignment, epoch: int) -> None:
    if one.slots is not None:
        client.call("CLUSTER", "ADDSLOTSRANGE", *one.slots)
    client.call("CLUSTER", "SET-CONFIG-EPOCH", epoch)


def _order_to_meet(client: Client) -> tuple[str, str, str, int, int]:
    host, port = resolve(client.address)
    return "CLUSTER", "MEET", host, port, view(client)[0].bus_port or port + 10000


def _call_at_once(calls: Sequence[tuple[Client, Sequence[Arg]]]) -> None:
    """A command for each of several nodes. One by one, the nodes would tell each change by itself."""
    with ThreadPoolExecutor(len(calls) or 1) as pool:
        list(pool.map(lambda call: call[0].call(*call[1]), calls))


def _gather(
    clients: Sequence[Client],
    orders: dict[str, tuple[str, str, str, int, int]],
    timeout_s: float,
    report: Callable[[str], None] | None,
) -> None:
    """Makes the first node meet all others, and waits until each knows all. `orders` are by the nodes' ids.

    It is told of them at once: nodes pass on much news together with half of the messages that it takes one
    by one. Who does not answer within node-timeout, as on a busy machine, is given up: so it is told again.
    """

    waiting = list(clients)

    def missing() -> str:
        members = view(clients[0])
        tried = {member.address for member in members if "handshake" in member.flags}
        known = {member.id for member in members}
        clients[0].call_all(
            [order for id_, order in orders.items() if id_ not in known and order[2:4] not in tried]
        )
        # Who knows all is not asked again: a hundred that tell of a hundred would have no time to meet.
        while waiting and not (reason := _all_met(waiting[:1], set(orders))):
            del waiting[0]
        return reason if waiting else ""

    wait_until_met("all nodes to know each other", missing, timeout_s, report, next(iter(orders.values()))[4])


def wait_until_met(
    what: str,
    missing: Callable[[], str],
    timeout_s: float,
    report: Callable[[str], None] | None,
    bus_port: int,
) -> None:
    """As wait_until(), and the error says what may keep nodes apart. `bus_port` is that of one of them."""
    try:
        wait_until(what, missing, timeout_s, report)
    except WaitTimeoutError as error:
        raise AdminError(
            f"{error}. Nodes meet at their bus ports, such as {bus_port}: a firewall may close those, and "
            "`bind` may keep a node from listening at the address that others see (cluster-announce-ip)"
        ) from error


def resolve(address: Address) -> Address:
    """The same with a numeric host, which is all that CLUSTER MEET takes. Raises AdminError."""
    found = numeric(address)
    if not found:
        raise AdminError(f"'{address[0]}' cannot be resolved: no host of this name is known here")
    return found[0]


def _all_met(clients: Sequence[Client], ids: set[str]) -> str:
    for client in clients:
        known = {member.id for member in view(client) if "handshake" not in member.flags}
        if not ids <= known:
            return f"{show(client.address)} knows {len(known & ids)} of {len(ids)}"
    return ""


def _all_content(clients: dict[Address, Client], ids: set[str], followed: dict[str, str]) -> str:
    for client in clients.values():
        place = show(client.address)
        members = view(client)
        seen = {member.id: member.primary_id for member in members if member.primary_id}
        if seen != followed:
            return f"{place} sees {len(seen)} of {len(followed)} replicas"
        unwell = [one for one in members if one.id in ids and one.flags & {"fail", "fail?", "noaddr"}]
        if unwell:
            return f"{place} sees {show(unwell[0].address)} as {','.join(sorted(unwell[0].flags))}"
        if cluster_info(client).get("cluster_state") != "ok":
            return f"{place} says that the cluster is not ok"
        if members[0].primary_id and not link_is_up(client):
            return f"{place} has not yet copied its primary's data; its log says why"
    return ""


def link_is_up(client: Client) -> bool:
    """Whether a replica is in step with its primary."""
    return "master_link_status:up" in client.text("INFO", "replication")


def wait_until_healthy(
    clients: dict[Address, Client], *, timeout_s: float = 60.0, report: Callable[[str], None] | None = None
) -> None:
    """Waits until every node says cluster_state:ok, sees all others well, and its replicas are in step.

    Members that are not among `clients` were added later, and how they are is not waited for.
    """
    ids = {client.text("CLUSTER", "MYID") for client in clients.values()}

    def missing() -> str:
        first = view(next(iter(clients.values())))
        seen = {member.id: member.primary_id for member in first if member.primary_id}
        return _all_met([*clients.values()], ids) or _all_content(clients, ids, seen)

    wait_until("all nodes to report cluster_state:ok", missing, timeout_s, report)
