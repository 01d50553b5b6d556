"""Checks a change that an administrator asks for. Too few nodes are no reason to refuse: more may join."""

from __future__ import annotations

from dataclasses import replace

from starling.cluster.core.autopilot.planning.balance import why_no_room
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Snapshot
from starling.protocol.error_texts import (
    too_few_nodes,
)
from starling.protocol.gossip.autopilot_state import REPLICAS_MAX, SHARDS_MIN, Change, ChangeKind, Shape
from starling.protocol.keyslot import SLOTS

ONE_SHARD_ONLY = (
    "an unsharded cluster has exactly one shard, because its clients may use several slots and databases in "
    'one request; see "Outgrow an unsharded cluster" in docs/choosing.md'
)


def why_refused(snapshot: Snapshot, change: Change) -> str:
    """Returns why the change is impossible, or "" if it is acceptable."""
    if change.kind is ChangeKind.SHAPE:
        return _why_impossible(snapshot, change.shape) or _why_too_small(snapshot, change.shape)
    if change.kind is ChangeKind.UNDRAIN and change.node_id in snapshot.config.drained:
        return ""
    is_known = any(member.node_id == change.node_id for member in snapshot.members)
    if change.kind in (ChangeKind.DRAIN, ChangeKind.UNDRAIN) and not is_known:
        return f"unknown node {change.node_id}"
    return ""


def _why_impossible(snapshot: Snapshot, shape: Shape) -> str:
    acks = snapshot.policy.write_acks
    if snapshot.policy.unsharded and not shape.is_unsharded:
        return ONE_SHARD_ONLY
    if not snapshot.policy.unsharded and shape.shards < SHARDS_MIN:
        return f"a cluster needs at least {SHARDS_MIN} shards, so that a majority survives a failure"
    if shape.shards > SLOTS:
        return f"a cluster has at most {SLOTS} shards, one for each slot"
    if shape.replicas > REPLICAS_MAX:
        return f"a shard has at most {REPLICAS_MAX} replicas"
    if shape.replicas < acks:
        return f"cluster-write-acks is {acks}, so the number of replicas cannot be {shape.replicas}"
    if 0 < shape.nodes < shape.size:
        return too_few_nodes(shape.shards, 1 + shape.replicas, shape.nodes)
    if shape.nodes and all(member.ordinal < 0 for member in snapshot.members):
        return "the number of nodes can only be set if the members have a cluster-ordinal"
    return ""


def _why_too_small(snapshot: Snapshot, shape: Shape) -> str:
    # Repeating the agreed number of shards is never refused, so that a client can retry while slots move.
    if shape.shards == snapshot.config.shape.shards:
        return ""
    survey = Survey(replace(snapshot, config=replace(snapshot.config, shape=shape)))
    if not survey.retiring:
        return ""
    staying, leaving = ([shard.primary for shard in shards] for shards in (survey.kept, survey.retiring))
    return why_no_room(snapshot, staying, leaving)
