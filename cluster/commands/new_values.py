"""Creates the keys of types that the previous release cannot hold."""

from __future__ import annotations

from starling.cluster.server.context import Context
from starling.cluster.server.newer_types import is_older, protect_older_nodes
from starling.cluster.session.session import Kind
from starling.protocol.value_types import DeclaredValue


def create_key(ctx: Context, key: bytes, value: DeclaredValue) -> None:
    """Stores a value at a missing key. It may raise CommandError, so call it before any other change."""
    check_type(ctx, value)
    ctx.db.put(key, value)


def check_type(ctx: Context, value: DeclaredValue) -> None:
    """Raises CommandError if another node could not hold the value."""
    server = ctx.server
    has_older = server.core is not None and bool(server.core.members.older_ids)
    for replica in server.primary_side.replicas:
        has_older = has_older or is_older(replica)
    if has_older:
        protect_older_nodes(server, value, is_from_primary=ctx.client.kind is Kind.PRIMARY)
