"""`starling sim history`: checks that client operations on a simulated cluster are linearizable.

Clients record their operations while faults are injected and admin tools reshard the cluster.
"""
