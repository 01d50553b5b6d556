"""Describes the autopilot for CLUSTER AUTOPILOT STATUS, CLUSTER SHAPE GET and CLUSTER INFO.

docs/reference/monitoring.md lists the fields.
"""

from __future__ import annotations

__lazy_modules__ = ["starling.cluster.core.autopilot.steps"]

from starling.cluster.core import client_addresses
from starling.cluster.core.autopilot.snapshot import Liveness, Member
from starling.cluster.core.autopilot.steps import describe
from starling.cluster.core.core import Core
from starling.cluster.core.peers import Peer
from starling.cluster.spec.client_origin import ClientOrigin
from starling.protocol.gossip.autopilot_state import Progress, Shape, Step
from starling.protocol.resp.types import Reply

_NO_PROGRESS = Progress()


def _encoded(text: str) -> bytes:
    return text.encode(errors="surrogateescape")


def _wanted(core: Core) -> Shape:
    """Until the first shape is agreed, this node's directives are the best answer."""
    return core.management.config.shape if core.management.config.shape.shards else core.settings.shape


def shape_reply(core: Core) -> Reply:
    shape = _wanted(core)
    spread = str(core.management.spread).encode()
    return {b"shards": shape.shards, b"replicas": shape.replicas, b"nodes": shape.nodes, b"spread": spread}


def status_reply(core: Core, origin: ClientOrigin | None = None) -> Reply:
    """Builds the STATUS reply. If the client's `origin` is given, it also lists the members."""
    autopilot, config = core.autopilot, core.management.config
    progress = autopilot.progress or _NO_PROGRESS
    reply: dict[bytes, Reply] = {
        b"state": autopilot.state.encode(),
        b"reason": _encoded(autopilot.reason),
        b"step": _step_reply(core, progress.step) if progress.step else None,
        b"warnings": [_encoded(warning) for warning in autopilot.warnings],
        b"shape": shape_reply(core),
        b"shards": core.queries.size(),
        b"spares": progress.spares,
        b"draining": progress.draining,
        b"drained": [node_id.encode() for node_id in config.drained],
        b"paused": int(config.is_paused),
        b"coordinator": autopilot.coordinator_id.encode(),
        b"term": autopilot.term,
        b"revision": config.revision,
        b"planned-revision": progress.revision,
        b"cluster-id": core.management.cluster_id.encode(),
        b"cluster-state": b"ok" if core.is_ok else b"fail",
        b"myself": core.me.node_id.encode(),
    }
    if core.voters.include_replicas:
        reply[b"voters"] = [node_id.encode() for node_id in core.voters.ids]
    if origin is not None:
        reply[b"members"] = _members_reply(core, origin)
    return reply


def _step_reply(core: Core, step: Step) -> Reply:
    return {
        b"number": step.number,
        b"kind": step.kind.name.lower().encode(),
        b"node": step.node_id.encode(),
        b"peer": step.peer_id.encode(),
        b"reason": _encoded(step.reason),
        b"text": _encoded(describe(core.members, step)),
    }


def _role(peer: Peer, has_replicas: bool) -> str:
    return "replica" if peer.is_replica else "primary" if peer.owned or has_replicas else "spare"


def _health(peer: Peer) -> bytes:
    if peer.failed or peer.suspected:
        return b"fail" if peer.failed else b"pfail"
    return b"loading" if peer.is_replica and peer.is_loading else b"ok"


def _members_reply(core: Core, origin: ClientOrigin) -> Reply:
    settings, autopilot = core.settings, core.autopilot
    peers = sorted(
        (each for each in core.peers.values() if not each.handshake), key=lambda each: each.node_id
    )
    reports = {each.node_id: each for each in autopilot.members()} if autopilot.is_coordinator else {}
    with_replicas = {peer.primary_id for peer in peers if peer.is_replica}
    drained, kept = set(core.management.config.drained), core.management.config.shape.nodes
    rows: list[Reply] = []
    for peer in peers:
        report = reports.get(peer.node_id)
        ordinal = report.ordinal if report else settings.ordinal if peer is core.me else -1
        row: dict[bytes, Reply] = {
            b"id": peer.node_id.encode(),
            b"ip": client_addresses.ip(settings, peer, origin).encode(),
            b"port": client_addresses.port(settings, peer, origin),
            b"hostname": peer.hostname.encode(),
            b"role": _role(peer, peer.node_id in with_replicas).encode(),
            b"shard": core.members.shard_id(peer).encode(),
            b"primary": (peer.primary_id or "").encode(),
            b"slots": peer.owned.bit_count(),
            b"health": _health(peer),
            b"leaving": int(peer.node_id in drained or 0 < kept <= ordinal),
        }
        if report is not None:
            row |= _reported(report, reports.get(report.primary_id))
        elif peer is core.me:
            row |= {b"zone": _encoded(settings.zone), b"ordinal": ordinal}
        rows.append(row)
    return rows


def _reported(member: Member, primary: Member | None) -> dict[bytes, Reply]:
    """Returns the fields that only the coordinator knows, because it polls the members."""
    fields: dict[bytes, Reply] = {b"zone": _encoded(member.zone), b"ordinal": member.ordinal}
    if primary is not None and primary.liveness is Liveness.UP:
        fields[b"in-sync"] = int(member.node_id in primary.in_sync)
    if member.liveness is not Liveness.DOWN:
        usage = member.usage
        fields |= {b"keys": usage.keys, b"data-bytes": usage.data_bytes}
    return fields


def autopilot_fields(core: Core) -> dict[str, str | int]:
    """Returns the CLUSTER INFO fields of a managed cluster, and of a list of voters."""
    if not core.management.is_managed:
        return _voter_fields(core)
    autopilot, shape, me = core.autopilot, _wanted(core), core.me
    progress = autopilot.progress or _NO_PROGRESS
    fields: dict[str, str | int] = {
        "state": autopilot.state,
        "reason": " ".join(autopilot.reason.split()),
        "step": " ".join(describe(core.members, progress.step).split()) if progress.step else "",
        "warnings": len(autopilot.warnings),
        "coordinator": autopilot.coordinator_id,
        "term": autopilot.term,
        "wanted_shards": shape.shards,
        "wanted_replicas": shape.replicas,
        "spares": progress.spares,
        "draining": progress.draining,
        "role": _role(me, not (me.is_replica or me.owned) and bool(core.members.replicas_of(me.node_id))),
    }
    named = {f"cluster_autopilot_{name}": value for name, value in fields.items()}
    named["cluster_spread_databases"] = str(core.management.spread)
    if not core.management.spread:
        named["cluster_unsharded"] = 1
    return named | _voter_fields(core)


def _voter_fields(core: Core) -> dict[str, str | int]:
    if not core.voters.include_replicas:
        return {"cluster_voter_ids": " ".join(core.voters.ids)} if core.voters.keep_their_votes else {}
    voters = core.voters
    return {
        "cluster_voters": len(voters.ids),
        "cluster_voters_reachable": len(voters.ids) - len(voters.failing_ids),
        "cluster_voter_ids": " ".join(voters.ids),
    }
