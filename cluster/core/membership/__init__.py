"""Cluster membership and failure detection, based on SWIM (Das, Gupta and Motivala, 2002)."""
