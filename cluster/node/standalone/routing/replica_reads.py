"""standalone-replica-port while databases are spread. Its clients are routed, because no replica has all
keys. But a replica of the home shard still serves the reads of whole databases itself.
"""

from __future__ import annotations

from starling.cluster.core.core import Core
from starling.cluster.engine.checks import READ_ONLY
from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.server.server import Server
from starling.cluster.session.session import Session
from starling.protocol.resp.types import ErrorReply
from starling.protocol.spread import HOME_SLOT


def write_refusal(core: Core, session: Session, entry: CommandEntry) -> ErrorReply | None:
    is_refused = entry.writes and session.origin.by_replica_port and core.me.is_replica
    return READ_ONLY if is_refused else None


def first_node_id(server: Server, session: Session) -> str:
    """Returns the node to try before the slot's owner, or "". If it refuses, the owner gets the request."""
    core = server.core
    assert core is not None
    is_home_replica = core.me.is_replica and core.me.primary_id == core.owners.id_of(HOME_SLOT)
    return core.me.node_id if is_home_replica and not server.is_spread(session.database) else ""
