"""The input and the output of the planner."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import field
from enum import Enum, auto

from starling.protocol.gossip.autopilot_state import ClusterConfig, Step
from starling.protocol.gossip.health import DEFAULT_PRIORITY, IndexState
from starling.protocol.gossip.usage import NO_USAGE, Balancing, Usage
from starling.protocol.spread import ALL_SPREAD, Spread
from starling.protocol.values import value


class Liveness(Enum):
    UP = auto()
    """The member has reported since the last step, and our view of its role is current."""
    UNSURE = auto()
    """The member is PFAIL, is busy, or has not reported yet."""
    DOWN = auto()
    """The member is FAIL."""


@value
class Member:
    """What the coordinator knows about one member. For a member that is not up, the reported values are the
    last known ones, or the defaults.

    From the cluster view:
    - `address`: the host and port for clients.
    - `machine`: the announced hostname or else the IP address, with the port. A node that is started in place
      of one that has lost its disk has the same value and another id. It is "" if live nodes share it.
    - `primary_id`: "" for a primary. A primary that was replaced while it was down still counts as a primary,
      without slots and with its successor's `shard_id`.
    - `slots`: the number of slots that it owns, and `owned` their bitmap.
    - `is_seed`: it has answered at an entry of the coordinator's cluster-seeds.
    - `down_ms`: how long it has been FAIL.
    - `no_failover`: it must not be promoted, because of its directives or its health.
    - `knows_growth`: it has the capability GROWTH, or None if it has yet to say.

    From its reports:
    - `balance`: its cluster-balance.
    - `ordinal`: its cluster-ordinal, or -1.
    - `attached_step`: the number of the step that last made it a replica, or 0.
    - `in_sync`: a primary's replicas that have all its data and could replace it.
    - `is_migrating`: it takes part in a slot migration of either kind, or is deleting the keys of one.
      The target of a `starling import` counts too.
    - `busy_with`: what it must do before it can take part in a step, such as "shut down", or "".
    """

    node_id: str
    address: str = ""
    machine: str = ""
    shard_id: str = ""
    primary_id: str = ""
    slots: int = 0
    owned: int = field(default=0, repr=False)
    no_failover: bool = False
    indexes: IndexState = IndexState.BUILT
    priority: int = DEFAULT_PRIORITY
    is_seed: bool = False
    liveness: Liveness = Liveness.UP
    down_ms: int = 0
    zone: str = ""
    balance: str = "slots"
    ordinal: int = -1
    attached_step: int = 0
    in_sync: tuple[str, ...] = ()
    is_migrating: bool = False
    usage: Usage = NO_USAGE
    busy_with: str = ""
    knows_growth: bool | None = True
    is_voter: bool = True


@value
class Policy:
    """The directives of the coordinator's node that the planner follows."""

    balance: str = "slots"
    replace_after_ms: int = 300_000
    write_acks: int = 0


@value
class Failure:
    """A step that did not succeed, and the reason."""

    step: Step
    error: str


@value
class Snapshot:
    """Everything that the planner decides from.

    - `members`: all members, sorted by id.
    - `is_settled`: no member has joined, failed or come back for cluster-settle-ms.
    - `balancing`: the value that the planner returned with the last step. A new shape sets it too.
    - `failures`: the recently failed steps, by their `node_id`. No other step is planned for such a node.
    - `spread`: the spread databases.
    - `spread_obstacle`: what the coordinator must finish before those can change, or "".
    - `databases`: the number of databases that all members have.
    """

    members: tuple[Member, ...]
    config: ClusterConfig
    policy: Policy = field(default_factory=Policy)
    is_settled: bool = True
    balancing: Balancing = Balancing.IDLE
    failures: Mapping[str, Failure] = field(default_factory=dict)
    spread: Spread = ALL_SPREAD
    spread_obstacle: str = ""
    databases: int = 16


@value
class Plan:
    """The next step, or else the `reason` to wait. With neither, the cluster is stable.

    An urgent step cancels a slot migration that is running. With `ends_spread`, all databases become whole.
    The other fields are as in Progress and Record.
    """

    step: Step | None = None
    is_urgent: bool = False
    ends_spread: bool = False
    reason: str = ""
    warnings: tuple[str, ...] = ()
    balancing: Balancing = Balancing.IDLE
    spares: int = 0
    draining: int = 0
