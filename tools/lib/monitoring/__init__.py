"""Reads what a cluster is doing: its events, and its hot slots and keys."""
