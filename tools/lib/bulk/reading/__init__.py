"""Gets keys from servers and files: snapshots, replication streams and RDB files."""
