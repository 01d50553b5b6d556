"""Loads and saves RDB files."""
