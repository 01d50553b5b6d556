"""Connections that carry data between nodes: replication streams, full syncs and MIGRATE."""
