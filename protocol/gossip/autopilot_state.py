"""The values that the nodes of a self-managing cluster agree on, with their wire formats.

docs/internals/autopilot.md describes how they are used.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final, NamedTuple

from starling.protocol.gossip.fields import (
    FLAG,
    NODE_ID,
    OPTIONAL_ID,
    TEXT,
    U32,
    U64,
    VERSION,
    enumeration,
    many,
    optional,
    record,
)
from starling.protocol.gossip.usage import BALANCING, MOVE, NO_MOVE, Balancing, Move
from starling.protocol.spread import LISTED_MAX, UNDATED, DatedSpread, Spread
from starling.protocol.values import value

SHARDS_MIN: Final = 3
"""With fewer shards, the primaries that survive a failure are no majority, so the replicas vote too."""
VOTERS_MIN: Final = 3
"""With fewer voters, those that survive a failure cannot elect a replica."""
REPLICAS_MAX: Final = 64
REMOVED_MAX: Final = 4096
"""How many removed node ids a cluster remembers. Beyond that, the oldest is dropped."""
DRAINED_MAX: Final = 1 << 16
SHAPES_MAX: Final = 64
WARNINGS_MAX: Final = 8
KEEP: Final = 0xFFFF_FFFF
"""In the shape of a Change, stands for the value that the cluster has now."""


@value
class Shape:
    """The wanted number of shards, and of replicas in each. 0 shards means that nothing is managed.

    If `nodes` is not 0, every member whose cluster-ordinal is `nodes` or higher is drained.
    """

    shards: int = 0
    replicas: int = 0
    nodes: int = 0

    @property
    def size(self) -> int:
        """The number of nodes that the shape needs."""
        return self.shards * (1 + self.replicas)

    @property
    def is_unsharded(self) -> bool:
        """Whether the shape has one shard. A cluster that has reached it spreads no database."""
        return self.shards == 1

    @property
    def members_vote(self) -> bool:
        return 0 < self.shards < SHARDS_MIN


NO_SHAPE: Final = Shape()


@value
class ClusterConfig:
    """The settings that apply to the whole cluster. Every member stores the latest agreed `revision`.

    `configured` lists the values of the cluster-shards and cluster-replicas directives that the members had
    when that part of `shape` was set. Only another value replaces it, so that a restart with old directives
    does not undo `starling scale`. `drained` and `removed` are node ids, the latter oldest first.
    """

    revision: int = 0
    cluster_id: str = ""
    shape: Shape = NO_SHAPE
    configured: tuple[Shape, ...] = ()
    is_paused: bool = False
    drained: tuple[str, ...] = ()
    removed: tuple[str, ...] = ()


NO_CONFIG: Final = ClusterConfig()


class StepKind(IntEnum):
    """What a step does with its `node_id` and `peer_id`."""

    ATTACH = 0
    """The spare `node_id` becomes a replica of the primary `peer_id`."""
    RELEASE = 1
    """The replica `node_id` leaves its primary `peer_id`, deletes its data and becomes a spare."""
    REMOVE = 2
    """The dead member `node_id` is removed for good. `peer_id` is its shard's primary, if that has slots."""
    FAILOVER = 3
    """The replica `node_id` takes over from its primary `peer_id`."""
    MOVE = 4
    """The primary `node_id` migrates slots to the primary `peer_id`."""


@value
class Step:
    """One change to the cluster. `reason` says why it is made, for people.

    `number` identifies the step, and is assigned when the coordinator proposes it.
    """

    kind: StepKind
    node_id: str
    peer_id: str = ""
    reason: str = ""
    move: Move = NO_MOVE
    number: int = 0


class Stamp(NamedTuple):
    """Identifies one version of the shared users and settings. The greater stamp is the newer one."""

    term: int = 0
    version: int = 0
    digest: int = 0


NO_STAMP: Final = Stamp()


