"""What the core asks of the node around it: to be carried out in order, and before the next input."""

from __future__ import annotations

from collections.abc import Callable
from typing import Literal, NamedTuple, TypeAlias

from starling.protocol.gossip.messages import Message
from starling.protocol.values import value


class Address(NamedTuple):
    """A node's bus: host and bus port. `by_link`: a message came from there by a TCP link."""

    host: str
    port: int
    by_link: bool = False


@value
class Send:
    """Send a message to a bus. A frame above 1400 bytes, or a `reliable` one, goes over a TCP link."""

    to: Address
    message: Message
    reliable: bool = False


@value
class Persist:
    """Have this nodes.conf in place before any later effect is carried out: a killed process finds it.

    `durable`: fsynced as well, so that a power cut leaves it: what must never be said twice differently (a
    vote, an epoch, an incarnation) asks for it. The rest is to be fsynced before long, and nothing waits.
    `render` makes the text; like any effect, before the core's next input.
    """

    render: Callable[[], str]
    durable: bool

    @property
    def text(self) -> str:
        """What the file is to hold."""
        return self.render()


@value
class RoleChanged:
    """This node now follows `primary_id` at host and client port, or is a primary (all None)."""

    primary_id: str | None
    host: str | None
    port: int | None


@value
class SlotsChanged:
    """The slots whose owner changed as seen here. Keys in `dropped` are to be deleted: another node owns them
    now."""

    gained: tuple[int, ...]
    dropped: tuple[int, ...]


@value
class DataDiscarded:
    """CLUSTER RESET of a replica: it has no keys any more, and its files must not bring any back."""


@value
class ServingChanged:
    """Something that routing depends on has changed: role, slots, state, or what is paused. Parked requests
    are to be looked at again."""


@value
class PauseWrites:
    """A manual failover: hold writes until this time (0: let them go), and tell the replica our offset."""

    until_ms: int


@value
class InSyncChanged:
    """Who is in sync by agreement, or until when the lease lasts, has changed: held replies may go."""


@value
class Resolve:
    """Find out which addresses this name of a member's has now, and give a Located order."""

    node_id: str
    name: str


@value
class Trace:
    """A line for the log. `level` is debug, verbose, notice or warning."""

    level: str
    text: str


EventKind: TypeAlias = Literal[
    "started", "reset", "joined", "forgotten", "address",
    "pfail", "pfail-cleared", "fail", "fail-cleared",
    "election", "vote", "election-won", "election-lost", "promoted", "follows", "slots",
    "cluster-ok", "cluster-fail", "views-differ", "views-agree",
]  # fmt: skip


@value
class ClusterEvent(Trace):
    """A line for the log that tells what has happened to the cluster. CLUSTER EVENTS has it as well.

    `node_id` is whom it is about, "" for the whole cluster. `other_id` is the primary that is followed or to
    be replaced; of `slots`, it is who had them before (on either side "" is nobody). `epoch` is that of an
    election, 0 for the current one. `voters` are some of those who voted for a FAIL, where this node can name
    them.
    """

    kind: EventKind
    node_id: str = ""
    other_id: str = ""
    epoch: int = 0
    slots: int = 0
    voters: tuple[str, ...] = ()
    address: str = ""


@value
class Deliver:
    """A client of another node has published a message: ours who listen are to get it."""

    channel: bytes
    message: bytes
    sharded: bool


Effect: TypeAlias = (
    Send
    | Persist
    | RoleChanged
    | SlotsChanged
    | DataDiscarded
    | ServingChanged
    | PauseWrites
    | InSyncChanged
    | Resolve
    | Trace
    | ClusterEvent
    | Deliver
)
