"""`starling sim history`: checks client histories for linearizability on the node simulator.

Clients record their operations while faults are injected and admin tools reshard the cluster.
"""
