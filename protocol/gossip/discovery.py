"""The bus messages by which nodes find, found and leave a cluster, with their wire formats.

They pass between nodes that need not be members of each other. docs/internals/discovery.md describes how they
are used.
"""

from __future__ import annotations

from enum import IntEnum
from typing import ClassVar, Final

from starling.protocol.gossip.autopilot_state import REPLICAS_MAX, SHAPE, Shape
from starling.protocol.gossip.fields import (
    FLAG,
    HOST,
    NODE_ID,
    OPTIONAL_ID,
    PORT,
    TEXT,
    U32,
    U64,
    VERSION,
    Layout,
    enumeration,
    many,
    optional,
    record,
)
from starling.protocol.gossip.messages import Message
from starling.protocol.gossip.slotset import SLOTS
from starling.protocol.values import value

FOUNDING_NODES_MAX: Final = 10_000
"""The most nodes in a first layout, which must fit into one frame. Further nodes join afterwards."""
_SEED_IDS_MAX: Final = 256


class Phase(IntEnum):
    """How far a node is on its way into a cluster."""

    BLANK = 0
    """The node has no members, slots, keys or cluster id."""
    SEATED = 1
    """It has its role in a founding attempt, which can still be voided."""
    COMMITTED = 2
    """It is a seed, and never leaves its founding attempt."""
    MEMBER = 3
    """It belongs to a cluster that other nodes can join."""
    OCCUPIED = 4
    """It is not blank, but knows no cluster that other nodes could join."""


@value
class Profile:
    """What the other nodes must know about a node to include it in a first layout.

    `host` is its cluster-announce-ip. If that is "", the founder fills in the address that it has observed.
    `capabilities` hold up to the incarnation `valid_until`.
    """

    node_id: str
    incarnation: int
    host: str
    port: int
    tls_port: int
    bus_port: int
    hostname: str
    no_failover: bool
    capabilities: int
    valid_until: int
    client_ipv4: str
    client_ipv6: str
    client_port: int
    client_tls_port: int


@value
class Standing:
    """A node's phase and cluster id, and the directives that decide which cluster it may found or join."""

    phase: Phase
    cluster_id: str
    cluster_name: str
    seeds_hash: int
    shape: Shape
    may_found: bool


@value
class Hello(Message):
    """Introduces the sender to a seed or another node, which replies with HelloAck.

    `number` is the sender's round. `seed` is the seed name that led to `target_host`, or "". `is_ready` says
    that the sender has its role in a founding attempt and, as a replica, has synced.
    """

    kind: ClassVar[str] = "hello"
    number: int
    seed: str
    target_host: str
    standing: Standing
    profile: Profile
    zone: str = ""
    ordinal: int | None = None
    is_ready: bool = False


@value
class HelloAck(Message):
    """Answers Hello, whose first three fields it echoes. It is also sent unasked, with `number` 0, when
    the cluster is founded.

    `is_member` says whether the sender counts the receiver as a member. `gone` lists the seeds of the
    sender's founding attempt that it considers wiped, and `reason` is what the sender waits for.
    """

    kind: ClassVar[str] = "hello-ack"
    number: int
    seed: str
    target_host: str
    standing: Standing
    hostname: str = ""
    is_member: bool = False
    gone: tuple[str, ...] = ()
    reason: str = ""


@value
class FirstLayout(Message):
    """Starts a founding attempt. `seed_ids` begins with the founder, and each shard with its primary.

    The slots are split evenly among the shards, in order. Members outside the shards are spares.
    """

    kind: ClassVar[str] = "first-layout"
    cluster_id: str
    seed_ids: tuple[str, ...]
    members: tuple[Profile, ...]
    shards: tuple[tuple[str, ...], ...]


@value
class MeetRefused(Message):
    """Answers a Meet whose cluster id is not the sender's. A blank node may repeat it with `cluster_id`.

    Release 2.0 also refuses a Meet whose `is_unsharded` differs from its own.
    """

    kind: ClassVar[str] = "meet-refused"
    handshake: str
    cluster_id: str
    is_unsharded: bool = False


@value
class Removed(Message):
    """Notifies node `node_id` that the cluster has removed it for good."""

    kind: ClassVar[str] = "removed"
    node_id: str
    cluster_id: str


_PROFILE: Final = record(
    Profile,
    {
        "node_id": NODE_ID,
        "incarnation": VERSION,
        "host": HOST,
        "port": PORT,
        "tls_port": PORT,
        "bus_port": PORT,
        "hostname": HOST,
        "no_failover": FLAG,
        "capabilities": U64,
        "valid_until": VERSION,
        "client_ipv4": HOST,
        "client_ipv6": HOST,
        "client_port": PORT,
        "client_tls_port": PORT,
    },
)
_STANDING: Final = record(
    Standing,
    {
        "phase": enumeration(Phase),
        "cluster_id": OPTIONAL_ID,
        "cluster_name": HOST,
        "seeds_hash": U64,
        "shape": SHAPE,
        "may_found": FLAG,
    },
)
_GREETING: Final = {"number": VERSION, "seed": TEXT, "target_host": HOST, "standing": _STANDING}
_SEED_IDS: Final = many(NODE_ID, _SEED_IDS_MAX)

LAYOUTS: Final = {
    70: Layout(
        Hello, {**_GREETING, "profile": _PROFILE, "zone": TEXT, "ordinal": optional(U32), "is_ready": FLAG}
    ),
    71: Layout(
        HelloAck, {**_GREETING, "hostname": HOST, "is_member": FLAG, "gone": _SEED_IDS, "reason": TEXT}
    ),
    72: Layout(
        FirstLayout,
        {
            "cluster_id": NODE_ID,
            "seed_ids": _SEED_IDS,
            "members": many(_PROFILE, FOUNDING_NODES_MAX),
            "shards": many(many(NODE_ID, 1 + REPLICAS_MAX), SLOTS),
        },
    ),
    73: Layout(MeetRefused, {"handshake": NODE_ID, "cluster_id": OPTIONAL_ID}, added={"is_unsharded": FLAG}),
    74: Layout(Removed, {"node_id": NODE_ID, "cluster_id": OPTIONAL_ID}),
}
"""These messages by their wire number. codec.py has the numbers of all others."""
