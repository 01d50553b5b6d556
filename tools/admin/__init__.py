"""Subcommands that administer a running cluster, like `redis-cli --cluster`."""
