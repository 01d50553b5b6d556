"""The settings of the sharded cluster that applications reach through one address."""

SETTINGS = {
    "one_address": True,
    "write_acks": 0,
    "node_timeout_ms": 30_000,
    "cluster_settle_ms": 100,
    "cluster_fast_failover": True,
    "standalone_split_transactions": True,  # Django's set_many() uses MULTI.
}
