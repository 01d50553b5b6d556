"""`starling sim pairs`: the same history of sick nodes, with cluster-sick-failover on and off.

Clusters are unsharded, self-managing with three shards, or formed by hand. They differ in write acks, AOF
policy, save points, fast failover, `repl-diskless-sync-delay` and node timeout (1, 2 or 5 s). One of these
strikes one, some or all nodes, at once or up to 6 s apart:

- `full`, `read-only`, `fsync-errors`, `slow`, `hanging-fsync`, `hanging`, `failed-snapshots`: the disk fails.
  A node that exits is restarted once its disk works.
- `endless-script`: a client retries a script that writes and loops, on each new primary. Two node timeouts
  after it gives up, an operator sends `SHUTDOWN NOSAVE` to the nodes that are still busy.
- `long-script`: the script ends after 0.2 to 1.5 node timeouts, and is sent at fixed times.

Meanwhile, replicas may reconnect, or a node may be killed. Clients read from every node, and write to every
primary, ten times per node timeout.

These rules must hold:

- No acknowledged write is lost with write acks. Without them, none is lost unless a node or link was down.
- No node answers nil for an existing key, or shows half of a script.
- The cluster recovers within 60 s, and replicas equal their primaries.
- The directive adds at most one node timeout to the total time in which a shard has no primary that answers
  reads. The same holds for writes.

Two kinds of data loss do not fail a seed. In the run without the directive, several nodes may exit, and lose
data by that. In both runs, a shard with neither an AOF nor write acks may lose its data if all its nodes
stop.
"""
