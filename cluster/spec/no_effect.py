"""The directives that have no effect or are accepted only with their default, each with the reason.

They are accepted so that existing redis.conf files, and tools that set them, work unchanged. A test checks
that the code reads every directive except these, which it may only report.
"""

from __future__ import annotations

from typing import Final

_REASONS: Final = {
    "Clients hold their TLS sessions as tickets, with OpenSSL's default lifetime.": ""
    "tls-session-cache-size tls-session-cache-timeout",
    "Starling does not use jemalloc.": "jemalloc-bg-thread",
    "Hash tables resize in one step when they need to.": "activerehashing",
    "Large values are always freed lazily.": "lazyfree-lazy-server-del "
    "lazyfree-lazy-user-del replica-lazy-flush",
    "Deadlines have their own timers. Other periodic work runs ten times a second, or twice on an idle "
    "node.": "hz dynamic-hz",
    "Active expiry continues until no expired key is left, using at most a quarter of the time.": ""
    "active-expire-effort",
    "A crash does not test the memory.": "crash-memcheck-enabled",
    "Loading yields to clients at intervals of time, not of bytes.": "loading-process-events-interval-bytes",
    "Starling has none of the warnings that it silences.": "ignore-warnings",
    "Every payload is fully validated.": "sanitize-dump-payload",
    "The forked child fsyncs the file once, at the end.": "rdb-save-incremental-fsync "
    "aof-rewrite-incremental-fsync",
    "Writes are always sent to replicas without delay.": "repl-disable-tcp-nodelay",
    "A replica that cannot apply or persist a write logs the error and never exits.": ""
    "propagation-error-behavior replica-ignore-disk-write-errors",
    "Lists have a fixed, uncompressed layout in memory.": "list-compress-depth "
    "list-max-ziplist-entries list-max-ziplist-value",
    "One thread serves all clients.": "io-threads io-threads-do-reads io-threads-always-active "
    "min-io-threads-avoid-copy-reply min-string-size-avoid-copy-reply "
    "min-string-size-avoid-copy-reply-threaded",
    "Background threads only wait for fsync, on the CPUs of `server_cpulist`.": "bio_cpulist",
    "getfenv and setfenv would let scripts escape the sandbox.": "lua-enable-deprecated-api",
    "Scripts are always replicated by their effects.": "lua-replicate-commands",
    "SORT ALPHA and Lua compare strings byte by byte.": "locale-collate",
    "Logs and events name a node by its id and address.": "cluster-announce-human-nodename",
    "Gossip follows `cluster-node-timeout` and `cluster-gossip-fanout`.": "cluster-ping-interval "
    "cluster-message-gossip-perc",
    "CLUSTER FORGET lasts until CLUSTER MEET.": "cluster-blacklist-ttl",
    "A manual failover always times out after 5 s.": "cluster-manual-failover-timeout",
    "A node never acts on a vote or epoch that it could not save to nodes.conf.": ""
    "cluster-config-save-behavior",
    "The batch sizes for accepting connections and reading requests are fixed.": ""
    "max-new-connections-per-cycle max-new-tls-connections-per-cycle prefetch-batch-max-size lookahead",
    "Starling has `repl-rdb-channel` instead. A full sync with Valkey uses one connection.": ""
    "dual-channel-replication-enabled",
    "A corrupt AOF always stops the start. Repair it with `starling check-aof --fix`.": ""
    "aof-load-corrupt-tail-max-size",
    "SCAN and RANDOMKEY always delete the expired keys that they find.": "lazyexpire-nested-arbitrary-keys",
    "The layout of an array adapts to its elements.": "array-slice-size array-sparse-kmax array-sparse-kmin",
    "Starling has no vector sets.": "vset-force-single-threaded-execution",
    "Starling does not collect these statistics.": "cluster-compatibility-sample-ratio "
    "key-memory-histograms commandlog-large-reply-max-len commandlog-large-request-max-len "
    "commandlog-reply-larger-than commandlog-request-larger-than",
    "Starling always calls itself Redis in replies.": "extended-redis-compatibility",
    "They are for debugging Valkey.": "debug-context enable-debug-assert",
    "Connections use plain TCP.": "mptcp repl-mptcp rdma-bind rdma-completion-vector rdma-rx-size",
}

NO_EFFECT: Final = {name: reason for reason, names in _REASONS.items() for name in names.split()}
"""Maps each directive that Starling accepts but ignores to the reason why it has no effect."""

DEFAULT_ONLY: Final = {
    "hash-seed": "Nodes would still scan their keys in different orders.",
    "import-mode": "Keys would expire during the import.",
    "rdma-port": "Clients could not connect over RDMA.",
    "search-on-timeout": "A query that times out would return an error instead of partial results.",
    "tls-auth-clients-user": "A client would run as the default user, not as the one in its certificate.",
}
"""Maps each directive that is refused at any value but its default to the harm of ignoring that value."""
