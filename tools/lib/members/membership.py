"""Adds nodes to a running cluster, removes them, and runs manual failovers."""

from __future__ import annotations

import secrets
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial

from starling.protocol.spread import HOME_SLOT
from starling.tools.lib.client.connection import (
    Address,
    Client,
    ServerError,
    UnreachableError,
    config,
    info,
    parse_fields,
    show,
)
from starling.tools.lib.client.refusals import Refusal, ignoring
from starling.tools.lib.client.releases import is_oldest_release
from starling.tools.lib.client.waiting import wait_until, when_loaded
from starling.tools.lib.console.interrupts import if_unfinished
from starling.tools.lib.errors import AdminError
from starling.tools.lib.health.fitness import BUILDS_INDEXES, builds_indexes
from starling.tools.lib.members.access import copy_access, override_shared
from starling.tools.lib.members.form import bus_port_of, require_empty, resolve, wait_until_met
from starling.tools.lib.members.joining import copy_shared_passwords
from starling.tools.lib.members.saving import save_views
from starling.tools.lib.nodes.keyspace import database_sizes
from starling.tools.lib.nodes.migrations import running_migrations
from starling.tools.lib.nodes.slots import show_ranges
from starling.tools.lib.nodes.spread import spread_of
from starling.tools.lib.nodes.topology import Cluster, Member, known_ids, view
from starling.tools.lib.settings.state import read_directives, read_files

_WAIT_S = 30.0
_BUILD_WAIT_S = 1800.0


def add_node(
    cluster: Cluster, address: Address, primary: Member | None, report: Callable[[str], None]
) -> str:
    """Adds an empty node, as a replica of `primary` or else as a primary without slots.

    Returns the new node's id once all nodes know it. Raises AdminError.
    """
    client = cluster.client(address)
    require_empty(client, report)
    entry = cluster.client(cluster.members[0])
    if primary is None and when_loaded(partial(_share_functions, entry, client, report), report):
        report(f"{show(address)} now has the cluster's functions")
    if _share_secret(entry, client, report):
        report(f"{show(address)} now has the cluster's secret")
    copy_access(cluster.client(primary or cluster.members[0]), client, report)
    copy_shared_passwords(entry, client)
    node_id = client.text("CLUSTER", "MYID")
    removal = f"starling del-node {show(cluster.entry)} {node_id}"
    with if_unfinished(f"{show(address)} may have joined. To remove it before you try again: `{removal}`"):
        _join(cluster, client, node_id, primary, report)
    return node_id


def _join(
    cluster: Cluster, client: Client, node_id: str, primary: Member | None, report: Callable[[str], None]
) -> None:
    host, port = resolve(client.address)
    bus_port = bus_port_of(client)
    first = cluster.members[0]
    # Release 2.0 cannot prove the password, so a new node accepts it only if it was asked to meet it.
    if is_oldest_release(info(cluster.client(first), "server")):
        address = resolve(first.listed if first.listed[0] else first.address)
        when_loaded(partial(client.call, "CLUSTER", "MEET", *address, first.bus_port), report)
    # Send MEET from every node. One is normally enough, but after CLUSTER FORGET, Redis and release 2.0
    # ignore gossip about the node for a minute.
    for member in cluster.members:
        when_loaded(partial(cluster.client(member).call, "CLUSTER", "MEET", host, port, bus_port), report)
    clients = [*(cluster.client(member) for member in cluster.members), client]
    ids = {member.id for member in cluster.members} | {node_id}
    wait_until_met(
        "all nodes to know the new one",
        lambda: _first_lagging(clients, lambda one: not ids <= known_ids(view(one))),
        _WAIT_S,
        report,
        bus_port,
    )
    override_shared(cluster.client(primary or first), client, report)
    if primary is not None:
        client.call("CLUSTER", "REPLICATE", primary.id)
        pair = (node_id, primary.id)
        wait_until(
            "all nodes to see the replica",
            lambda: _first_lagging(clients, lambda one: not _sees_replica(one, *pair)),
            _WAIT_S,
            report,
        )
    save_views(clients)


