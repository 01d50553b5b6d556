"""Decides what a node does with its data files, without any I/O (docs/internals/persistence.md)."""
