"""The core simulator: runs only the cluster state machine (`cluster.core`) of each node.

Without keys or clients, one process can simulate thousands of nodes. It is used to measure gossip, to run the
scripts in tests/scenarios, and to search for invariant violations.
"""
