"""`starling sim growth`: histories of a cluster that is founded with one shard, grows and shrinks.

Each run has an archiver, cluster clients and plain clients, which use whole and spread databases. Besides the
invariants of `sim autopilot` and the rules of `--archive`, the following must hold:

- A transaction across slots of a whole database applies completely or not at all, also in each point.
- In the end, no node has a key of another shard, and all nodes spread the databases that were last asked for.
"""
