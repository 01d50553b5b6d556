"""The CLUSTER subcommands, CLUSTERSCAN and the replication commands."""
