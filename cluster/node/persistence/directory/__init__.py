"""Finds and guards a node's files in its working directory."""
