"""Writes and rewrites the AOF, and serves replicas from it."""
