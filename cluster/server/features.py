"""Keeps data that older releases cannot hold, such as JSON documents, away from nodes that run them.

Each of DATA_FEATURES follows one rule: it is not written while a member or a connected replica lacks it, and
once it has been written, such a replica is not synced. Redis and Valkey do not say which modules they have,
so they count as having all features.
"""

from __future__ import annotations

from starling.cluster.replication.primary import Replica
from starling.cluster.server.context import Context
from starling.cluster.server.server import Server
from starling.cluster.session.session import Kind
from starling.cluster.spec.errors import CommandError
from starling.cluster.store.key_entry import collection_in
from starling.cluster.store.values.signals import handle_signals
from starling.protocol.gossip.capabilities import Capability
from starling.protocol.keyslot import key_slot
from starling.protocol.value_types import DECLARED


def use_feature(ctx: Context, feature: int) -> None:
    """Call it before a write that needs this capability. Raises CommandError if another node lacks it."""
    server = ctx.server
    primary_side = server.primary_side
    lacking = 0
    if server.core is not None:
        for bits in server.core.members.lacking.values():
            lacking |= bits
    for replica in primary_side.replicas:
        lacking |= replica.lacking
    if lacking and lacking & feature:
        _protect_older_nodes(ctx, Capability(feature))
    record_feature(server, feature)


def record_feature(server: Server, feature: int) -> None:
    """Notes that the next write needs this capability, so that no replica without it resumes before that."""
    formats = server.replication.formats
    formats.feature_offsets[feature] = server.replication.offset + 1
    formats.held_features |= feature


def use_value(ctx: Context, value: object) -> None:
    """Like use_feature(), before a value of any type is stored."""
    declared = DECLARED.get(type(value))
    if declared is not None:
        use_feature(ctx, declared.capability.value)


def _protect_older_nodes(ctx: Context, feature: Capability) -> None:
    server = ctx.server
    replicas = [each for each in server.primary_side.replicas if each.lacking & feature]
    # A slot migration or an import has such a session too, but on a primary, and can still be aborted.
    if ctx.client.kind is Kind.PRIMARY and (server.loading or server.replication.primary is not None):
        for each in replicas:
            each.next_offset = 0  # It is sent no more of the stream.
            if session := server.sessions.get(each.session_id):
                server.runner.close_client(session)
    elif reason := _older_member(server, feature) or _older_replica(replicas):
        if feature in [each.capability for each in DECLARED.values()]:
            server.replication.formats.refused_features |= feature.value
        raise CommandError(f"ERR {feature.name} writes are refused until all nodes support them: {reason}")


def _older_member(server: Server, feature: Capability) -> str:
    if server.core is None:
        return ""
    for node_id, lacking in server.core.members.lacking.items():
        if lacking & feature:
            peer = server.core.peers[node_id]
            name = f"node {peer.client_address} ({node_id})"
            if peer.capabilities is None or peer.failing:
                return (
                    f"{name} does not answer, and may run an older release. Start it upgraded, or remove it"
                )
            return f"{name} runs an older release. Upgrade or remove it"
    return ""


def _older_replica(replicas: list[Replica]) -> str:
    return f"replica {replicas[0].address} runs an older release. Upgrade or remove it" if replicas else ""


def sync_obstacle(server: Server, replica: Replica) -> str:
    """Says why a replica could not load our data, or returns "". It would drop its own before it noticed."""
    if server.search and replica.lacking & server.search.definitions().capability:
        return "there are search indexes, which the replica's older release cannot keep. Upgrade it"
    formats = server.replication.formats
    for kind, declared in DECLARED.items():
        feature = declared.capability.value
        if replica.lacking & feature & formats.held_features:
            if _has_key_of_type(server, kind):
                name = Capability(feature).name
                return f"there are {name} keys, which the replica's older release cannot load. Upgrade it"
            formats.held_features &= ~feature
    return ""


def _has_key_of_type(server: Server, kind: type) -> bool:
    """A refused replica keeps asking, so the key that was found last is tried before all others."""
    formats = server.replication.formats
    for database in server.databases:
        entry = database.slots[key_slot(formats.found_key)].get(formats.found_key)
        if entry is not None and type(collection_in(entry)) is kind:
            return True
    for database in server.databases:
        for slot in database.slots:
            keys: list[bytes] = []
            slot.list_keys(keys)
            handle_signals()
            for key in keys:
                entry = slot.get(key)
                if entry is not None and type(collection_in(entry)) is kind:
                    formats.found_key = key
                    return True
    return False
