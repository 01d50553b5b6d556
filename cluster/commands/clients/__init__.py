"""Per-connection commands: connection state, transactions, pub/sub and client-side caching."""