@value
class Record:
    """The coordinator's state. It is *agreed* once a majority of the primaries has it on disk.

    Each change raises `number`. `term` is that of the coordinator that wrote the record, and the record with
    the greater (`term`, `number`) is the newer one. `step` is the one open step, if any.
    """

    term: int = 0
    number: int = 0
    config: ClusterConfig = NO_CONFIG
    step: Step | None = None
    is_cancelled: bool = False
    balancing: Balancing = Balancing.IDLE
    shared: Stamp = NO_STAMP
    spread: DatedSpread = UNDATED

    @property
    def version(self) -> tuple[int, int]:
        return self.term, self.number


NO_RECORD: Final = Record()


class Activity(IntEnum):
    """What the coordinator is doing."""

    STABLE = 0
    """The cluster has its shape, and nothing is left to do."""
    WORKING = 1
    WAITING = 2
    """Something is left to do, but cannot be done now."""
    PAUSED = 3


@value
class Progress:
    """The coordinator's summary of the cluster, which it sends to every member.

    It describes the cluster under the ClusterConfig of this `revision`. `reason` says what a waiting
    coordinator waits for, and `warnings` list what it cannot put right, such as a shard within one zone.
    `shards` counts the primaries with slots, `spares` the live members that are free to be used, and
    `draining` the members that are to be drained and are still part of a shard.
    """

    revision: int = 0
    activity: Activity = Activity.WAITING
    step: Step | None = None
    reason: str = ""
    warnings: tuple[str, ...] = ()
    shards: int = 0
    spares: int = 0
    draining: int = 0


class ChangeKind(IntEnum):
    SHAPE = 0
    DRAIN = 1
    UNDRAIN = 2
    PAUSE = 3
    RESUME = 4


@value
class Change:
    """An administrator's change to the ClusterConfig. A new shape may come with a new `spread`."""

    kind: ChangeKind
    shape: Shape = NO_SHAPE
    node_id: str = ""
    spread: Spread | None = None


SHAPE: Final = record(Shape, {"shards": U32, "replicas": U32, "nodes": U32})
CONFIG: Final = record(
    ClusterConfig,
    {
        "revision": VERSION,
        "cluster_id": OPTIONAL_ID,
        "shape": SHAPE,
        "configured": many(SHAPE, SHAPES_MAX),
        "is_paused": FLAG,
        "drained": many(NODE_ID, DRAINED_MAX),
        "removed": many(NODE_ID, REMOVED_MAX),
    },
)
STEP: Final = record(
    Step,
    {
        "kind": enumeration(StepKind),
        "node_id": NODE_ID,
        "peer_id": OPTIONAL_ID,
        "reason": TEXT,
        "move": MOVE,
        "number": VERSION,
    },
)
STAMP: Final = optional(record(Stamp, {"term": VERSION, "version": VERSION, "digest": U64}), NO_STAMP)
SPREAD: Final = record(Spread, {"listed": optional(many(U32, LISTED_MAX))})
DATED_SPREAD: Final = optional(
    record(DatedSpread, {"term": VERSION, "number": VERSION, "spread": SPREAD}), UNDATED
)
RECORD: Final = record(
    Record,
    {
        "term": VERSION,
        "number": VERSION,
        "config": CONFIG,
        "step": optional(STEP),
        "is_cancelled": FLAG,
        "balancing": BALANCING,
    },
)
"""It lacks `shared` and `spread`, which each layout with a record must add."""
PROGRESS: Final = record(
    Progress,
    {
        "revision": VERSION,
        "activity": enumeration(Activity),
        "step": optional(STEP),
        "reason": TEXT,
        "warnings": many(TEXT, WARNINGS_MAX),
        "shards": U32,
        "spares": U32,
        "draining": U32,
    },
)
CHANGE: Final = record(Change, {"kind": enumeration(ChangeKind), "shape": SHAPE, "node_id": OPTIONAL_ID})
"""It lacks `spread`."""