def new_secret() -> str:
    """Returns a random value for the `cluster-secret` directive, the shared key that protects the cluster
    bus.
    """
    return secrets.token_hex(32)


def set_secret(node: Client, secret: str | bytes, report: Callable[[str], None]) -> None:
    """Sets `cluster-secret` and saves it to the config file: a node that restarts without it cannot
    rejoin.
    """
    node.call("CONFIG", "SET", "cluster-secret", secret)
    try:
        node.call("CONFIG", "REWRITE")
    except ServerError as error:
        if (files := read_files(node)) and files.stores_access:
            return
        report(
            f"[WARNING] {show(node.address)} could not save the secret ({error.reply}): before you restart "
            "it, add the value of CONFIG GET cluster-secret to its configuration"
        )


def _share_secret(member: Client, new_node: Client, report: Callable[[str], None]) -> bool:
    """Copies `cluster-secret`, the shared key of the cluster bus, from a member to a new node, which cannot
    join without it. Returns False if there is no secret or the node already has it.
    """
    if "cluster-secret" in read_directives(member).hidden and config(new_node, "cluster-secret") == "":
        raise AdminError("the new node has no cluster-secret, and copying the cluster's needs +config|set")
    try:
        name, secret = member.call("CONFIG", "GET", "cluster-secret")
    except ServerError, ValueError:
        return False  # Redis has no such directive, and some hosted services disable CONFIG.
    if not secret or new_node.call("CONFIG", "GET", name) == [name, secret]:
        return False
    set_secret(new_node, secret, report)
    return True


def _share_functions(member: Client, new_node: Client, report: Callable[[str], None]) -> bool:
    """Copies the cluster's Redis Functions (FUNCTION DUMP and RESTORE) to a new primary, because clients
    expect them on every primary.

    Returns whether anything was copied. Raises AdminError if the new node has different functions.
    """
    try:
        functions = member.call("FUNCTION", "DUMP")
    except ServerError as error:
        if not Refusal.UNKNOWN_COMMAND.matches(error):
            raise
        return False  # FUNCTION requires Redis 7.0.
    if new_node.call("FUNCTION", "DUMP") == functions:
        return False
    # Python functions belong to the node's configuration, not to its data set, so they do not count.
    if any(library[3] != b"PYTHON" for library in new_node.call("FUNCTION", "LIST")):
        raise AdminError(
            f"{show(new_node.address)} is not empty: it has other functions (FUNCTION FLUSH removes them)"
        )
    try:
        new_node.call("FUNCTION", "RESTORE", functions)
    except ServerError as error:
        if error.code != "NOREPLICAS":
            raise
        report(f"[WARNING] cannot copy the cluster's functions to a node without replicas: {error}")
        return False
    return True


def _first_lagging(clients: list[Client], lags: Callable[[Client], bool]) -> str:
    """Returns the address of the first node for which the `lags` predicate is true, or "" if there is
    none.
    """
    return next((show(client.address) for client in clients if lags(client)), "")


def _sees_replica(client: Client, replica_id: str, primary_id: str) -> bool:
    return any(member.id == replica_id and member.primary_id == primary_id for member in view(client))


def primary_with_fewest_replicas(cluster: Cluster, *, with_empty: bool = True) -> Member:
    """Returns the primary with the fewest reachable replicas, preferring one that owns slots.

    With `with_empty`, primaries without slots count too: a new primary needs its replica before it gets
    slots. Raises AdminError if no node owns slots.
    """
    owning = [member for member in cluster.primaries if member.slots]
    if not owning:
        raise AdminError("no primary owns slots; there is nothing to replicate")
    candidates = cluster.primaries if with_empty else owning
    return min(candidates, key=lambda member: (len(cluster.replicas_of(member)), not member.slots))


