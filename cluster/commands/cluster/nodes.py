"""Read-only CLUSTER subcommands: node lists, CLUSTER INFO, and the slot maps that clients route by."""

from __future__ import annotations

from collections.abc import Callable
from operator import itemgetter
from typing import Any

from starling.cluster.commands.cluster.autopilot_status import autopilot_fields
from starling.cluster.commands.cluster.members import core_of, text
from starling.cluster.core import client_addresses
from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.cluster.core.server_reports import NodesListed
from starling.cluster.server.context import Context
from starling.cluster.server.host import Host
from starling.cluster.spec.client_origin import ClientOrigin
from starling.cluster.spec.command import command
from starling.cluster.spec.errors import CommandError
from starling.protocol.gossip.capabilities import ALL_CAPABILITIES
from starling.protocol.resp.types import Repeated, Reply, Verbatim

PER_NODE = "O(N) where N is the total number of Cluster nodes"
NONDETERMINISTIC = ("nondeterministic_output",)


def _find_peer(core: Core, node_id: bytes) -> Peer:
    peer = core.peers.get(text(node_id))
    if peer is None:
        raise CommandError(f"ERR Unknown node {text(node_id)}")
    return peer


@command("CLUSTER MYID", group="cluster", since="3.0.0", flags="LOADING STALE")
def cluster_myid(ctx: Context) -> Reply:
    """Returns this node's ID."""
    return core_of(ctx).me.node_id.encode()


@command(
    "CLUSTER MYSHARDID",
    group="cluster",
    since="7.2.0",
    flags="LOADING STALE",
    tips=("nondeterministic_output",),
)
def cluster_myshardid(ctx: Context) -> Reply:
    """Returns the ID of this node's shard, which does not change on failover."""
    core = core_of(ctx)
    return core.members.shard_id(core.me).encode()


@command(
    "CLUSTER NODES",
    group="cluster",
    since="3.0.0",
    flags="LOADING STALE",
    complexity=PER_NODE,
    tips=NONDETERMINISTIC,
)
def cluster_nodes(ctx: Context) -> Reply:
    """Lists the known nodes, one per line."""
    core = core_of(ctx)
    if core.may_hide_slots:
        core.execute(core.now_ms, NodesListed())
    return Verbatim(core.queries.nodes_text(ctx.session.origin).encode())


@command(
    "CLUSTER REPLICAS",
    "node-id",
    group="cluster",
    since="5.0.0",
    flags="ADMIN LOADING STALE",
    tips=NONDETERMINISTIC,
)
def cluster_replicas(ctx: Context, node_id: bytes) -> Reply:
    """Lists a primary's replicas."""
    core = core_of(ctx)
    primary = _find_peer(core, node_id)
    if primary.is_replica:
        raise CommandError("ERR The specified node is not a master")
    return [
        core.queries.node_line(each.node_id, ctx.session.origin).encode()
        for each in core.members.replicas_of(primary.node_id)
    ]


@command(
    "CLUSTER SLAVES",
    "node-id",
    group="cluster",
    since="3.0.0",
    flags="ADMIN LOADING STALE",
    tips=NONDETERMINISTIC,
    doc_flags=("deprecated",),
    deprecated_since="5.0.0",
    replaced_by="`CLUSTER REPLICAS`",
)
def cluster_slaves(ctx: Context, node_id: bytes) -> Reply:
    """Lists a primary's replicas."""
    return cluster_replicas(ctx, node_id)


@command(
    "CLUSTER COUNT-FAILURE-REPORTS",
    "node-id",
    group="cluster",
    since="3.0.0",
    flags="ADMIN LOADING STALE",
    complexity="O(N) where N is the number of failure reports",
    tips=NONDETERMINISTIC,
)
def cluster_count_failure_reports(ctx: Context, node_id: bytes) -> Reply:
    """Counts the primaries that have recently reported a node as failing."""
    core = core_of(ctx)
    return core.failure_reports(_find_peer(core, node_id).node_id)


@command("CLUSTER INFO", group="cluster", since="3.0.0", flags="LOADING STALE", tips=NONDETERMINISTIC)
def cluster_info(ctx: Context) -> Reply:
    """Returns the cluster's state and statistics as this node sees them."""
    fields = info_fields(core_of(ctx), ctx.server.host)
    if ctx.server.loading and not ctx.server.replica_side.syncing:
        fields["cluster_state"] = "fail"  # The node is starting, and has only its nodes.conf to go by.
    # redis-py fails on a line with a second colon, so an address is written as host.port.
    texts = ((name, str(value).replace(": ", ", ").replace(":", ".")) for name, value in fields.items())
    return Verbatim("".join(f"{name}:{text}\r\n" for name, text in texts).encode(errors="replace"))


