"""The outputs of the cluster state machine: requests for I/O, such as sending a message or saving nodes.conf.

The server must carry them out in order, before it passes in the next message, command or timer tick.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple, TypeAlias

from starling.cluster.core.data.autopilot_io import AutopilotEffect
from starling.cluster.core.data.shared_io import SaveShared, SharedEffect
from starling.protocol.data_state import DataState
from starling.protocol.gossip.messages import Message
from starling.protocol.values import value


class Address(NamedTuple):
    """The host and port of a node's bus. `by_link` marks the source of a message that came over TCP."""

    host: str
    port: int
    by_link: bool = False


@value
class Send:
    """Send a bus message. It goes over TCP if it is `reliable` or larger than 1400 bytes, otherwise
    over UDP. `receiver` is the id of the member for which it is meant, or "" for any node at the address.
    """

    to: Address
    message: Message
    reliable: bool = False
    receiver: str = ""


@value
class Persist:
    """Write nodes.conf before carrying out any later output, so that the change survives a process crash.

    With `durable`, the messages that rely on the change (durability.py) must also wait for its fsync. This is
    required for values that must never be reused: votes, epochs and SWIM incarnation numbers. The `render`
    callback produces the text, and must be called before the cluster state changes again.
    """

    render: Callable[[], str]
    durable: bool

    @property
    def text(self) -> str:
        """The contents to write to nodes.conf."""
        return self.render()


@value
class RoleChanged:
    """This node now replicates `primary_id` at this host and client port. All are None for a primary."""

    primary_id: str | None
    host: str | None
    port: int | None


@value
class SlotsChanged:
    """This node has gained or lost slots. It must delete its keys in `dropped`, which others now own."""

    gained: tuple[int, ...]
    dropped: tuple[int, ...]
    migrating: tuple[int, ...] = ()
    """Those of `dropped` that were moving key by key."""


@value
class DataDiscarded:
    """A replica ran CLUSTER RESET. It must delete its keys so that its files cannot restore them."""


@value
class DataChosen:
    """This node's data becomes that of its shard, although it may lack acknowledged writes: by CLUSTER
    FAILOVER TAKEOVER, or because all in-sync copies count as lost.
    """


@value
class DataOrphaned:
    """This node leaves a shard that no longer serves, so its keys may be the last copy. That excludes those
    in the bitmap `migrated`.
    """

    migrated: int


@value
class ServingChanged:
    """The role, slots or cluster state changed, so the server should retry its postponed requests."""


@value
class SpreadChanged:
    """Other databases are spread over the shards now."""


@value
class IdentityChanged:
    """This process is confirmed to hold its node id and may replicate, or has lost it and must stop."""


@value
class DataDoubted:
    """This primary must compare its data again, in `state`. The server answers with DataDescribed."""

    state: DataState


@value
class MigrationsChanged:
    """The records of atomic migrations changed, or the slots that the server must hold, hide or trim."""


@value
class MigrationEnded:
    """Reports the outcome of an atomic slot migration on this node. `error` is "" for a success."""

    migration_id: str
    error: str


@value
class PauseWrites:
    """Pause writes until `until_ms` for a manual failover, and report our offset. 0 resumes writes."""

    until_ms: int


@value
class InSyncChanged:
    """Tells the server that the list of in-sync replicas, or the time until which it may serve reads, has
    changed. Client replies that were waiting for that (cluster-write-acks) may now be sent.
    """


@value
class Resolve:
    """Resolve a member's hostname, and pass the addresses back in a HostnameResolved command."""

    node_id: str
    name: str


@value
class ResolveSeed:
    """Resolve a seed's host name, and pass the addresses back in a SeedResolved command."""

    name: str


@value
class SetDataAside:
    """The cluster has removed this node, whose id was `node_id`. Move its data files out of the way, delete
    its keys, and report back with a DataSetAside command.
    """

    node_id: str


@value
class Trace:
    """Write a log line. `level` is debug, verbose, notice or warning."""

    level: str
    text: str


EventKind: TypeAlias = Literal[
    "started", "reset", "joined", "forgotten", "address",
    "pfail", "pfail-cleared", "link-lost", "refused", "fail", "fail-cleared",
    "voters", "election", "vote", "election-won", "election-lost", "promoted", "writable", "follows", "slots",
    "writes-lost", "cluster-ok", "cluster-fail", "views-differ", "views-agree",
    "migration", "migration-done", "migration-failed",
    "founded", "other-cluster", "removed",
    "coordinator", "config", "step", "step-done", "step-failed", "waiting", "stable",
]  # fmt: skip
Evidence: TypeAlias = Literal["", "timeout", "refused"]


@value
class ClusterEvent(Trace):
    """A log line about a change in the cluster. It is also recorded for Starling's CLUSTER EVENTS command.

    `node_id` is the node that the event is about, or "" for the whole cluster. `other_id` is the primary that
    the node replicates or wants to replace. In a "slots" event they are the new and the previous owner, and
    "" means unassigned. `epoch` is the epoch of an election, or 0 for the current epoch. `voters` lists some
    of the primaries whose failure reports led to a FAIL, if this node can identify them. Only the node that
    declares the FAIL knows its `evidence`. `waited_ms` is the age of the unanswered probe behind a PFAIL. In
    the events of an atomic slot migration, `node_id` is the target and `other_id` the source.
    """

    kind: EventKind
    node_id: str = ""
    other_id: str = ""
    epoch: int = 0
    slots: int = 0
    voters: tuple[str, ...] = ()
    address: str = ""
    evidence: Evidence = ""
    waited_ms: int = 0


@value
class Deliver:
    """Deliver a message that was published on another node to this node's subscribers.

    In an unsharded cluster, `after` is the replication ID and offset of the writes that precede it.
    """

    channel: bytes
    message: bytes
    sharded: bool
    after: tuple[str, int] = ("", 0)


Effect: TypeAlias = (
    Send
    | Persist
    | RoleChanged
    | SlotsChanged
    | DataDiscarded
    | DataChosen
    | DataOrphaned
    | ServingChanged
    | SpreadChanged
    | IdentityChanged
    | DataDoubted
    | MigrationsChanged
    | MigrationEnded
    | PauseWrites
    | InSyncChanged
    | Resolve
    | ResolveSeed
    | SetDataAside
    | Trace
    | ClusterEvent
    | Deliver
    | AutopilotEffect
    | SharedEffect
    | SaveShared
)
