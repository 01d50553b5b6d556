"""Spreads changes in the nodes' addresses, slots and failure states to all cluster members.

Each change is pushed at once as a gossip message (a rumor). Nodes also compare their views of the cluster
(anti-entropy), to repair what rumors miss.
"""