def info_fields(core: Core, host: Host) -> dict[str, str | int]:
    """Returns the CLUSTER INFO fields in output order."""
    owner = core.peers.get(core.me.primary_id or "", core.me)
    fields: dict[str, str | int] = {
        "cluster_state": "ok" if core.is_ok else "fail",
        "cluster_slots_assigned": core.queries.slots_assigned(),
        "cluster_slots_ok": core.queries.slots_ok(),
        "cluster_slots_pfail": core.queries.slots_pfail(),
        "cluster_slots_fail": core.queries.slots_fail(),
        "cluster_known_nodes": len(core.peers),
        "cluster_size": core.queries.size(),
        "cluster_current_epoch": core.current_epoch,
        "cluster_my_epoch": owner.config_epoch,
    }
    for direction, counts in (("sent", core.outbox.messages_sent), ("received", core.messages_received)):
        for kind, count in counts.items():
            fields[f"cluster_stats_messages_{kind}_{direction}"] = count
        fields[f"cluster_stats_messages_{direction}"] = sum(counts.values())
    fields["total_cluster_links_buffer_limit_exceeded"] = core.stats.sendbuf_overflows
    # The remaining fields are Starling's own; Redis does not have them.
    fields["cluster_nodes_pfail"] = core.queries.members_pfail()
    fields["cluster_nodes_fail"] = core.queries.members_fail()
    fields["cluster_nodes_without_udp"] = len(core.outbox.by_link)
    fields["cluster_nodes_without_capabilities"] = sum(
        not core.peers.peek(node_id).supports(ALL_CAPABILITIES) for node_id in core.members.ids
    )
    fields["cluster_nodes_refused"] = ",".join(core.queries.refused_addresses())
    fields["cluster_stats_rumors_spread"] = core.stats.rumors
    fields["cluster_stats_rumors_open"] = core.open_rumors
    fields["cluster_stats_duplicates_received"] = core.stats.duplicates
    fields["cluster_stats_view_mismatch_ms"] = core.stats.mismatch_ms(core.now_ms)
    fields["cluster_stats_round_trip_ms"] = f"{core.round_trip_ms:.2f}"
    fields["cluster_stats_publish_dropped"] = core.stats.publish_dropped
    fields["cluster_stats_publish_gaps"] = core.stats.publish_gaps
    fields |= host.info_fields("cluster")
    if "cluster_stats_frames_dropped" in fields:
        # The bus counts the frames that its links reject. The core counts those dropped before reaching a
        # link.
        dropped = int(fields["cluster_stats_frames_dropped"]) + core.stats.overflowed_frames
        fields["cluster_stats_frames_dropped"] = dropped
    return fields | autopilot_fields(core)


@command(
    "CLUSTER LINKS",
    group="cluster",
    since="7.0.0",
    flags="LOADING STALE",
    complexity=PER_NODE,
    tips=NONDETERMINISTIC,
)
def cluster_links(ctx: Context) -> Reply:
    """Lists the TCP links of the cluster bus; small messages travel by UDP and need no link."""
    core = core_of(ctx)
    ids = {(peer.host, peer.bus_port): peer.node_id for peer in core.peers.values()}
    return [
        {
            b"direction": b"to" if link.is_ours else b"from",
            b"node": node_id.encode(),
            b"create-time": link.opened_ms,
            b"events": b"rw" if link.unsent_bytes else b"r",
            b"send-buffer-allocated": link.unsent_bytes,
            b"send-buffer-used": link.unsent_bytes,
        }
        for link in ctx.server.host.bus_links()
        if (node_id := link.node_id or ids.get((link.host, link.bus_port), "")) in core.peers
    ]


# Slot maps


@command(
    "CLUSTER SLOTS",
    group="cluster",
    since="3.0.0",
    flags="LOADING STALE",
    complexity=PER_NODE,
    tips=NONDETERMINISTIC,
    doc_flags=("deprecated",),
    deprecated_since="7.0.0",
    replaced_by="`CLUSTER SHARDS`",
    history=(("4.0.0", "Adds node IDs."), ("7.0.0", "Adds alternative endpoints as a fourth field.")),
)
def cluster_slots(ctx: Context) -> Reply:
    """Lists the slot ranges, each with its primary and replicas."""
    return _cached(ctx, _slots, core_of(ctx).inputs.value)


