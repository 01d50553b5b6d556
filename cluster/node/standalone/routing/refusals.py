"""The errors for the requests that one address cannot serve. cluster/engine/shard_rules.py decides which."""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.command_table import CommandEntry
from starling.cluster.engine.shard_rules import command_kind, slots_kind
from starling.cluster.node.standalone.routing.splitting import is_splittable
from starling.cluster.server.server import Server
from starling.cluster.session.session import SEVERAL_SLOTS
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
        "{}",
        "invalidations would cover one shard. Turn client-side caching off, or use a cluster client",
    ),
    limits.NOTIFICATIONS: ("A subscription to keyspace notifications", _OWN_PORT),
    limits.NOTIFICATION_PATTERN: (
        "A pattern that matches keyspace notifications",
        f"{_OWN_PORT}, or begin the pattern with the prefix of your own channels",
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


def refusal(
    entry: CommandEntry, argv: list[bytes], server: Server, *, is_in_transaction: bool
) -> ErrorReply | None:
    if kind := command_kind(entry, argv, server, is_in_transaction):
        what, reason = ("{}", _UNBLOCK) if entry.name == "client|unblock" else _REASONS[kind]
        what = what.format(entry.name.upper().replace("|", " "))
        return ErrorReply(
            f"ERR {what} is not available on standalone-port of a sharded cluster: {reason}".encode()
        )
    if not entry.is_keyed or entry.name == "sunsubscribe" or entry.slot(argv) != SEVERAL_SLOTS:
        return None
    kind = slots_kind(entry)
    if kind == limits.CROSS_SLOT:
        return _CROSS_SLOT
    if not is_splittable(entry, argv):
        return ErrorReply(b"ERR wrong number of arguments for '%b' command" % entry.name.encode())
    # EXEC decides whether a transaction may be split.
    may_split_values = is_in_transaction or server.options.standalone_split_transactions
    return _NOT_ATOMIC if kind == limits.MULTI_SET and not may_split_values else None
