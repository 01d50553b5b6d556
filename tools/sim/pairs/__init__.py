"""`starling sim pairs`: the same history of sick nodes, with cluster-sick-failover on and off."""
