"""The checks that run before and after a change to a cluster."""