def del_node(cluster: Cluster, member: Member, report: Callable[[str], None]) -> None:
    """Removes `member` from the cluster. Raises AdminError if require_removable() does, or if a step fails.

    1. Its replicas are moved to other primaries, because a replica cannot forget its own primary.
    2. All other nodes are sent CLUSTER FORGET.
    3. `member` is sent CLUSTER RESET, if reachable. Otherwise it would still know the other nodes, and would
       rejoin through gossip.
    """
    require_removable(cluster, member)
    others = [other for other in cluster.members if other.id != member.id]
    if not others:
        raise AdminError(f"{member.title} is the only node")
    for replica in cluster.replicas_of(member):
        primary = primary_with_fewest_replicas(cluster, with_empty=False)
        report(f"{replica.title} now replicates {primary.title}")
        when_loaded(partial(cluster.client(replica).call, "CLUSTER", "REPLICATE", primary.id), report)
        replica.primary_id = primary.id
    _forget_everywhere(cluster, member, others, report)
    save_views(map(cluster.client, others))
    for missed in () if _spreads_removals(cluster, others) else cluster.absent.values():
        if missed.id != member.id and all(missed.address) and "handshake" not in missed.flags:
            report(
                f"[WARNING] {missed.title} does not answer, and still lists the node. If it comes back, run "
                f"`starling del-node {show(missed.address)} {member.id}`"
            )
    if member.id in cluster.absent:  # Another node may be using its address by now.
        report(f"{member.title} could not be reset; delete its nodes.conf to reuse it as a new node")
        return
    its_members = known_ids(cluster.views.get(member.id, [])) - {member.id}
    if its_members and its_members.isdisjoint(each.id for each in (*others, *cluster.absent.values())):
        report(f"{member.title} has joined another cluster, and was not reset")
        return
    try:
        when_loaded(partial(cluster.client(member).call, "CLUSTER", "RESET", "SOFT"), report)
    except UnreachableError as error:
        report(f"{member.title} was forgotten but not reset: {error}")


def _spreads_removals(cluster: Cluster, members: list[Member]) -> bool:
    """Redis and release 2.0 do not tell a member that returns. One that is down is taken to be like these."""
    with suppress(AdminError):
        servers = (info(cluster.client(each), "server") for each in members)
        return all("starling_version" in each and not is_oldest_release(each) for each in servers)
    return False


def _forget_everywhere(
    cluster: Cluster, member: Member, others: list[Member], report: Callable[[str], None]
) -> None:
    for index, other in enumerate(others):
        # Retry, because a replica that has just changed primary may still be loading data.
        forget = partial(_forget, cluster.client(other), member.id)
        try:
            wait_until(f"{other.title} to forget it", forget, _WAIT_S, report)
        except AdminError:
            # The member may be about to get slots. Nodes that have forgotten it would then be down.
            for each in others[:index] if member.id not in cluster.absent else ():
                with suppress(AdminError):
                    bus_port = bus_port_of(cluster.client(member))
                    cluster.client(each).call("CLUSTER", "MEET", *resolve(member.address), bus_port)
            raise


def require_removable(cluster: Cluster, member: Member) -> None:
    """Raises AdminError if the node owns slots, takes part in a migration, or has keys that are needed."""
    if member.is_primary:
        _require_no_migration(cluster, member)
    if member.slots and member.id in cluster.absent:
        raise AdminError(
            f"{member.title} does not answer and owns {len(member.slots)} slots: restart it, or reassign "
            "the slots and lose their keys with `starling fix --with-unreachable-primaries`"
        )
    if HOME_SLOT in member.slots and spread_of(cluster.client(member)).has_whole:
        raise AdminError(
            f"{member.title} owns slot {HOME_SLOT}, which has the whole databases and cannot move; "
            "let one of its replicas take over first (starling failover)"
        )
    if member.slots:
        raise AdminError(
            f"{member.title} owns {len(member.slots)} slots; move them away first (starling reshard)"
        )
    _require_no_keys(cluster, member)
    primary = cluster.absent.get(member.primary_id or "")
    if primary is not None and primary.slots and cluster.replicas_of(primary) == [member]:
        raise AdminError(
            f"{member.title} has the last running copy of its shard, because {primary.title} does not "
            f"answer. `starling check {show(cluster.entry)}` shows the remedies"
        )


