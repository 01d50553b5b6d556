"""`starling sim autopilot`: whole-node histories of clusters that found, repair and reshape themselves.

A failure names one of these invariants:

- `one-cluster`: At most one cluster is founded.
- `isolation`: No node joins the other cluster or lists its members.
- `one-step`: A term has one coordinator, and a number one agreed record. Steps do not overlap, and only a
  cancelled one closes while its migration runs.
- `agreed-first`: A majority has fsynced every agreed record. Nodes change shards, migrate or hand over only
  for the open step.
- `one-voter-change`: A step changes the set of shards with slots by at most one.
- `enough-copies`: A release leaves the shape's replicas in sync, and no owner of slots is removed.
- `linearizability`: With `cluster-write-acks`, each key's history is linearizable.
- `clean-removal`: No node lists a member that it knew to be removed, and a released replica has no slots or
  keys.
- `memory-limit`: No node's data exceeds its `maxmemory`.
- `stable-restart`: A rolling restart changes no shard's slots or members.
- `convergence`: Within 45 s and six steps per node, the cluster has its shape or says that memory is short.
  No step follows for 1.5 s.
- `idle-traffic`: Meanwhile, only the coordinator sends more than a fixed number of messages besides probes.
- `voter-lists`: In a cluster that began with one shard, no two lists of voters have the same version. No
  voter is released.
- `one-writer`: There, no home primary acknowledges a write that it executed after its successor began to
  acknowledge.
- `shared-changes`: All members end with the same shared state, with every answered change and no refused one.
- `deleted-users`: No node serves a user that was deleted before the node started, joined or was promoted.
- `shared-versions`: A record names only shared state that a majority has on disk, and a version has one
  content.
"""
