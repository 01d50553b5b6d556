"""Finds what is wrong with a cluster, for `starling check`."""
