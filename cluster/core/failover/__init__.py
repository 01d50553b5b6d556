"""Elections, manual failover, config epochs, and the in-sync records behind cluster-write-acks."""