def _require_no_migration(cluster: Cluster, member: Member) -> None:
    """Asks each primary, because after a failover the two sides of a migration name different nodes."""
    for primary in cluster.primaries:
        migrations = []
        with suppress(AdminError):
            migrations = running_migrations(cluster.client(primary))
        for each in migrations:
            if each.target_id == member.id:
                remedy = "wait for that to end, or cancel it"
                if member.id in cluster.absent:
                    command = f"starling fix {show(cluster.entry)} --with-unreachable-primaries"
                    remedy = f"if its whole shard is lost, run `{command}`"
                raise AdminError(f"slots are migrating to {member.title}; {remedy}")
            # The target refuses to forget a source that answers. Once it has finished, the source may go.
            if each.source_id == member.id != primary.id and member.id not in cluster.absent:
                raise AdminError(f"slots are migrating from {member.title}; wait for that to end")


def _require_no_keys(cluster: Cluster, member: Member) -> None:
    """Raises AdminError if the node that is about to be removed is a primary that has keys or is importing
    slots.

    A primary without slots can still hold the only copy of keys in a slot that it is importing.
    """
    incoming = {slot for one in cluster.primaries for slot, to in one.migrating.items() if to == member.id}
    if member.is_primary and (slots := incoming | member.importing.keys()):
        raise AdminError(f"{member.title} is importing slots {show_ranges(slots)}; run starling fix first")
    if member.id in cluster.absent:
        # The first node that we queried may not know yet that this node was promoted.
        if any(one.id == member.id and one.slots for members in cluster.views.values() for one in members):
            raise AdminError(f"{member.title} does not answer, and some nodes say that it owns slots")
    elif member.is_primary and (sizes := database_sizes(cluster.client(member))):
        held = ", ".join(f"{keys} in database {database}" for database, keys in sizes.items())
        raise AdminError(f"{member.title} owns no slots but still has keys: {held}")


def _forget(client: Client, node_id: str) -> str:
    with ignoring(Refusal.UNKNOWN_NODE):
        client.call("CLUSTER", "FORGET", node_id)
    return ""


def _builds_indexes(client: Client) -> str:
    texts = client.pipeline([("CLUSTER", "INFO"), ("INFO", "modules")])
    permitted = b"\n".join(each for each in texts if isinstance(each, bytes))
    fields = parse_fields(permitted.decode(errors="replace").splitlines())
    if not builds_indexes(fields):
        return ""
    done = fields.get("search_build_percent", "?")
    return f"{show(client.address)} {BUILDS_INDEXES} ({done}% done). CLUSTER FAILOVER would not wait for that"


def failover(
    client: Client, option: str, *, timeout_s: float = 10.0, report: Callable[[str], None] | None = None
) -> float:
    """Promotes a replica to primary and returns the seconds that it took. Raises AdminError.

    `option` is the argument of CLUSTER FAILOVER: "", "FORCE" or "TAKEOVER".
    """
    started_s = time.monotonic()
    if not option:
        wait_until("the replica", partial(_builds_indexes, client), _BUILD_WAIT_S, report)
    try:
        when_loaded(partial(client.call, "CLUSTER", "FAILOVER", *([option] if option else [])), report)
    except ServerError as error:
        # The role is not checked beforehand, because a restarted primary accepts TAKEOVER.
        if not Refusal.FAILOVER_ON_PRIMARY.matches(error):
            raise
        raise AdminError(
            f"{show(client.address)} is a primary; give the address of one of its replicas"
        ) from error
    what, address = "the replica to become a primary", show(client.address)
    wait_until(what, lambda: "" if view(client)[0].is_primary else address, timeout_s)
    return time.monotonic() - started_s
