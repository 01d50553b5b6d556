"""The commands that the server passes to the cluster state machine (Core.execute): CLUSTER subcommands, and
reports about its data and replication.
"""

from __future__ import annotations

from dataclasses import field
from typing import TypeAlias

from starling.cluster.core.autopilot.io import AutopilotCommand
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
    """CLUSTER SETSLOT NODE. `keys_left` is the number of keys that this node has in the slot. The slot's
    owner refuses to give the slot away unless that is 0.
    """

    slot: int
    node_id: str
    keys_left: int


@value
class MarksChanged:
    """Reports that the replication stream has changed this replica's copy of its primary's migrating and
    importing slots (`State.replicated_marks`).

    `claim` holds the primary's slots and config epoch at that point in the stream. `owners` holds those of
    the nodes that have taken slots from the primary by atomic migration.
    """

    claim: ClaimFact | None
    owners: tuple[ClaimFact, ...] = ()


@value
class MarksLoaded:
    """The node has loaded its migrating and importing slots (`State.replicated_marks`) from the AOF."""


@value
class MarksReplicated:
    """Reports that the in-sync replicas have learned that SETSLOT NODE assigned the slots in this bitmap to
    their primary, which may now announce that it owns them.
    """

    slots: int = field(repr=False)


@value
class KeysLoaded:
    """Reports which slots contain keys, so that keys in slots that this node does not own can be made
    reachable.

    The server sends it after loading its data and after a promotion.
    """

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
    """The state of replication, which the server reports to the cluster state machine before each timer tick.

    - `fresh_ms`: the time at which the last byte arrived from our primary. The special value 0 stands for
      now.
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
    has_keys: bool = False


@value
class DataLoaded:
    """Reports the replication position of the data that the server has loaded from disk. Sent once, at
    startup.
    """

    data: DataReport


@value
class ReplicaReported:
    """Reports the replication position that a replica gave when it connected. A restarted primary uses it to
    find out whether the replica has newer data.

    `is_estimate` is set if the replica runs an older Starling release, so that this is inferred from its
    PSYNC.
    """

    node_id: str
    data: DataReport
    is_estimate: bool = False


@value
class ProposeInSync:
    """Asks the slot-owning primaries to record that these replicas have every acknowledged write, and so are
    the only ones that may be elected (cluster-write-acks).

    If `members` is only this node's id, no replica is in sync. An empty tuple withdraws the guarantee, so
    that any replica may be elected.
    """

    members: tuple[str, ...]


@value
class HostnameResolved:
    """Reports the IP addresses that a member's hostname resolves to, in answer to a Resolve request."""

    node_id: str
    hosts: tuple[str, ...]


@value
class SeedResolved:
    """Reports the IP addresses of a seed's host name, possibly none, in answer to a ResolveSeed request."""

    name: str
    hosts: tuple[str, ...]


@value
class DataSetAside:
    """Answers a SetDataAside request. `error` is "" if the node has no keys any more."""

    error: str = ""


@value
class Publish:
    """Sends a Pub/Sub message to all other nodes or, if `sharded`, to the other nodes of this shard."""

    channel: bytes
    message: bytes
    sharded: bool


@value
class StartExport:
    """Starts an atomic migration of the slots in a bitmap from this primary to `target_id`.

    `migration_id` has 40 hex digits and is never used again, not even to retry the same move.
    """

    migration_id: str
    slots: int = field(repr=False)
    target_id: str


@value
class StartImport:
    """Starts the target's side of an atomic migration. The keys of the slots are hidden from now on."""

    migration_id: str
    slots: int = field(repr=False)
    source_id: str


@value
class HoldSlots:
    """Makes the source stop serving the slots, so that it can send their last writes. The migration fails
    unless the target is ready within `timeout_ms`.
    """

    migration_id: str
    timeout_ms: int


@value
class ImportComplete:
    """Reports that the target has applied and propagated the source's last write."""

    migration_id: str


@value
class AbortMigration:
    """Ends a migration on either side. It is refused once the source has committed, or the target has
    told the source that it is ready.
    """

    migration_id: str
    reason: str


@value
class SlotsTrimmed:
    """Reports that the keys which an ended migration left behind are deleted."""

    migration_id: str


@value
class MigrationsDurable:
    """Reports that any successor of this primary will have the migration records as they were at this
    `State.migrations_version`, and all earlier writes.
    """

    version: int


MigrationCommand: TypeAlias = (
    StartExport | StartImport | HoldSlots | ImportComplete | AbortMigration | SlotsTrimmed | MigrationsDurable
)

AdminCommand: TypeAlias = (
    MigrationCommand
    | AutopilotCommand
    | Meet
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
    | SeedResolved
    | DataSetAside
    | Publish
    | DataLoaded
    | ReplicaReported
    | MarksChanged
    | MarksLoaded
    | MarksReplicated
)
