"""Steers a self-managing cluster, and reports on it."""
