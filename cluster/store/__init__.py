"""The in-memory data store: keys, values, expiry, eviction and serialization."""
