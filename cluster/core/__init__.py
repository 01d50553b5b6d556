"""The cluster state machine. It does no I/O, and `Core` (core.py) is its only entry point.

The top-level modules hold the entry point, its inputs and outputs, and the shared state. The subpackages
implement membership, gossip, failover, slot ownership and Pub/Sub. See docs/internals/gossip.md.
"""
