"""Reads the state of a cluster's nodes."""
