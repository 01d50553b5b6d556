"""Reads and writes local files."""
