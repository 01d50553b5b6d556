"""Changes of role that no failure forces: CLUSTER FAILOVER, stepping down, restarts and replica migration."""
