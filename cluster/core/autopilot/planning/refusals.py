"""Checks a change that an administrator asks for. Too few nodes are no reason to refuse: more may join."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace

from starling.cluster.core.autopilot.planning.balance import why_no_room
from starling.cluster.core.autopilot.planning.shards import is_down
from starling.cluster.core.autopilot.planning.survey import Survey
from starling.cluster.core.autopilot.snapshot import Member, Snapshot
from starling.protocol.error_texts import (
    too_few_nodes,
)
from starling.protocol.gossip.autopilot_state import REPLICAS_MAX, Change, ChangeKind, Shape
from starling.protocol.keyslot import SLOTS
from starling.protocol.spread import Spread


def why_refused(snapshot: Snapshot, change: Change) -> str:
    """Returns why the change is impossible, or "" if it is acceptable. An obstacle that will pass by
    itself begins with TRYAGAIN.
    """
    if change.kind is ChangeKind.SHAPE:
        return (
            _why_impossible(snapshot, change.shape)
            or _why_not_spread(snapshot, change.shape, change.spread)
            or _why_too_small(snapshot, change.shape)
        )
    if change.kind is ChangeKind.UNDRAIN and change.node_id in snapshot.config.drained:
        return ""
    is_known = any(member.node_id == change.node_id for member in snapshot.members)
    if change.kind in (ChangeKind.DRAIN, ChangeKind.UNDRAIN) and not is_known:
        return f"unknown node {change.node_id}"
    return ""


def why_not_configurable(snapshot: Snapshot, shape: Shape) -> str:
    """Like why_refused(), for the members' directives. Those never change which databases are spread."""
    has_whole = snapshot.spread.has_whole
    if not shape.shards:
        return "a cluster with whole databases must manage itself" if has_whole else ""
    if shape.shards < snapshot.config.shape.shards:
        if shape.shards == 1:
            return "only `starling scale --shards 1` returns a cluster to one shard"
        # New nodes with other directives must not shrink a grown cluster while its first nodes restart.
        if has_whole and (down := next(filter(is_down, snapshot.members), None)):
            return f"{down.address} is down"
    return why_refused(snapshot, Change(ChangeKind.SHAPE, shape)).removeprefix("TRYAGAIN ")


def why_too_old(members: Iterable[Member]) -> str:
    """Names a member that may not know whole databases and member voters, or returns ""."""
    for member in members:
        if member.knows_growth is None:
            return f"TRYAGAIN {member.address} has not reported its release; start it, or drain it"
        if not member.knows_growth:
            return needs_upgrade(member.address)
    return ""


def needs_upgrade(address: str) -> str:
    return f"{address} runs an older release; upgrade all nodes first"


def _why_not_spread(snapshot: Snapshot, shape: Shape, given: Spread | None) -> str:
    spread = snapshot.spread if given is None else given
    if shape.shards == 1 and given is not None:
        return "one shard keeps all databases whole, so spreading a database needs at least two shards"
    if shape.shards > 1 and not spread:
        return (
            "no database is spread, so further shards would stay empty; `starling check-sharding` shows "
            f"which can be, and `starling scale --shards {shape.shards} --spread DATABASES` spreads them"
        )
    if spread == snapshot.spread:
        is_new = bool(spread) and shape.members_vote and shape.shards != snapshot.config.shape.shards
        return why_too_old(snapshot.members) if is_new else ""
    if sum(each.slots > 0 for each in snapshot.members) > 1:
        return (
            f"the spread databases ({snapshot.spread}) can change only while the cluster has one shard; "
            "first run `starling scale --shards 1 --wait`"
        )
    if (highest := max(spread.listed or [0])) >= snapshot.databases:
        return f"not all nodes have database {highest}; the highest is {snapshot.databases - 1}"
    obstacle = snapshot.spread_obstacle
    return why_too_old(snapshot.members) or (obstacle and f"TRYAGAIN {obstacle}")


def _why_impossible(snapshot: Snapshot, shape: Shape) -> str:
    acks = snapshot.policy.write_acks
    if not shape.shards:
        return "a cluster needs at least one shard"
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
