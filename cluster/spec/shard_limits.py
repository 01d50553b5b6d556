"""The kinds of request that one address cannot serve on a sharded cluster, and the commands concerned.

cluster/engine/shard_rules.py applies them. SHARDLOG GET replies with the kinds, so never rename one.
"""

from typing import Final

CROSS_SLOT: Final = "cross-slot"
MULTI_SET: Final = "multi-key-set"
TRANSACTION: Final = "transaction"
WATCH: Final = "watch"
KEYLESS_IN_MULTI: Final = "keyless-in-multi"
UNDECLARED_KEY: Final = "undeclared-key"
KEYLESS_IN_SCRIPT: Final = "keyless-in-script"
NO_CLUSTER: Final = "no-cluster-script"
SORT_PATTERN: Final = "sort-pattern"
TRACKING: Final = "tracking"
"""Only with BCAST or REDIRECT."""
NOTIFICATIONS: Final = "notifications"
NOTIFICATION_PATTERN: Final = "notification-pattern"
"""Only nodes of release 2.0 list these two."""
SHARD_CHANNEL: Final = "shard-channel"
ONE_NODE: Final = "one-node"
CUSTOM: Final = "custom-without-keys"
SWAPDB: Final = "swapdb"
SEARCH_DATABASE: Final = "search-database"
TWO_DATABASES: Final = "two-databases"
"""Such a request is refused only if one of its databases is spread and the other is whole."""
SPLIT: Final = "split"
"""One address splits such a request by slot, so only a cluster client is refused."""

SPLIT_READS: Final = frozenset(("mget", "exists", "touch"))
SPLITTABLE: Final = SPLIT_READS | {"mset", "del", "unlink", "json.mget", "json.mset"}
REPLICATION: Final = frozenset(("sync", "psync", "replconf"))
ALWAYS_REFUSED: Final = {
    **dict.fromkeys((*REPLICATION, "monitor", "shutdown", "debug"), ONE_NODE),
    **dict.fromkeys(("client|pause", "client|unpause", "client|unblock"), ONE_NODE),
    "ssubscribe": SHARD_CHANNEL,
}
LOGGED: Final = frozenset((*ALWAYS_REFUSED, "client|tracking")) - REPLICATION
"""The built-in commands that SHARDLOG examines even in one slot. Replicas do not use the one address."""
IN_TRANSACTIONS: Final = frozenset(("ping", "echo", "time", "select", "unwatch", "publish", "info", "role"))
"""The commands without keys that any primary can run."""
SEES_ONE_SHARD: Final = frozenset(("keys", "scan", "randomkey", "dbsize", "flushdb", "flushall"))
