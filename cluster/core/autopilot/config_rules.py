"""Pure functions that derive the next ClusterConfig from an administrator's change or from the members'
directives. The caller raises the revision.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import astuple, replace

from starling.protocol.gossip.autopilot_state import (
    KEEP,
    REMOVED_MAX,
    SHAPES_MAX,
    Change,
    ChangeKind,
    ClusterConfig,
    Shape,
)


def completed(change: Change, config: ClusterConfig) -> Change:
    """Fills in the parts of a shape that the administrator has left out."""
    pairs = zip(astuple(change.shape), astuple(config.shape), strict=True)
    return replace(change, shape=Shape(*(old if new == KEEP else new for new, old in pairs)))


def with_change(config: ClusterConfig, change: Change, directives: Iterable[Shape]) -> ClusterConfig:
    """Applies a change. `directives` are the shapes that the members' directives now ask for."""
    match change.kind:
        case ChangeKind.SHAPE if change.shape != config.shape:
            return replace(config, shape=change.shape, configured=_listed((*directives, *config.configured)))
        case ChangeKind.DRAIN if change.node_id not in (*config.drained, *config.removed):
            return replace(config, drained=(*config.drained, change.node_id))
        case ChangeKind.UNDRAIN:
            return replace(config, drained=_without(config.drained, change.node_id))
        case ChangeKind.PAUSE | ChangeKind.RESUME:
            return replace(config, is_paused=change.kind is ChangeKind.PAUSE)
    return config


def with_removed(config: ClusterConfig, node_id: str) -> ClusterConfig:
    removed = (*_without(config.removed, node_id), node_id)[-REMOVED_MAX:]
    return replace(config, drained=_without(config.drained, node_id), removed=removed)


def with_directives(config: ClusterConfig, directives: Collection[Shape], *, is_new: bool) -> ClusterConfig:
    """Applies the directives of all live members. They count only if they are the same everywhere, so that a
    rolling restart cannot make the shape swing.

    A cluster that `is_new` has just been founded, and takes the most common shape. Its seeds agreed on one,
    and a node with other directives must not keep it from being managed.
    """
    counts = Counter(directives)
    if is_new and (wanted := [each for each, _ in counts.most_common() if each.shards]):
        return replace(config, shape=wanted[0], configured=_listed(counts))
    if len(counts) != 1:
        return config
    [shape] = counts
    if shape in config.configured or shape == replace(config.shape, nodes=0):
        return replace(config, configured=(shape,))
    return replace(config, shape=shape, configured=(shape,))


def describe_change(before: ClusterConfig, after: ClusterConfig) -> str:
    """Returns the log line for a new revision, or "" if it has nothing that an administrator would notice."""
    shape = after.shape
    if shape != before.shape and not shape.shards:
        return "The autopilot is off, because no node has cluster-shards"
    if shape != before.shape:
        nodes = f", on the nodes with an ordinal below {shape.nodes}" if shape.nodes else ""
        replicas = f"{shape.replicas} replica{'s' * (shape.replicas != 1)}"
        if shape.is_unsharded:
            return f"The wanted shape is now one primary with {replicas}{nodes}"
        return f"The wanted shape is now {shape.shards} shards with {replicas} each{nodes}"
    if after.is_paused != before.is_paused:
        return f"The autopilot is {'paused' if after.is_paused else 'resumed'}"
    if after.removed == before.removed:
        for node_id in set(after.drained) ^ set(before.drained):
            return f"Node {node_id} is {'to be' if node_id in after.drained else 'no longer'} drained"
    return ""


def _listed(directives: Iterable[Shape]) -> tuple[Shape, ...]:
    """Returns the distinct shapes, except cluster-shards 0, which must always be able to turn the autopilot
    off.
    """
    return tuple(each for each in dict.fromkeys(directives) if each.shards)[:SHAPES_MAX]


def _without(ids: tuple[str, ...], node_id: str) -> tuple[str, ...]:
    return tuple(each for each in ids if each != node_id)
