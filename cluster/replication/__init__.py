"""The replication state and protocol logic. The socket I/O is in cluster.node.replication."""
