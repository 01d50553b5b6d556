"""The kinds of admin operations and faults that `starling sim history` and `autopilot` draw from.

In `sim autopilot`, `crash` includes `quick-restart`. During a `partition`, a client writes on a successor and
then reads on the old primary. Up to three atomic migrations run at once, most with a fault or cancellation at
a chosen step. `events` aims up to four faults at the node that reached an event, or at its primary. With
`memory`, one shard has 60% of the data. `all-sick` lasts 8 s, in which no shard may fail over twice.
`hanging-resolver` does not simulate the real resolver's threads.
"""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping

VARIATIONS = {
    "scripts": "clients also send commands in scripts, some read-only and some that return data in an error",
    "transactions": "clients also send commands in MULTI and EXEC",
    "databases": "keys of the same names are in several databases, and clients MOVE them",
    "mixed-settings": "nodes have differing timeouts and failover settings, which change midway",
}
AIMED = {
    "events": "faults start at a vote, a won election, a granted epoch, a finished sync or a new in-sync set",
    "regroup": "several primaries are cut off, and the sides of the partition change at such events",
    "blocked-replication": "replication links carry nothing, while the bus and the clients work",
    "restart-replicas": "all replicas of a shard are killed, and restart at once",
    "slow-rewrite": "AOF rewrites take up to 5 s",
    "blackout": "with appendfsync always, any set of nodes is killed at once, and all nodes at an event",
}
OUTAGES = {
    "sick-disk": "a disk is full, read-only, slow or hanging, or fails at fsync or at BGSAVE",
    "all-sick": "BGSAVE fails on every node, and primaries must not flap",
    "stuck-script": "a script writes and then loops",
    "majority-returns": "all nodes or a whole shard lose power, and some stay down",
    "replica-loss": "a shard's replicas are killed, paused or blocked; with auto, no write may be refused",
    "dead-candidate": "a primary is killed, and then the candidate that gets the first vote",
    "hanging-resolver": "DNS lookups take 20 s",
    "founder-loss": "a primary is killed or suspended within a second of the first acknowledged write",
}
"""The faults that last until the cluster serves in spite of them (outages.py)."""
_OUTAGE_SHARE = 0.4
_FEW_KINDS = 8

BY_HAND = {
    "cli-reshard": "the commands of redis-cli --cluster reshard",
    "reshard": "starling reshard, key by key",
    "atomic-reshard": "starling reshard, with atomic migrations",
    "migrate-slots": "atomic migrations, started and cancelled with the commands of Redis and of Valkey",
    "fix": "starling fix",
    "add-primary": "add-node of a primary and its replicas, which then gets its first slots",
    "add-replica": "add-node of a replica, which may be a node that was removed before",
    "del-node": "del-node of a spare replica, or of a primary after all its slots were moved away",
    "change-voters": "several primaries gain their first slot, or lose their last, at once",
}
"""The operations on a cluster that is formed by hand."""
SELF_MANAGING = {
    "scale": "starling scale to one shard more or fewer",
    "scale-nodes": "starling scale --nodes --wait-drained, after which the surplus machines stop",
    "replicas": "starling scale to one replica more or fewer, or between three and five voters",
    "drain": "starling drain, which may be undone",
    "pause-autopilot": "starling pause and starling resume",
    "add-machine": "another machine starts with the same directives",
    "directives": "one node after the other gets another cluster-shards or, if unsharded, cluster-replicas",
    "rolling-restart": "nodes restart one after the other, with no fault meanwhile",
    "memory": "unevenly spread data, with maxmemory and cluster-balance memory",
    "shared": "shared users, directives and libraries change, and faults hit the coordinator meanwhile",
}
OPERATIONS = {
    **BY_HAND,
    **SELF_MANAGING,
    "failover": "CLUSTER FAILOVER, with and without FORCE",
    "config-set": "CONFIG SET of persistence and replication settings, BGSAVE and BGREWRITEAOF",
    **VARIATIONS,
}
FAULTS = {
    "crash": "kill -9, and a restart after the node timeout",
    "quick-restart": "kill -9, and a restart within the node timeout",
    "power-cut": "a crash also loses what was not fsynced",
    "uneven-disks": "each machine's fsyncs take another time, of up to 10 ms",
    "in-flight": "nodes of a shard are killed while a write and its readers wait for a slow or hanging disk",
    "changed-settings": "a crashed node restarts with another appendonly or appendfsync",
    "lost-files": "a crashed node restarts with its RDB or AOF files missing, or with older ones",
    "wipe": "a crashed node restarts with an empty folder, and so with a new node id",
    "slow-load": "a restarted node takes up to 3 s to load its data, and may be stopped meanwhile",
    "sigterm": "several nodes, or all, get SIGTERM at once",
    "machine-loss": "a machine never comes back",
    "zone-loss": "a whole zone is cut off, crashes or is lost for good",
    "wiped-seeds": "two of the three seeds are wiped, and cut off together with enough blank nodes to found",
    "new-address": "a node restarts at another IP address",
    "stale-dns": "a name resolves to nothing or to its old address for a while",
    "other-cluster": "a node swaps addresses with a node of a second cluster",
    "partition": "some nodes are cut off from the others",
    "reject": "a firewall resets the connections to and from some nodes, so that they look crashed",
    "one-way-reject": "a firewall resets the connections to some nodes, or those from them",
    "partition-admin": "admin tools reach both sides of a partition",
    "pause": "SIGSTOP and SIGCONT",
    "overlap": "a primary dies for good while its replicas, its predecessor or a voter are paused or cut off",
    "bad-network": "lost datagrams and long delays",
    "syscall-errors": "a node's system calls fail with EMFILE, ENOSPC, EIO or ENOMEM for a while",
    "kill-tool": "the tool that moves slots is killed midway",
    "migrate-timeout": "redis-cli gives MIGRATE a timeout of a few milliseconds",
    "stalled-move": "the source of a slot migration cannot reach the target, so that the step is cancelled",
    "founding": "faults also strike while the cluster is founded",
    "transitions": "faults are aimed at each transition of an autopilot's step, of add-node or of del-node",
    **AIMED,
    **OUTAGES,
}
NOT_PROMISED = {
    "wipe-overlap": "a primary is wiped while other faults and failovers are under way",
}
"""Faults that are injected only when named in --only, because the cluster cannot always recover from them.

For example, one of three primaries loses its disk and a second one fails at the same time. Only one primary
is left to vote, so no replica can win an election.
"""
SLOW_DISKS = {
    "slow-disk": "each fsync of one node takes 0.3 to 0.9 s, for long enough that its shard reacts",
    "all-slow-disks": "the same on all nodes at once",
    "flapping-disk": "the fsyncs of one node stall for 1.5 s of every 2 s",
}
"""Faults that outlast most others. They are injected only when named in --only."""
DIRECTORIES = {
    "running-copy": "a fresh or old copy of a directory runs beside its original, and either may restart",
    "rollback": "a node is lost, and a copy of its directory starts at the same or a new address",
    "damaged-aof": "one node, a shard or all are killed, one AOF is damaged, and they start in any order",
}
"""Faults that follow the others (directories.py). They too are injected only when named in --only."""
SEARCH = "search"
"""The kind that --search adds (searches.py)."""
ARCHIVE = "archive"
"""The kind that --archive adds (archive/)."""

