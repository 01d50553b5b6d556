"""`--archive` runs the real archiver beside a simulated cluster, and restores every point that it offers.

faults.py has the further faults. The following must hold:

- Each key of a point has a value that it could have had between the start of its shard's reading and the
  time at which the point was taken. That may be a write that was never acknowledged, and that was then lost.
- A point's time is within a second of the true time, and none of its writes began later. That is not
  promised if the clocks of all nodes were wrong when the archiver started.
- Until the storage loses or damages an object, every point can be restored, and is found by its time.
- After the faults, the newest point has all writes and no stale shard, and the nodes report a short lag.
"""
