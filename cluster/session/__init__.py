"""Per-client state, and the registries that track clients: ACL users, pub/sub, WATCH, blocking, tracking and
MONITOR.
"""
