"""What the server reports to the cluster state machine about its data, replication and DNS (Core.execute)."""

from __future__ import annotations

from dataclasses import field
from typing import TypeAlias

from starling.cluster.core.data.saved_data import SavedData
from starling.protocol.gossip.health import IndexState, NodeHealth
from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.position import DataReport, Position
from starling.protocol.spread import DatedSpread
from starling.protocol.values import value


@value
class ReplicationStatus:
    """The state of replication, which the server reports to the cluster state machine before each timer tick.

    - `link_up`: this replica receives its primary's stream, although it may still be catching up.
    - `fresh_ms`: the last time at which it had caught up. 0 means the present moment.
    - `syncing`: a full sync is being received.
    - `primary_is_comparing`: our primary has restarted, and refuses to sync until it has compared its data
      with its replicas'.
    - `ping_period_ms`: repl-ping-replica-period. An idle primary is silent for that long.
    - `awaits_acks`: the reply to a write is held for cluster-write-acks.
    - `is_migrating_keys`: a MIGRATE is running, and has yet to delete its keys.
    - `online_replicas`: the ids of the replicas that receive this node's stream.
    - `sync_failed`: this replica's last attempt to sync has failed.
    - `fsynced`: the position of the AOF, if all of it is fsynced.
    """

    offset: int
    link_up: bool
    fresh_ms: int
    syncing: bool = False
    primary_is_comparing: bool = False
    ping_period_ms: int = 10_000
    has_keys: bool = False
    health: NodeHealth = NodeHealth.OK
    online_replicas: tuple[str, ...] = ()
    sync_failed: bool = False
    fsynced: Position | None = None
    awaits_acks: bool = False
    is_migrating_keys: bool = False
    indexes: IndexState = IndexState.BUILT


@value
class DataLoaded:
    """Reports, once at startup, the position and state of the data loaded from disk, and how much of
    `LocalCopy.saved_data` has turned out to be true of it. With `lacks_aof`, the node is set up to keep
    an AOF, but has found neither one nor other data.
    """

    data: DataReport
    verified: SavedData | None = None
    lacks_aof: bool = False


@value
class DataDescribed:
    """Answers a DataDoubted request."""

    data: DataReport


@value
class ConfigSaved:
    """Every durable change of nodes.conf so far is on disk."""


@value
class ConfigSaveFailed:
    """A disk error keeps a durable change of nodes.conf from being saved, so this node cannot vote."""


@value
class DataSaved:
    """Reports a change in what this node's files hold."""

    saved: SavedData | None


@value
class WritesSaved:
    """This primary's files have writes up to `offset`, and these replicas do not receive its stream."""

    offset: int
    unlinked_replicas: tuple[str, ...]


@value
class ReplicaReported:
    """Reports the replication position that a replica gave when it connected. A restarted primary uses it to
    find out whether the replica has newer data.
    """

    node_id: str
    data: DataReport


@value
class MarksChanged:
    """Reports that the replication stream has changed this replica's copy of its primary's migrating and
    importing slots (`SlotMap.replicated_marks`).

    `claim` holds the primary's slots and config epoch at that point in the stream. `owners` holds those of
    the nodes that have taken slots from the primary by atomic migration.
    """

    claim: ClaimFact | None
    owners: tuple[ClaimFact, ...] = ()


@value
class MarksLoaded:
    """The node has loaded its migrating and importing slots (`SlotMap.replicated_marks`) from the AOF."""


@value
class MarksReplicated:
    """Reports that the in-sync replicas know of SETSLOT NODE for these slots, which may now be announced."""

    slots: int = field(repr=False)


@value
class SpreadLearned:
    """The spread databases, as the replication stream, a file or a slot migration has stated them."""

    dated: DatedSpread


@value
class ArchiverExpected:
    """An archiver has reported to this node, or an operator has retired it."""

    is_expected: bool


@value
class NodesListed:
    """Reports that a client has run CLUSTER NODES while members may lack this node's latest slots."""


@value
class KeysLoaded:
    """Reports which slots contain keys, so that keys in slots that this node does not own can be made
    reachable.

    The server sends it after loading its data and after a promotion.
    """

    slots: tuple[int, ...]


@value
class ConnectionRefused:
    """Reports that nothing listens at this cluster bus address, or that a firewall says so."""

    host: str
    port: int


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


ServerReport: TypeAlias = (
    ReplicationStatus
    | DataLoaded
    | DataDescribed
    | DataSaved
    | WritesSaved
    | ConfigSaved
    | ConfigSaveFailed
    | ReplicaReported
    | MarksChanged
    | MarksLoaded
    | MarksReplicated
    | NodesListed
    | ArchiverExpected
    | SpreadLearned
    | KeysLoaded
    | ConnectionRefused
    | HostnameResolved
    | SeedResolved
    | DataSetAside
)
