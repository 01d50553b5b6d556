"""What a CLUSTER command, or the node, asks of the core. Names are those of the commands."""

from __future__ import annotations

from dataclasses import field
from typing import TypeAlias

from starling.protocol.gossip.messages import ClaimFact
from starling.protocol.position import DataReport
from starling.protocol.values import value


class CommandRefused(Exception):
    """The order cannot be carried out; str() is Redis's own error text ("ERR Unknown node ..."). Nothing
    changed."""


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
    """`keys_left` is the number of keys still here in the slot: Redis refuses to give away a slot that has
    some."""

    slot: int
    node_id: str
    keys_left: int


@value
class MarksChanged:
    """The primary has changed this replica's `replicated_marks`. `claim` is what it claimed at that point."""

    claim: ClaimFact | None


@value
class MarksLoaded:
    """`replicated_marks` have been loaded from the AOF at the node's start."""


@value
class MarksReplicated:
    """The in-sync replicas know that this node has accepted these slots (a slotset)."""

    slots: int = field(repr=False)


@value
class KeysLoaded:
    """Told by the node when its data is loaded, and when it is promoted: the slots that have keys."""

    slots: tuple[int, ...]


@value
class Replicate:
    """`keys` is the number of keys here: a primary that has keys or slots refuses."""

    node_id: str
    keys: int


@value
class FailoverCommand:
    """`mode` is "", "FORCE" or "TAKEOVER"."""

    mode: str


@value
class HandOver:
    """This primary is about to end: the first of these replicas that is fit is to take over. May be repeated
    until it has."""

    replica_ids: tuple[str, ...]


@value
class Reset:
    """A hard one gives a new node id and zeroes the epochs. `keys`: a primary that has keys refuses."""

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
    """Sent by the node before each tick.

    `fresh_ms`: when the last byte came from our primary (0: just now). `syncing`: a full sync is being
    received. `void`: the old data has been thrown away for one that is not loaded yet.
    `primary_is_comparing`: our primary has restarted, and refuses to sync until it has compared its data
    with its replicas'. `ping_period_ms` is repl-ping-replica-period: an idle primary is silent that long.
    `diverged`: we could not apply a command from our primary.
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
    """Sent by the node once, when it has loaded its files."""

    data: DataReport


@value
class ReplicaReported:
    """A replica has described its data in a replication handshake. `is_estimate`: it runs an older release,
    which only sends PSYNC."""

    node_id: str
    data: DataReport
    is_estimate: bool = False


@value
class ProposeInSync:
    """These replicas of ours hold all that we have acknowledged (cluster-write-acks): have the voters note
    it. Our own id: none does. Nobody at all: nothing is promised any more."""

    members: tuple[str, ...]


@value
class HostnameResolved:
    """The addresses that a member's name has now, as a Resolve has asked for."""

    node_id: str
    hosts: tuple[str, ...]


@value
class Publish:
    """Has the other nodes deliver a message to their clients; `sharded`: those of this shard only."""

    channel: bytes
    message: bytes
    sharded: bool


AdminCommand: TypeAlias = (
    Meet | Forget | AddSlots | DelSlots | FlushSlots | SetSlotMigrating | SetSlotImporting | SetSlotStable
    | SetSlotNode | KeysLoaded | Replicate | FailoverCommand | HandOver | Reset | BumpEpoch | SetConfigEpoch
    | SaveConfig | ReplicationStatus | ProposeInSync | HostnameResolved | Publish | DataLoaded | ReplicaReported
    | MarksChanged | MarksLoaded | MarksReplicated
)  # fmt: skip