def _cached(ctx: Context, build: Callable[[Context], list[Reply]], version: object) -> Reply:
    """Returns the reply that `build` makes, reusing its encoded form while `version` stays the same.

    The addresses in a slot map depend on how the client has connected, so each kind of client has its own
    copy. Scripts and extensions get a fresh reply, which they may modify.
    """
    if not ctx.encodes_replies:
        return build(ctx)
    cache, key = ctx.server.slot_maps, (build, ctx.session.origin)
    found = cache.get(key)
    if found is None or found[0] != version:
        found = cache[key] = version, Repeated(build(ctx))
    return found[1]


def _slots(ctx: Context) -> list[Reply]:
    core = core_of(ctx)
    rows: list[Any] = []
    for primary, replicas in _shards(core):
        alive = [primary, *(each for each in replicas if not (each.failed or each.is_loading))]
        nodes = [Repeated(_slots_node(ctx, core, each)) for each in alive]
        rows += [[start, end, *nodes] for start, end in core.queries.slot_ranges(primary.node_id)]
    rows.sort(key=itemgetter(0))
    return rows


def _shards(core: Core) -> list[tuple[Peer, list[Peer]]]:
    """Returns each primary with its replicas, sorted by node ID.

    Every node must give the same order, because a client may simply pick the first replica.
    """
    peers = sorted(core.peers.values(), key=lambda peer: peer.node_id)
    replicas: dict[str, list[Peer]] = {}
    for peer in peers:
        if peer.is_replica and peer.primary_id is not None:
            replicas.setdefault(peer.primary_id, []).append(peer)
    return [
        (peer, replicas.get(peer.node_id, [])) for peer in peers if not peer.is_replica and not peer.handshake
    ]


def _slots_node(ctx: Context, core: Core, peer: Peer) -> list[Reply]:
    settings, origin = core.settings, ctx.session.origin
    preferred = settings.preferred_endpoint
    metadata: dict[bytes, Reply] = {}
    if preferred != "ip":
        metadata[b"ip"] = client_addresses.ip(settings, peer, origin).encode()
    if preferred != "hostname" and peer.hostname:
        metadata[b"hostname"] = peer.hostname.encode()
    port = client_addresses.port(settings, peer, origin)
    return [_endpoint(core, peer, origin), port, peer.node_id.encode(), metadata]


def _endpoint(core: Core, peer: Peer, origin: ClientOrigin) -> Reply:
    if core.settings.preferred_endpoint == "unknown-endpoint":
        return None
    return client_addresses.endpoint(core.settings, peer, origin).encode()


@command(
    "CLUSTER SHARDS",
    group="cluster",
    since="7.0.0",
    flags="LOADING STALE",
    complexity=PER_NODE,
    tips=NONDETERMINISTIC,
)
def cluster_shards(ctx: Context) -> Reply:
    """Lists the shards with their slots and the role and health of each node."""
    offset, is_syncing = ctx.server.replication.offset, ctx.server.replica_side.syncing
    return _cached(ctx, _shard_list, (core_of(ctx).inputs.value, offset, is_syncing))


def _shard_list(ctx: Context) -> list[Reply]:
    core = core_of(ctx)
    return [
        {
            b"slots": [bound for bounds in core.queries.slot_ranges(primary.node_id) for bound in bounds],
            b"nodes": [_shard_node(ctx, core, each) for each in (primary, *replicas)],
            b"id": core.members.shard_id(primary).encode(),
        }
        for primary, replicas in _shards(core)
    ]


def _shard_node(ctx: Context, core: Core, peer: Peer) -> Reply:
    replication, origin = ctx.server.replication, ctx.session.origin
    ports = client_addresses.ports(core.settings, peer, origin)
    is_me = peer is core.me
    health = b"online"
    if peer.failed:
        health = b"fail"
    elif peer.is_replica and (peer.is_loading or (is_me and ctx.server.replica_side.syncing)):
        health = b"loading"
    node: dict[bytes, Reply] = {
        b"id": peer.node_id.encode(),
        **{name: port for name, port in zip((b"port", b"tls-port"), ports, strict=True) if port},
        b"ip": client_addresses.ip(core.settings, peer, origin).encode(),
        b"endpoint": _endpoint(core, peer, origin),
    }
    if peer.hostname:
        node[b"hostname"] = peer.hostname.encode()
    node[b"role"] = b"replica" if peer.is_replica else b"master"
    node[b"replication-offset"] = replication.offset if is_me else peer.replication_offset
    node[b"health"] = health
    return node
