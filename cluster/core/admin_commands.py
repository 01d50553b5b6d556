"""The commands that Core.execute() accepts: CLUSTER subcommands, and status reports from the node."""

from __future__ import annotations

from dataclasses import field
from typing import TypeAlias

from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.position import DataReport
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
    slot: int
    node_id: str


@value
class SetSlotImporting:
    slot: int
    node_id: str


@value
class SetSlotStable:
    slot: int


@value
class SetSlotNode:
    """CLUSTER SETSLOT NODE. `keys_left` counts our keys in the slot; the owner refuses unless it is 0."""

    slot: int
    node_id: str
    keys_left: int


@value
class MarksChanged:
    """The replication stream has changed this replica's copy of its primary's migrating and importing slots.

    That copy is `State.replicated_marks`. `claim` is the primary's slot claim at that point in the stream.
    """

    claim: ClaimFact | None


@value
class MarksLoaded:
    """The node has loaded its migrating and importing slots (`State.replicated_marks`) from the AOF."""


@value
class MarksReplicated:
    """The in-sync replicas know that SETSLOT NODE assigned these slots (a slotset) to this primary."""

    slots: int = field(repr=False)


@value
class KeysLoaded:
    """Reports the slots that contain keys. The node sends it after loading its data and after a promotion."""

    slots: tuple[int, ...]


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
    """Asks the first eligible one of these replicas to take over, because this primary is shutting down.

    It is safe to repeat the command until the failover is done.
    """

    replica_ids: tuple[str, ...]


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
class ReplicationStatus:
    """The state of replication, which the node reports before each tick.

    - `fresh_ms`: when the last byte arrived from our primary; 0 means just now.
    - `syncing`: a full sync is being received.
    - `void`: the old data has been discarded for a full sync that is not loaded yet.
    - `primary_is_comparing`: our primary has restarted, and refuses to sync until it has compared its data
      with its replicas'.
    - `ping_period_ms`: repl-ping-replica-period. An idle primary is silent for that long.
    - `diverged`: this replica could not apply a command from its primary.
    """

    offset: int
    link_up: bool
    fresh_ms: int
    syncing: bool = False
    void: bool = False
    primary_is_comparing: bool = False
    ping_period_ms: int = 10_000
    diverged: bool = False


@value
class DataLoaded:
    """Describes the data that the node has loaded from its files. It is sent once, at startup."""

    data: DataReport


@value
class ReplicaReported:
    """A replica has described its data in a replication handshake.

    `is_estimate` is set if the replica runs an older release, so that the report is inferred from its PSYNC.
    """

    node_id: str
    data: DataReport
    is_estimate: bool = False


@value
class ProposeInSync:
    """Asks the voters to record that these replicas have every acknowledged write (cluster-write-acks).

    If `members` is only this node's id, no replica is in sync. An empty tuple withdraws the guarantee, so
    that any replica may be elected.
    """

    members: tuple[str, ...]


@value
class HostnameResolved:
    """The result of a Resolve effect: the addresses that a member's hostname resolves to."""

    node_id: str
    hosts: tuple[str, ...]


@value
class Publish:
    """Sends a Pub/Sub message to all other nodes or, if `sharded`, to the other nodes of this shard."""

    channel: bytes
    message: bytes
    sharded: bool


AdminCommand: TypeAlias = (
    Meet
    | Forget
    | AddSlots
    | DelSlots
    | FlushSlots
    | SetSlotMigrating
    | SetSlotImporting
    | SetSlotStable
    | SetSlotNode
    | KeysLoaded
    | Replicate
    | FailoverCommand
    | HandOver
    | Reset
    | BumpEpoch
    | SetConfigEpoch
    | SaveConfig
    | ReplicationStatus
    | ProposeInSync
    | HostnameResolved
    | Publish
    | DataLoaded
    | ReplicaReported
    | MarksChanged
    | MarksLoaded
    | MarksReplicated
)
