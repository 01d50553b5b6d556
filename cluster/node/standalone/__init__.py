"""standalone-port, on which a cluster looks like one standalone primary."""
