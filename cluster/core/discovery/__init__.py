"""Finds a cluster through seed names, and founds one if none exists. See docs/internals/discovery.md."""
