"""The CLUSTER subcommands and other requests that the server passes to the cluster state machine
(Core.execute).
"""

from __future__ import annotations

from typing import TypeAlias

from starling.cluster.core.data.autopilot_io import AutopilotCommand
from starling.cluster.core.data.migration_commands import MigrationCommand
from starling.cluster.core.data.shared_io import SharedCommand
from starling.cluster.core.server_reports import ServerReport
from starling.protocol.values import value


class CommandRefused(Exception):
    """The command was rejected and changed nothing. str() gives the error reply, worded as in Redis."""


@value
class Meet:
    host: str
    port: int
    bus_port: int


@value
class Forget:
    node_id: str


@value
class AddSlots:
    slots: tuple[int, ...]


@value
class DelSlots:
    slots: tuple[int, ...]


@value
class FlushSlots:
    pass


@value
class SetSlotMigrating:
    slots: tuple[int, ...]
    node_id: str


@value
class SetSlotImporting:
    slots: tuple[int, ...]
    node_id: str


@value
class SetSlotStable:
    slots: tuple[int, ...]


@value
class SetSlotNode:
    """CLUSTER SETSLOT NODE. This node has keys in the slots `with_keys`, which it refuses to give away."""

    slots: tuple[int, ...]
    node_id: str
    with_keys: tuple[int, ...] = ()


@value
class Replicate:
    """CLUSTER REPLICATE. `keys` is this node's key count; a primary with keys or slots refuses."""

    node_id: str
    keys: int


@value
class FailoverCommand:
    """CLUSTER FAILOVER. `mode` is "", "FORCE" or "TAKEOVER"."""

    mode: str


@value
class HandOver:
    """Asks the best one of these replicas to take over, because this primary is shutting down.

    It is safe to repeat the command until the failover is done.
    """

    replica_ids: tuple[str, ...]


@value
class PlannedFailover:
    """SENTINEL FAILOVER: asks the primary of an unsharded cluster to hand over to its best replica."""


@value
class Reset:
    """CLUSTER RESET. A hard reset also assigns a new node id and zeroes the epochs.

    `keys` is this node's key count; a primary with keys refuses.
    """

    hard: bool
    keys: int


@value
class BumpEpoch:
    pass


@value
class SetConfigEpoch:
    epoch: int


@value
class SaveConfig:
    pass


@value
class ProposeInSync:
    """Asks the slot-owning primaries to record that these replicas have every acknowledged write, and so are
    the only ones that may be elected (cluster-write-acks).

    If `members` is only this node's id, no replica is in sync. An empty tuple withdraws the guarantee, so
    that any replica may be elected. `replication_id` is that of the data which this primary will serve.
    """

    members: tuple[str, ...]
    replication_id: str = ""


@value
class Publish:
    """Sends a Pub/Sub message to all other nodes or, if `sharded`, to the other nodes of this shard."""

    channel: bytes
    message: bytes
    sharded: bool


AdminCommand: TypeAlias = (
    MigrationCommand
    | AutopilotCommand
    | SharedCommand
    | ServerReport
    | Meet
    | Forget
    | AddSlots
    | DelSlots
    | FlushSlots
    | SetSlotMigrating
    | SetSlotImporting
    | SetSlotStable
    | SetSlotNode
    | Replicate
    | FailoverCommand
    | HandOver
    | PlannedFailover
    | Reset
    | BumpEpoch
    | SetConfigEpoch
    | SaveConfig
    | ProposeInSync
    | Publish
)
