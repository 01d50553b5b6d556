"""Talks to a cluster: its topology, its slots and the state of its nodes."""
