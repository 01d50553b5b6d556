"""The errors for the requests that one address cannot serve. cluster/engine/shard_rules.py decides which."""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.command_table import CommandEntry, is_custom
from starling.cluster.engine.routed import CHANNEL_ELSEWHERE
from starling.cluster.engine.shard_rules import command_kind, slots_kind
from starling.cluster.node.standalone.routing.splitting import is_splittable
from starling.cluster.server.server import Server
from starling.cluster.session.session import SEVERAL_SLOTS, Session
from starling.cluster.spec import shard_limits as limits
from starling.protocol.resp.types import ErrorReply

_OWN_PORT: Final = "it would cover only one node. Send it to each node's own port"
_REASONS: Final = {
    limits.ONE_NODE: ("{}", _OWN_PORT),
    limits.CUSTOM: ("{} without keys", _OWN_PORT),
    limits.SHARD_CHANNEL: (
        "{}",
        "shard channels move with their slot. Use SUBSCRIBE and PUBLISH, or a cluster client",
    ),
    limits.KEYLESS_IN_MULTI: ("{} in MULTI", "a transaction runs on one shard. Send it separately"),
    limits.TRACKING: (
        "{} with BCAST or REDIRECT",
        "its invalidations would cover one shard. Use RESP3 without them, or a cluster client",
    ),
}
_UNBLOCK: Final = "clients block on the key's node. Use CLIENT KILL, or that node's own port"
_CROSS_SLOT: Final = ErrorReply(
    b"CROSSSLOT Keys in request don't hash to the same slot. This cluster is sharded, so give them the same "
    b"{hash tag}"
)
_NOT_ATOMIC: Final = ErrorReply(
    b"CROSSSLOT Keys in request don't hash to the same slot, so they cannot be set atomically. Give them the "
    b"same {hash tag}, set each key separately, or see standalone-split-transactions"
)


def _runs_at_home(entry: CommandEntry, kind: str, server: Server) -> bool:
    """Returns whether a command without keys needs no other shard, if the selected database is whole."""
    if kind == limits.CUSTOM or entry.is_search or entry.spans_slots:
        return not (entry.is_search and server.is_spread(0))
    is_about_keys = entry.name in (*limits.SEES_ONE_SHARD, "swapdb") and not (
        entry.name == "flushall" and server.is_sharded
    )
    return kind == limits.KEYLESS_IN_MULTI and (is_about_keys or is_custom(entry.spec))


def refusal(entry: CommandEntry, argv: list[bytes], server: Server, session: Session) -> ErrorReply | None:
    is_in_transaction, is_spread = session.queue is not None, server.is_spread(session.database)
    kind = command_kind(entry, argv, is_in_transaction)
    if kind and (is_spread or not _runs_at_home(entry, kind, server)):
        what, reason = ("{}", _UNBLOCK) if entry.name == "client|unblock" else _REASONS[kind]
        what = what.format(entry.name.upper().replace("|", " "))
        return ErrorReply(
            f"ERR {what} is not available on standalone-port of a sharded cluster: {reason}".encode()
        )
    if is_in_transaction and entry.name == "spublish" and server.is_sharded and not is_spread:
        return CHANNEL_ELSEWHERE
    if (
        not (is_spread and entry.is_keyed)
        or entry.name == "sunsubscribe"
        or entry.slot(argv) != SEVERAL_SLOTS
    ):
        return None
    kind = slots_kind(entry)
    if kind == limits.CROSS_SLOT:
        return _CROSS_SLOT
    if not is_splittable(entry, argv):
        return ErrorReply(b"ERR wrong number of arguments for '%b' command" % entry.name.encode())
    # EXEC decides whether a transaction may be split.
    may_split_values = is_in_transaction or server.options.standalone_split_transactions
    return _NOT_ATOMIC if kind == limits.MULTI_SET and not may_split_values else None
