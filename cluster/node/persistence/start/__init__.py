"""Loads the data files."""
