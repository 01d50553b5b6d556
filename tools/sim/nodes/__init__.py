"""The node simulator: runs whole nodes, with keys, replication and persistence, on a simulated `World`.

`World` is a node's interface to the clock, the network, the disk and child processes.
"""
