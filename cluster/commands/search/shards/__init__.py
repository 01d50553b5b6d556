"""Search in a sharded cluster. See docs/internals/sharded-search.md."""
