"""Runs nodes and clusters as processes on this machine."""
