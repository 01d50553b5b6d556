"""Capabilities: the optional cluster bus features that a node advertises, so that releases can be mixed.

A node uses a feature only with peers that advertise it. See docs/internals/gossip.md.
"""

from __future__ import annotations

from enum import IntFlag
from typing import Final


class Capability(IntFlag):
    """The optional cluster bus features that a node supports, one bit each, up to 64.

    Only append: a bit keeps its meaning in all later releases. Unknown bits from a later release are kept and
    ignored. The oldest supported release (0.2) advertises none.
    """

    EXTENSIBLE = 1 << 0
    """The node skips unknown kinds of bus message or gossip item, and extra trailing fields, without an
    error.
    """

    SLOT_FAILOVER = 1 << 1
    """The node keeps a slot's MIGRATING or IMPORTING state across a failover of either shard in the
    migration.
    """

    RELIABLE_PUBLISH = 1 << 2
    """The node acknowledges and retransmits the Pub/Sub messages on the cluster bus.

    It also understands large messages that are sent in fragments, and batches of SPUBLISH messages
    (ShardBatch).
    """

    ATOMIC_MIGRATION = 1 << 3
    """The node can take part in an atomic slot migration: as a primary or replica of either shard, and as a
    voter that confirms the new owner.
    """

    AUTOPILOT = 1 << 4
    """The node can be a member of a self-managing cluster: it checks the cluster id, elects a coordinator
    and carries out its steps.
    """

    SAVED_IMPORTS = 1 << 5
    """The node writes keys from another shard to its disk on request, and reports when it has."""

    FAST_FAILOVER = 1 << 6
    """The node answers crash checks, yields to a rival in a split vote, and honors a primary's replica lease
    after a promotion.
    """

    AGREED_VOTERS = 1 << 7
    """In a sharded cluster with cluster-write-acks, the node counts votes by an agreed list of voters."""

    SHARED_STATE = 1 << 8
    """The node stores and applies the shared users, directives and functions of a self-managing cluster."""

    STREAMED_PUBLISH = 1 << 11
    """The node skips PUBLISH and SPUBLISH in its primary's replication stream."""

    UNSTORED_SETTINGS = 1 << 12
    """The node applies and passes on shared directives that failing disks could not store."""

    DISK_CHECK = 1 << 13
    """The node fsyncs on request, to show that it could take part in an election."""

    PASSWORD_CHECK = 1 << 14
    """On an open bus, the node admits a new member only if that proves to know a password."""

    ROUTED_CLIENTS = 1 << 15
    """In a sharded cluster, the node serves the requests that others route to it from standalone-port."""

    SPLIT_READS = 1 << 16
    """The node serves a routed MGET, EXISTS or TOUCH for several of its slots."""

    ID_CHECK = 1 << 17
    """The node checks that no other process has its node id, and answers the checks of others."""

    PUBLISH_LOSSES = 1 << 18
    """The node reports the published messages that it drops, and accepts and passes on such reports."""

    ROUTED_CANCEL = 1 << 19
    """The node cancels a routed request that blocks if the entry node asks it to."""

    LEAVING_REPLICAS = 1 << 20
    """After REPLCONF LEAVING, the node closes that replica's link as soon as no reply needs its ack."""

    JSON = 1 << 21
    """The node stores JSON documents and applies the JSON commands."""

    SEARCH = 1 << 22
    """The node stores the definitions of search indexes and applies the FT commands."""

    INDEX_OPTIONS = 1 << 23
    """The node accepts NOOFFSETS, NOFREQS and NOFIELDS in the definition of a search index."""

    FILTER_AND_VAMANA = 1 << 24
    """The node accepts FILTER and SVS-VAMANA in the definition of a search index."""

    BLOOM = 1 << 25
    """The node stores Bloom filters and applies the BF commands."""

    SUGGESTIONS = 1 << 26
    """The node stores suggestion dictionaries and applies FT.SUGADD and FT.SUGDEL."""

    SCORE_STATISTICS = 1 << 27
    """The node reports its word frequencies for a query, and scores with those of all shards."""


NO_CAPABILITIES: Final = Capability(0)
ALL_CAPABILITIES: Final = Capability(sum(Capability))
"""All optional cluster bus features defined here. A node of this release advertises every one."""
DATA_FEATURES: Final = (
    Capability.JSON
    | Capability.SEARCH
    | Capability.INDEX_OPTIONS
    | Capability.FILTER_AND_VAMANA
    | Capability.BLOOM
    | Capability.SUGGESTIONS
).value
"""The capabilities without which a node cannot hold some data. See cluster/server/features.py."""
