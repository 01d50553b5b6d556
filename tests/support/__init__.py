"""Shared test helpers: nodes without sockets, server processes, and a real Redis to compare with."""