KEY_BY_KEY = frozenset(("cli-reshard", "reshard", "fix"))
"""The operations that open slots. Without them, a run must end in order without `starling fix`."""
_RESHARDING = (
    *sorted(KEY_BY_KEY), "atomic-reshard", "migrate-slots", "kill-tool", "migrate-timeout", "stalled-move",
    "failover", "crash", "quick-restart", "power-cut", "blackout", "partition", "pause", "transactions",
    "databases",
)  # fmt: skip
"""Slot moves and the basic faults, which are the default of `sim history --archive`."""
GROWTH_KINDS = (
    "scripts", "transactions", "failover", "crash", "quick-restart", "power-cut", "blackout", "sigterm",
    "wipe", "partition", "partition-admin", "pause", "stalled-move", "transitions", "uneven-disks",
)  # fmt: skip
"""Those of `sim growth`."""
GROUPS = {
    "all": (*OPERATIONS, *FAULTS),
    "operations": tuple(OPERATIONS),
    "faults": tuple(FAULTS),
    "aimed": tuple(AIMED),
    "outages": tuple(OUTAGES),
    "directories": tuple(DIRECTORIES),
    "slow-disks": tuple(SLOW_DISKS),
    "firewall": ("reject", "one-way-reject"),
    "key-by-key": tuple(sorted(KEY_BY_KEY)),
    "resharding": _RESHARDING,
}
AUTOPILOT_GROUPS = GROUPS | {
    "crash": ("crash", "quick-restart"),
    "partition": ("partition", "partition-admin"),
}
"""In `starling sim autopilot`, these two names include their variants."""
NAMES = (*GROUPS, *OPERATIONS, *FAULTS, *NOT_PROMISED, *SLOW_DISKS, *DIRECTORIES)
DEFAULT = frozenset(GROUPS["all"])


def select(
    only: Iterable[str] = (), without: Iterable[str] = (), groups: Mapping[str, Iterable[str]] = GROUPS
) -> frozenset[str]:
    """Returns the names of the faults and admin operations to enable: those in `only` (default: all) minus
    those in `without`. Both also accept the names of `groups`.
    """
    return (_expand(only, groups) or DEFAULT) - _expand(without, groups)


def is_drawn(seed: int, kinds: frozenset[str], kind: str, share: float) -> bool:
    """Returns whether a run has a kind that only a share of all runs has. If few kinds are selected, every
    run has them.
    """
    # These may be implied.
    count = len(kinds - {"quick-restart", "partition-admin", "one-way-reject", SEARCH, ARCHIVE})
    return kind in kinds and (count <= _FEW_KINDS or random.Random(f"{kind} {seed}").random() < share)


def is_aimed(seed: int, kinds: frozenset[str]) -> bool:
    """Returns whether a run's faults follow from protocol events. Faults at random times would interrupt most
    such chains, so it has none.
    """
    provoking = ("events", "regroup", "blocked-replication", "restart-replicas")
    return is_drawn(seed, kinds, next((kind for kind in provoking if kind in kinds), ""), 0.5)


def draw_outage(seed: int, kinds: frozenset[str]) -> str:
    """Returns the kind of a run's outage, or "" if it has none."""
    if ARCHIVE in kinds:
        return ""  # It would double the length of a run.
    rng = random.Random(f"kind of outage {seed}")
    # These two have the most variants.
    choices = [kind for kind in (*OUTAGES, *("sick-disk", "majority-returns") * 2) if kind in kinds]
    return rng.choice(choices) if choices and is_drawn(seed, kinds, choices[0], _OUTAGE_SHARE) else ""


def _expand(names: Iterable[str], groups: Mapping[str, Iterable[str]]) -> frozenset[str]:
    """Replaces the name of each group with its members."""
    return frozenset(kind for name in names for kind in groups.get(name, (name,)))
