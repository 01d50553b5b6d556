"""The kinds of operations and faults that `starling sim autopilot` draws from."""

from __future__ import annotations

from collections.abc import Iterable

from starling.tools.sim.history import kinds
from starling.tools.sim.history.kinds import AIMED, VARIATIONS, expand

OUTAGES = kinds.OUTAGES | {
    "hanging-resolver": "DNS lookups take 20 s",
    "founder-loss": "a primary is killed or suspended within a second of the first acknowledged write",
}
OPERATIONS = {
    "scale": "starling scale to one shard more or fewer",
    "scale-nodes": "starling scale --nodes --wait-drained, after which the surplus machines stop",
    "replicas": "starling scale to one replica more or fewer, or between three and five voters",
    "drain": "starling drain, which may be undone",
    "failover": "CLUSTER FAILOVER on a replica, at times with FORCE",
    "pause-autopilot": "starling pause and starling resume",
    "add-machine": "another machine starts with the same directives",
    "directives": "one node after the other gets another cluster-shards or, if unsharded, cluster-replicas",
    "rolling-restart": "nodes restart one after the other, with no fault meanwhile",
    "memory": "unevenly spread data, with maxmemory and cluster-balance memory",
    "shared": "shared users, directives and libraries change, and faults hit the coordinator meanwhile",
    **VARIATIONS,
}
FAULTS = {
    "crash": "kill -9 and a restart, perhaps after the node has been removed",
    "power-cut": "a crash also loses what was not fsynced",
    "slow-load": "a restarted node takes up to 3 s to load its data, and may be stopped meanwhile",
    "wipe": "a node restarts with an empty folder, and so with a new node id",
    "machine-loss": "a machine never comes back",
    "partition": "some nodes are cut off from the others",
    "firewall": "connections to or from a node are refused, so that it seems to have crashed",
    "pause": "SIGSTOP and SIGCONT",
    "bad-network": "lost datagrams and long delays",
    "wiped-seeds": "two of the three seeds are wiped, and cut off together with enough blank nodes to found",
    "new-address": "a node restarts at another IP address",
    "stale-dns": "a name resolves to nothing or to its old address for a while",
    "other-cluster": "a node swaps addresses with a node of a second cluster",
    "zone-loss": "a whole zone is cut off, crashes or is lost for good",
    "sigterm": "several nodes, or all, get SIGTERM at once",
    "stalled-move": "the source of a slot migration cannot reach the target, so that the step is cancelled",
    "founding": "faults also strike while the cluster is founded",
    "transitions": "faults are aimed at the coordinator and the participants at each transition of a step",
    **AIMED,
    **OUTAGES,
}
GROUPS = {
    "all": (*OPERATIONS, *FAULTS),
    "operations": tuple(OPERATIONS),
    "faults": tuple(FAULTS),
    "aimed": tuple(AIMED),
    "outages": tuple(OUTAGES),
}
NAMES = (*GROUPS, *OPERATIONS, *FAULTS)
DEFAULT = frozenset(GROUPS["all"])
SHARDED_ONLY = frozenset(("scale", "memory", "stalled-move"))


def select(only: Iterable[str] = (), without: Iterable[str] = ()) -> frozenset[str]:
    """Returns the kinds in `only` (default: all) minus those in `without`. Both also accept GROUPS."""
    return (expand(only, GROUPS) or DEFAULT) - expand(without, GROUPS)
