"""Pure functions that derive the next ClusterConfig from an administrator's change or from the members'
directives. The caller raises the revision.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable
from dataclasses import astuple, replace
from itertools import product

from starling.protocol.gossip.autopilot_state import (
    KEEP,
    REMOVED_MAX,
    SHAPES_MAX,
    Change,
    ChangeKind,
    ClusterConfig,
    Shape,
)

_PARTS = ("shards", "replicas")
"""The parts of a shape that have a directive."""


def completed(change: Change, config: ClusterConfig) -> Change:
    """Fills in the parts of a shape that the administrator has left out."""
    pairs = zip(astuple(change.shape), astuple(config.shape), strict=True)
    return replace(change, shape=Shape(*(old if new == KEEP else new for new, old in pairs)))


def with_change(config: ClusterConfig, change: Change, directives: Iterable[Shape]) -> ClusterConfig:
    """Applies a change. `directives` are the shapes that the members' directives now ask for."""
    match change.kind:
        case ChangeKind.SHAPE if (shape := completed(change, config).shape) != config.shape:
            known, present = _by_part(config.configured or [config.shape]), _by_part(directives)
            for part in _PARTS:
                if getattr(change.shape, part) != KEEP:
                    known[part] = present[part] + known[part]
            return replace(config, shape=shape, configured=_listed(known))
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


def with_directives(config: ClusterConfig, directives: Collection[Shape]) -> ClusterConfig:
    """Applies the directives of all live members. Each part of the shape follows its own directive, once that
    has the same new value everywhere. A rolling restart therefore cannot make the shape swing, and an edit of
    one directive does not bring back an old value of the other.
    """
    if not config.shape.shards or not all(each.shards for each in directives):
        # The autopilot is turned on or off.
        if len({*directives}) != 1:
            return config
        [shape] = {*directives}
        return replace(config, shape=shape, configured=(shape,))
    known, shape = _by_part(config.configured or [config.shape]), config.shape
    for part, values in _by_part(directives).items():
        if len(values) == 1:
            if values[0] not in (*known[part], getattr(shape, part)):
                shape = replace(shape, nodes=0, **{part: values[0]})
            # The files with which a grown cluster was founded may return at any time.
            known[part] = [*values, 1] if part == "shards" and 1 in known[part] else values
    return replace(config, shape=shape, configured=_listed(known))


def first_config(config: ClusterConfig, directives: Collection[Shape], *, is_sharded: bool) -> ClusterConfig:
    """Gives a cluster that has just been founded the most common shape of its kind. Its seeds agreed on one,
    and a node with other directives must not keep it from being managed.
    """
    for shape, _ in Counter(directives).most_common():
        if shape.shards and (shape.shards > 1) == is_sharded:
            return replace(config, shape=shape, configured=_listed(_by_part(directives)))
    return with_directives(config, directives)


def describe_change(before: ClusterConfig, after: ClusterConfig) -> str:
    """Returns the log line for a new revision, or "" if it has nothing that an administrator would notice."""
    shape = after.shape
    if shape != before.shape and not shape.shards:
        return "The autopilot is off, because no node has cluster-shards"
    if shape != before.shape:
        nodes = f", on the nodes with an ordinal below {shape.nodes}" if shape.nodes else ""
        replicas = f"{shape.replicas} replica{'s' * (shape.replicas != 1)}"
        if shape.shards == 1:
            return f"The wanted shape is now one primary with {replicas}{nodes}"
        return f"The wanted shape is now {shape.shards} shards with {replicas} each{nodes}"
    if after.is_paused != before.is_paused:
        return f"The autopilot is {'paused' if after.is_paused else 'resumed'}"
    if after.removed == before.removed:
        for node_id in set(after.drained) ^ set(before.drained):
            return f"Node {node_id} is {'to be' if node_id in after.drained else 'no longer'} drained"
    return ""


def _by_part(shapes: Iterable[Shape]) -> dict[str, list[int]]:
    """Returns the distinct values of each part. It skips cluster-shards 0, which must always be able to turn
    the autopilot off.
    """
    managed = [each for each in shapes if each.shards]
    return {part: [*dict.fromkeys(getattr(each, part) for each in managed)] for part in _PARTS}


def _listed(values: dict[str, list[int]]) -> tuple[Shape, ...]:
    pairs = dict.fromkeys(product(values["shards"], values["replicas"]))
    return tuple(Shape(*each) for each in pairs)[:SHAPES_MAX]


def _without(ids: tuple[str, ...], node_id: str) -> tuple[str, ...]:
    return tuple(each for each in ids if each != node_id)
