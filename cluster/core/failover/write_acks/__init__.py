"""What a primary with cluster-write-acks needs from the voters: in-sync records, read leases and epochs."""
