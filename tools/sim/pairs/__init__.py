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
"""
