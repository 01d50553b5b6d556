"""The requests that one address cannot serve on a sharded cluster, mostly since they would cover one node."""

from __future__ import annotations

from typing import Final

from starling.cluster.engine.command_table import CommandEntry, is_custom
from starling.cluster.node.standalone.routing.splitting import SPLITTABLE, is_splittable, sets_values
from starling.cluster.server.server import Server
from starling.cluster.session.session import SEVERAL_SLOTS
from starling.protocol.resp.types import ErrorReply

_OWN_PORT: Final = "it would cover only one node. Send it to each node's own port"
_REFUSED: Final = {
    **dict.fromkeys(("monitor", "sync", "psync", "replconf", "shutdown", "debug"), _OWN_PORT),
    **dict.fromkeys(("client|pause", "client|unpause"), _OWN_PORT),
    "client|unblock": "clients block on the key's node. Use CLIENT KILL, or that node's own port",
    "ssubscribe": "shard channels move with their slot. Use SUBSCRIBE and PUBLISH, or a cluster client",
}
_IN_TRANSACTIONS: Final = frozenset(("ping", "echo", "time", "select", "unwatch", "publish", "info", "role"))
"""The commands without keys that any primary can run."""
_NOTIFICATIONS: Final = (b"__keyspace", b"__keyevent", b"__key*", b"__key?")
_CROSS_SLOT: Final = ErrorReply(
    b"CROSSSLOT Keys in request don't hash to the same slot. This cluster is sharded, so give them the same "
    b"{hash tag}"
)
_NOT_ATOMIC: Final = ErrorReply(
    b"CROSSSLOT Keys in request don't hash to the same slot, so they cannot be set atomically. Give them the "
    b"same {hash tag}, set each key separately, or see standalone-split-transactions"
)


def _unavailable(what: str, reason: str) -> ErrorReply:
    return ErrorReply(
        f"ERR {what} is not available on standalone-port of a sharded cluster: {reason}".encode()
    )


def refusal(
    entry: CommandEntry, argv: list[bytes], server: Server, *, is_in_transaction: bool
) -> ErrorReply | None:
    name = entry.name
    if name in _REFUSED:
        return _unavailable(_title(name), _REFUSED[name])
    if entry.is_keyed and name != "sunsubscribe":
        # EXEC decides whether a transaction may be split.
        may_split_values = is_in_transaction or server.options.standalone_split_transactions
        return _slots_refusal(entry, argv, may_split_values=may_split_values)
    if is_in_transaction and entry.is_queued and name not in _IN_TRANSACTIONS:
        return _unavailable(f"{_title(name)} in MULTI", "a transaction runs on one shard. Send it separately")
    if name == "client|tracking" and argv[2].lower() == b"on":
        reason = "invalidations would cover one shard. Turn client-side caching off, or use a cluster client"
        return _unavailable(_title(name), reason)
    if name in ("subscribe", "psubscribe") and any(each.startswith(_NOTIFICATIONS) for each in argv[1:]):
        return _unavailable("A subscription to keyspace notifications", _OWN_PORT)
    if name == "psubscribe" and any(map(server.events.can_match, argv[1:])):
        reason = f"{_OWN_PORT}, or begin the pattern with the prefix of your own channels"
        return _unavailable("A pattern that matches keyspace notifications", reason)
    return _unavailable(f"{_title(name)} without keys", _OWN_PORT) if is_custom(entry.spec) else None


def _slots_refusal(entry: CommandEntry, argv: list[bytes], *, may_split_values: bool) -> ErrorReply | None:
    if entry.slot(argv) != SEVERAL_SLOTS:
        return None
    if entry.name not in SPLITTABLE:
        return _CROSS_SLOT
    if not is_splittable(entry, argv):
        return ErrorReply(b"ERR wrong number of arguments for '%b' command" % entry.name.encode())
    return _NOT_ATOMIC if sets_values(entry) and not may_split_values else None


def _title(name: str) -> str:
    return name.upper().replace("|", " ")
